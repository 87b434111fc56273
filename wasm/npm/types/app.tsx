// A typical app, checked with the strictest compiler settings. Its deliberate mistakes must not compile.
import { type Board, type Commit, type Db, type RejoinError, type Schema, counter, list, log, map, open, presence, register, set, table } from "rejoin";
import { codemirror } from "rejoin/codemirror";
import { type Text, doc, loadDocuments, text } from "rejoin/doc";
import { useStatus, useValue } from "rejoin/react";
import { network } from "rejoin/testing";
import { bindTextarea } from "rejoin/textarea";

interface Task {
  title: string;
  done: boolean;
  due?: Date;
}

const schema = {
  title: register("Untitled"),
  note: register<string>(),
  likes: counter(),
  tags: set<string>(),
  tasks: map<Task>(),
  cards: table<Task & { tags?: Record<string, boolean> }>({
    steps: [{ from: ["name"], to: ["title"], up: ({ name }) => ({ title: String(name) }), down: ({ title }) => ({ name: title }) }],
  }),
  byNumber: map<{ n: bigint }, number>(),
  steps: list<string>(),
  history: log<{ who: string }>(),
  here: presence<{ name: string }>(),
  body: text(),
  plan: doc<{ tasks: Task[]; notes: string }>(),
};

export async function app(): Promise<void> {
  await using db = await open({ name: "my-app" });
  const ticket = new URLSearchParams(location.hash.slice(1)).get("t");
  const board = ticket === null ? await db.create(schema) : await db.join(ticket, schema);

  const added: Commit = board.likes.add();
  await added;
  await board.tasks.set("t1", { title: "Ship", done: false });
  await board.tasks.update("t1", (task) => ({ ...(task ?? { title: "" }), done: true })).confirmed(1, { timeout: 5000 });
  await board.cards.insert("c1", { title: "Ship", done: false });
  await board.cards.patch("c1", { done: true, due: undefined });
  await board.cards.patch("c1", { red: true }, { at: ["tags"] });
  await board.cards.update("c1", (card) => ({ ...card, done: !card.done }));
  const next = board.cards.query({ where: { done: false, due: { to: new Date() }, "tags/red": true }, sort: ["due", "-title"] });
  next.changes((changes) => changes.map((change) => (change.type === "added" ? change.record.title : next.count.value)));
  // @ts-expect-error a required field cannot be removed
  board.cards.patch("c1", { title: undefined });
  // @ts-expect-error no such field
  board.cards.query({ sort: ["-dew"] });
  // @ts-expect-error the field has another type
  board.cards.query({ where: { done: "yes" } });
  await board.byNumber.set(1, { n: 2n ** 60n });
  const id: string = await board.steps.push("first");
  board.steps.move(id, 0);
  board.title.set("Board");
  const title: string = board.title.value;
  board.note.set("new");
  const note: string | undefined = board.note.value;
  const tags: readonly string[] = board.tags.value;
  const due: Date | undefined = board.tasks.get("t1")?.due;
  const who: string | undefined = board.history.value[0]?.value.who;

  const off: () => void = board.likes.subscribe((likes: number) => void likes);
  for await (const status of board.$.status) if (status.state === "in-sync") break;
  off();
  location.hash = `t=${await board.$.ticket()}`;
  await loadDocuments();
  const body: Text = db.space("board", schema).body;
  await body.splice(0, 0, "Hello").confirmed(1);
  const caret: string = body.cursor(5);
  const at: number = body.position(caret);
  board.plan.push("tasks", { title: "Ship", done: false });
  const done: boolean | undefined = board.plan.value.tasks?.[0]?.done;
  const lines: readonly string[] = board.plan.text(["notes"]).value.split("\n");
  const end: () => void = bindTextarea(body, document.createElement("textarea"));
  end();
  const changes: number = board.$.missing(board.$.version);
  const net = await network(2, { loss: 0.1, seed: 7 });
  net.change({ delay: 20 });
  const up: boolean = net.links.value.every((link) => link.state === "up");
  void [title, note, tags, due, who, at, done, lines, codemirror(body), changes, up];
}

export async function wrong(board: Board<typeof schema>): Promise<void> {
  // @ts-expect-error there is no such field
  void board.like;
  // @ts-expect-error a task has a title
  board.tasks.set("t1", { done: true });
  // @ts-expect-error nothing can be shown, and not be set: it was allowed here, and refused when it was done
  board.note.set(undefined);
  // @ts-expect-error a number is no text
  board.tags.add(1);
  // @ts-expect-error keys of this map are numbers
  board.byNumber.get("1");
  // @ts-expect-error a document is changed by what it has for that
  board.plan.value.notes = "x";
  // @ts-expect-error a place is a number
  board.body.splice("0", 0, "x");
  // @ts-expect-error where it is kept has to be said
  await open({});
  // @ts-expect-error what is shown cannot be changed in place
  board.steps.value.push({ id: "", value: "" });
  // @ts-expect-error a state of a link is known
  void ((await network(2)).links.value[0]?.state === "down");
  // @ts-expect-error there is no such condition
  await network(2, { lost: 1 });
  try {
    await (await network(2)).settle([board]);
  } catch (error) {
    const code: RejoinError["code"] = (error as RejoinError).code;
    // @ts-expect-error codes are known
    void (code === "NONSENSE");
  }
}

interface Tree {
  children: Tree[];
  data: unknown;
}

/** Generic code cannot be checked, and compiles. */
export const generic = <T extends object>(initial: T) => ({ rows: map<T>(), one: register(initial) }) satisfies Schema;

export async function parts(db: Db): Promise<unknown[]> {
  // oxlint-disable-next-line typescript/no-explicit-any -- apps may use it
  const board = await db.spaceOrCreate("board", { ...schema, trees: map<Tree>(), anything: map(), loose: list<any>() });
  const name: string | undefined = board.here.value[0]?.value.name;
  const task: Task | undefined = board.tasks.key("t1").value;
  const due = (await board.tasks.index(["done", "due"])).query({ equal: [false], to: new Date(), limit: 50 });
  // @ts-expect-error a task has no such field
  await board.tasks.index(["dew"]);
  // @ts-expect-error a name is a text
  board.here.set({ name: 1 });
  // @ts-expect-error a Set cannot be stored
  await db.create({ tasks: map<{ tags: Set<string> }>() });
  // @ts-expect-error nor can a Map, at any depth
  await db.create({ steps: list<{ parts: { votes?: Map<string, number> }[] }>() });
  // @ts-expect-error nor an object with methods
  await db.create({ home: register({ url: new URL("https://example.org") }) });
  return [name, task, due.value[0]?.[1].title];
}

export function Likes({ board }: { board: Board<typeof schema> }) {
  const likes = useValue(board.likes);
  const left: number = useValue(board.tasks, (tasks) => [...tasks.values()].filter((task) => !task.done).length);
  return (
    <button onClick={() => board.likes.add()}>
      {likes} likes, {left} left, {useStatus(board).text}
    </button>
  );
}
