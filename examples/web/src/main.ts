/** Assembles the page. Everything works without a connection. */
import { type Db, open, type OpenOptions } from "rejoin";
import { loadDocuments } from "rejoin/doc";

import { the } from "../../page/dom.js";
import { hasNativeNote, type Shared } from "./schema.js";
import { Boards } from "./boards.js";
import { Columns } from "./columns.js";
import { Conversion } from "./convert.js";
import { install, renew } from "./install.js";
import { Note } from "./note.js";
import { attempt, failed, hideToast, insecure, notice, toast, watch } from "./notices.js";
import { People } from "./people.js";
import { Share } from "./share.js";
import { restoreOffline, State, wait } from "./status.js";
import { Tags } from "./tags.js";

/** The database in which the browser stores the boards. */
const KEPT: OpenOptions = { name: "board" };

async function start(where: OpenOptions): Promise<void> {
  wait("Opening");
  try {
    const [db] = await Promise.all([open(where).then(restoreOffline), loadDocuments()]);
    await show(db);
  } catch (error) {
    wait();
    const text = "This page cannot keep anything in this browser now. It may be a private window, or another tab may be in the way.";
    const again = ["Try again", () => void start(KEPT)] as const;
    const without = ["Go on without keeping", () => void start({ volatile: true })] as const;
    notice("open", text, { ways: [again, without], more: error instanceof Error ? error.message : String(error), isBad: true });
  }
}

async function show(db: Db): Promise<void> {
  const { lost } = db;
  if (lost !== undefined) {
    const unsynced = lost.unsynced === 0 ? "All of it was on other devices: join them again." : `${lost.unsynced} of your changes were on no other device.`;
    notice("lost", `The browser has thrown away what this page kept: ${lost.spaces.join(", ")}. ${unsynced}`, { isBad: true });
  }
  if (!db.isDurable) notice("volatile", "Nothing is kept: what no other device has is gone when this page is closed.", { isBad: true });
  const people = new People(db.id);
  const parts = [new Columns(people), new Note(people), new Tags(), new Conversion(), people, new State(db), new Share(db)];
  let shown: { readonly board: Shared; readonly stops: (() => void)[] } | undefined;
  const boards = new Boards(db, (board) => {
    for (const stop of shown?.stops ?? []) stop();
    shown = { board, stops: [...parts.map((part) => part.begin(board)), watch(board.$)] };
  });
  history(() => shown?.board);
  await boards.begin();
}

/** Sets up undo and redo. A note in a document has its own history, which applies while it has the focus. */
function history(shown: () => Shared | undefined): void {
  const note = the("note", HTMLTextAreaElement);
  const back = (isUndo: boolean): void => {
    const board = shown();
    if (board === undefined) return;
    const of = document.activeElement === note && !hasNativeNote(board) ? board.note : board.$;
    attempt(() => (isUndo ? of.undo() : of.redo()) || toast(isUndo ? "There is nothing of yours to take back" : "There is nothing to do again"));
  };
  for (const [id, isUndo] of [["undo", true], ["redo", false]] as const) {
    const act = the(id, HTMLButtonElement);
    // Keep the focus in the field that is being edited.
    act.addEventListener("pointerdown", (event) => event.preventDefault());
    act.addEventListener("click", () => back(isUndo));
  }
  note.addEventListener("input", hideToast);
  addEventListener("keydown", (event) => {
    // In a layout without Latin letters, such as the Russian one, the position of the key counts.
    const key = (/^(?!\p{sc=Latin})[\p{L}\p{M}]$/u.test(event.key) ? event.code.replace("Key", "") : event.key).toLowerCase();
    if (!(event.ctrlKey || event.metaKey) || event.altKey || (key !== "z" && key !== "y")) return;
    // Text fields have their own undo.
    if (event.target instanceof Element && event.target.matches("input, textarea")) return;
    event.preventDefault();
    back(key === "z" && !event.shiftKey);
  });
}

for (const close of document.querySelectorAll<HTMLButtonElement>("dialog .close")) {
  close.addEventListener("click", () => close.closest("dialog")?.close());
}
await renew().catch(failed);
insecure();
await start(KEPT);
document.documentElement.classList.add("ready");
await install().catch(failed);
