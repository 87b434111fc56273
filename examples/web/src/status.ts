/** The board's sync status in words, and the offline switch. */
import type { Db, Dialled, Peer, Status } from "rejoin";

import { framed, say, the } from "../../page/dom.js";
import type { Shared } from "./schema.js";
import { onOthers, others } from "./people.js";
import { recall, remember } from "./settings.js";

const many = (count: number, what: string): string => `${count.toLocaleString("en")} ${what}${count === 1 ? "" : "s"}`;

/** How long ago something was, roughly. */
export function ago(milliseconds: number): string {
  const seconds = Math.max(0, Math.round(milliseconds / 1000));
  if (seconds < 60) return `${seconds} s ago`;
  if (seconds < 3600) return `${Math.round(seconds / 60)} min ago`;
  if (seconds < 48 * 3600) return `${Math.round(seconds / 3600)} h ago`;
  return `${Math.round(seconds / 86_400)} days ago`;
}

/** The status text, its state, and when the roots last matched. */
export interface Said {
  readonly state: Status["state"];
  readonly text: string;
  readonly provenAt?: number;
}

/** Whether a device has this board. A relay is connected whatever it holds, so only a past root match counts. */
const hasBoard = ({ provenAt }: Peer): boolean => provenAt !== null;

/** Devices that are here without a connection to this one, and how many of them published this device's root. */
function behindHubs(board: Shared): { all: number; same: number } {
  const direct = new Set(board.$.status.value.peers.filter((peer) => peer.online && hasBoard(peer)).map(({ id }) => id));
  const indirect = others(board).filter(({ peer }) => peer !== "" && !direct.has(peer));
  return { all: indirect.length, same: indirect.filter(({ root }) => root === board.$.root).length };
}

export function words(
  { unsynced, onlyHere, replicas, peers, refusal }: Status,
  { isPaused = false, isLooking = false, indirect = { all: 0, same: 0 } } = {},
): Said {
  const online = peers.filter((peer) => peer.online && hasBoard(peer));
  const same = online.filter((peer) => peer.inSync);
  if (onlyHere > 0) return { state: online.length === 0 ? "alone" : "syncing", text: `${many(onlyHere, "change")} only in this tab so far` };
  if (same.length > 0 && same.length === online.length) {
    const some = indirect.same < indirect.all ? `at least ${same.length + indirect.same + 1} of ` : "";
    const text = `Everything on ${some}${many(same.length + indirect.all + 1, "device")}`;
    return { state: "in-sync", text, provenAt: Math.min(...same.map((peer) => peer.provenAt ?? Date.now())) };
  }
  if (online.length > 0) return { state: "syncing", text: unsynced > 0 ? `Sending ${many(unsynced, "change")}` : `Comparing with ${many(online.length, "device")}` };
  const looking = refusal === undefined ? "Looking for others" : "Waiting for a place at a full hub";
  const why = isPaused ? "Offline, as you chose" : isLooking || refusal !== undefined ? looking : "No other device is connected";
  if (unsynced > 0) return { state: "alone", text: `${why}: ${many(unsynced, "change")} only on this device` };
  // Peers have their own changes, and have confirmed those of this device.
  return { state: "alone", text: replicas === 0 ? why : `${why}: everything is on another device too` };
}

/** Shows what the page is waiting for. An empty text hides the message. */
export function wait(text = ""): void {
  const place = the("wait", HTMLElement);
  say(place, text);
  place.hidden = text === "";
}

/** Returns the waiting message for a joined board of which no change has arrived yet. */
export function coming({ state, replicas, peers, refusal }: Status, dialled: readonly Dialled[]): string {
  if (replicas > 0 || state === "in-sync") return "";
  if (state === "syncing") return `Asking ${many(peers.filter((peer) => peer.online).length, "device")} for the board`;
  if (refusal !== undefined) return `This board has not arrived yet, because ${refusal}. You can write already.`;
  const waiting = dialled.filter((one) => !one.connected);
  if (waiting.length === 0) return "";
  const tries = Math.min(...waiting.map((one) => one.failures));
  const tried = tries > 1 ? ` No device has answered after ${tries} tries.` : "";
  return `Nothing has come of this board yet: looking for a device that has it.${tried} You can write already.`;
}

const NO_ADDRESS =
  "This board cannot sync: its ticket names no address that this page can reach. On a device that has the board, run " +
  `“rejoin serve --listen /ip4/0.0.0.0/tcp/4001/ws”${location.protocol === "https:" ? " behind TLS" : ""}. ` +
  "Then join again with the new ticket from “rejoin ticket”. You can write already.";

/** Remembers how a join went, so that the page can still explain an empty board after a reload. */
export function rememberJoin({ $ }: Shared): void {
  remember(`join ${$.id}`, $.incidents.value.some(({ code }) => code === "NO_ADDRESS") ? "no address" : "waiting");
}

/** Why a joined board has not arrived; "" from its first sync on. */
function joining({ $ }: Shared, dialled: readonly Dialled[]): string {
  const setting = `join ${$.id}`;
  if ($.status.value.peers.some(hasBoard)) remember(setting, "");
  const state = recall(setting);
  return state === "no address" ? NO_ADDRESS : state === "waiting" ? coming($.status.value, dialled) : "";
}

/** Applies the remembered switch. Call it right after `open`, before the first dial. */
export function restoreOffline(db: Db): Db {
  if (recall("offline") === "true") db.pause();
  return db;
}

export class State {
  readonly #db: Db;
  readonly #switch = the("offline", HTMLInputElement);
  #render: () => void = () => {};

  constructor(db: Db) {
    this.#db = db;
    this.#switch.addEventListener("change", () => {
      remember("offline", String(this.#switch.checked));
      if (this.#switch.checked) db.pause();
      else db.resume();
      this.#render();
    });
    // Render each second: the age of the proof grows, and another tab may have changed the switch.
    setInterval(() => this.#render(), 1000);
  }

  begin(board: Shared): () => void {
    this.#render = framed(() => this.#show(board));
    const stop = onOthers(board, this.#render);
    this.#show(board);
    return () => {
      stop();
      this.#render = () => {};
    };
  }

  #show(board: Shared): void {
    const { isPaused } = this.#db;
    const dialled = this.#db.dialled?.value ?? [];
    const isLooking = dialled.some((one) => !one.connected);
    wait(joining(board, dialled));
    const { state, text, provenAt } = words(board.$.status.value, { isPaused, isLooking, indirect: behindHubs(board) });
    this.#switch.checked = isPaused;
    document.documentElement.dataset["state"] = state;
    // The age has its own element, so that screen readers do not announce it each second.
    say(the("state", HTMLElement), text);
    say(the("proven", HTMLElement), provenAt === undefined ? "" : `, proven ${ago(Date.now() - provenAt)}`);
  }
}
