import assert from "node:assert/strict";
import { test } from "node:test";

import { apply, between, cross, inverse, place } from "../dist/document/steps.js";
import { random, someEdit } from "../scripts/random.mjs";

/** Generates random steps for a text. */
function someSteps(roll, text) {
  const steps = [];
  for (let left = roll(4); left > 0; left -= 1) {
    const step = someEdit(roll, text);
    steps.push(step);
    text = apply(text, [step]);
  }
  return steps;
}

test("concurrent steps give one text in both orders, and can be inverted", () => {
  for (let seed = 1; seed <= 3000; seed += 1) {
    const roll = random(seed);
    const text = "some 👩‍🚀 text 🎈 to begin with".slice(0, roll(30));
    const [ours, theirs] = [someSteps(roll, text), someSteps(roll, text)];
    const [oursMoved, theirsMoved] = cross(ours, theirs);
    const [one, other] = [apply(apply(text, theirs), oursMoved), apply(apply(text, ours), theirsMoved)];
    assert.equal(one, other, `seed ${seed}: ${JSON.stringify({ text, ours, theirs })}`);
    assert.equal(apply(apply(text, ours), inverse(text, ours)), text, `seed ${seed}`);
  }
});

test("many steps in any order give the text that slicing gives", () => {
  for (let seed = 1; seed <= 200; seed += 1) {
    const [roll, steps, first] = [random(seed), [], "some text to begin with"];
    let text = first;
    for (let left = roll(60); left > 0; left -= 1) {
      const [at, remove, insert] = someEdit(roll, text);
      steps.push([at, remove, insert]);
      text = text.slice(0, at) + insert + text.slice(at + remove);
    }
    assert.equal(apply(first, steps), text, `seed ${seed}`);
    assert.equal(apply(text, inverse(first, steps)), first, `seed ${seed}`);
  }
});

test("text inserted inside a concurrently removed range stays", () => {
  assert.deepEqual(cross([[0, 0, "ours"]], [[0, 0, "theirs "]]), [[[7, 0, "ours"]], [[0, 0, "theirs "]]]);
  const [ours, theirs] = cross([[1, 3, "X"]], [[2, 1, "new"]]);
  assert.equal(apply(apply("abcde", [[2, 1, "new"]]), ours), "aXnewe");
  assert.equal(apply(apply("abcde", [[1, 3, "X"]]), theirs), "aXnewe");
});

test("a position follows its surrounding text", () => {
  assert.equal(place(3, [[0, 0, "ab"]]), 5);
  assert.equal(place(3, [[3, 0, "ab"]]), 3);
  assert.equal(place(3, [[3, 0, "ab"]], true), 5);
  assert.equal(place(3, [[1, 5, "x"]]), 2);
  assert.equal(place(1, [[1, 5, "x"]]), 1);
});

test("the step between two texts splits no character, and lies at the caret", () => {
  // The two emoji share their first surrogate.
  assert.deepEqual(between("a😀b", "a😁b"), [[1, 2, "😁"]]);
  assert.deepEqual(between("😀😀", "😀😀😀", 2), [[0, 0, "😀"]]);
  assert.deepEqual(between("aaa", "aaaa", 2), [[1, 0, "a"]]);
  assert.deepEqual(between("aaa", "aaaa", 4), [[3, 0, "a"]]);
  assert.deepEqual(between("same", "same"), []);
  for (let seed = 1; seed <= 3000; seed += 1) {
    const roll = random(seed);
    const before = "😀😁a😀😁b".slice(0, 2 * roll(3)) + "x".repeat(roll(3));
    const step = someEdit(roll, before);
    const after = apply(before, [step]);
    const found = between(before, after, step[0] + step[2].length);
    assert.equal(apply(before, found), after, `seed ${seed}`);
    for (const [at, remove, insert] of found) {
      for (const part of [insert, before.slice(at, at + remove), before.slice(0, at)]) assert.ok(part.isWellFormed(), `seed ${seed}`);
    }
  }
});
