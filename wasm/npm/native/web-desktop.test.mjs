// One board in two browsers and in the window of the desktop program (examples/desktop): all write in the same cards and the same note.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { test } from "node:test";

import { Served, add, card, equal, grip, nudge, older, person, rename, shows } from "../browser/board.mjs";

const TOP = new URL("../../../", import.meta.url).pathname;

/** The headless desktop window, controlled line by line: see examples/desktop/tests/hand.rs. */
class Hand {
  #child;
  #answers;

  static async start(t, name) {
    assert.ok(process.env.HAND, "HAND has to say how the window is started: `cargo xtask test native` does");
    const hand = new Hand();
    const [program, ...words] = process.env.HAND.split(" ");
    hand.#child = spawn(program, [...words, "--name", name], { cwd: TOP, stdio: ["pipe", "pipe", "inherit"] });
    hand.#answers = createInterface(hand.#child.stdout)[Symbol.asyncIterator]();
    t.after(async () => {
      if (hand.#child.exitCode !== null) return;
      const gone = once(hand.#child, "exit");
      hand.#child.stdin.end();
      await gone;
    });
    return hand;
  }

  async tell(line) {
    this.#child.stdin.write(`${line}\n`);
    const { value } = await this.#answers.next();
    const { ok, said, error } = JSON.parse(value ?? '{"error":"it has ended"}');
    assert.ok(ok, `${line}: ${error}`);
    return said;
  }
}

test("two browsers and a window write in the same cards and the same note, and end equal", async (t) => {
  const served = await Served.start(t);
  const [hand, ada, bo] = await Promise.all([Hand.start(t, "Cleo"), person(t, served.address), person(t, served.address)]);
  await hand.tell(`join ${served.address.replace(/.*#t=/, "")}`);
  await add(ada, "todo", "Order seeds");
  await hand.tell("read Order seeds");
  await ada.waitForSelector('#people [aria-label^="Cleo"]');

  // Concurrently: one card is renamed and moved, another is added, and all three write in the note.
  const moved = async () => {
    await (await grip(ada, "Order seeds")).focus();
    await ada.keyboard.press("ArrowRight");
    await ada.type("#note", "Gloves. ");
  };
  const renamed = async () => {
    // Use the keyboard: a click is lost if the card moves while the mouse button is down.
    await (await bo.waitForSelector('::-p-aria([name="Order seeds: rename"])')).focus();
    await bo.keyboard.press("Enter");
    await bo.keyboard.type("Order seeds and soil\n");
    await bo.type("#note", "Cake. ");
  };
  const added = async () => {
    await hand.tell("write New card in To do = From the window");
    await hand.tell("press Enter");
    await hand.tell("write Note = Coffee.");
  };
  await Promise.all([moved(), renamed(), added()]);
  for (const page of [ada, bo]) await card(page, "From the window");

  // And the window moves what came from a page.
  await hand.tell("read Order seeds and soil");
  await hand.tell("click What to do with Order seeds and soil");
  await hand.tell("click Move right");
  await ada.waitForSelector("[data-column=done] .card");
  const { cards, note } = await equal(served, ada, bo);
  assert.deepEqual(cards, { todo: ["From the window"], doing: [], done: ["Order seeds and soil"] });
  assert.deepEqual([...note].toSorted().join(""), [..."Gloves. Cake. Coffee."].toSorted().join(""), note);
  assert.ok((await hand.tell(`read ${note.trim()}`)).endsWith(note), "the window shows the same text");
});

test("a window converts an older board, and a page goes on with the same cards", async (t) => {
  const served = await Served.start(t);
  const { ticket } = await older(served, "Milk", "Bread", "Salt");
  const [hand, page] = await Promise.all([Hand.start(t, "Cleo"), person(t, `${served.url}#t=${ticket}`)]);
  await hand.tell(`join ${ticket}`);
  await hand.tell("read Salt");
  await page.waitForSelector("#convert", { visible: true });
  await hand.tell("click Convert this board…");
  await hand.tell("click Convert for all devices");
  await page.waitForSelector("#convert", { hidden: true });
  await rename(page, "Milk", "Oat milk");
  await nudge(page, "Salt", "ArrowUp");
  await add(page, "done", "Tea");
  await hand.tell("read Tea");
  await hand.tell("click What to do with Salt");
  await hand.tell("click Move up");
  await shows([page], { todo: ["Salt", "Oat milk", "Bread"], done: ["Tea"] });
});
