/** Presence: each user's name, colour and location on the board. None of it is stored with the board. */
import { button, el, framed, say, the } from "../../page/dom.js";
import type { Shared } from "./schema.js";
import { onSetting, recall, remember } from "./settings.js";

const COLORS = 8;
/** Default names for users who have not chosen one. */
const BIRDS = ["Avocet", "Bittern", "Crane", "Dunlin", "Egret", "Fulmar", "Godwit", "Heron", "Ibis", "Jay", "Kestrel", "Linnet"];
/** Milliseconds until a new root is published. The tab in use goes first: others see the caret of the last tab that published. */
const [ROOT_DELAY, BACKGROUND_ROOT_DELAY] = [300, 1000];

/** The presence value of a device. */
export interface Person {
  readonly device: string;
  readonly name: string;
  readonly color: number;
  /** `card:` and its id, or `note:` and a cursor. */
  readonly at: string;
  /** The id of its node and the root hash of its board; "" if it does not publish them. */
  readonly peer: string;
  readonly root: string;
}

interface Me {
  name: string;
  color: number;
}

function remembered(): Me {
  const any = (below: number): number => Math.floor(Math.random() * below);
  const fresh = { name: BIRDS[any(BIRDS.length)] ?? "Guest", color: any(COLORS) };
  try {
    return { ...fresh, ...(JSON.parse(recall("who")) as Partial<Me>) };
  } catch {
    // The first visit.
    remember("who", JSON.stringify(fresh));
    return fresh;
  }
}

/** Parses a presence value. It comes from another program, so any field may be missing or invalid. */
function person({ device, value }: { readonly device: string; readonly value: unknown }): Person {
  const said = (typeof value === "object" && value !== null ? value : {}) as Record<string, unknown>;
  const name = typeof said["name"] === "string" && said["name"].trim() !== "" ? said["name"].slice(0, 40) : "Guest";
  const color = Number.isInteger(said["color"]) ? Math.abs(Number(said["color"])) % COLORS : 0;
  const text = (field: unknown): string => (typeof field === "string" ? field : "");
  return { device, name, color, at: text(said["at"]), peer: text(said["peer"]), root: text(said["root"]) };
}

/** Returns the other users. None while no peer is connected, because their last presence may be stale. */
export function others({ $ }: Shared): readonly Person[] {
  return $.status.value.state === "alone" ? [] : $.presence.value.map(person);
}

/** Calls back when another user arrives, leaves or moves. */
export function onOthers({ $ }: Shared, told: () => void): () => void {
  const stops = [$.presence.subscribe(told), $.status.subscribe(told)];
  return () => stops.forEach((stop) => stop());
}

/** A dot with the first letter of a name. */
export function avatar({ name, color }: Pick<Person, "name" | "color">): HTMLElement {
  return el("span", { class: `avatar p${color}`, title: name, "aria-hidden": "true" }, [...name][0]?.toUpperCase() ?? "?");
}

export class People {
  readonly #me = remembered();
  readonly #peer: string;
  #board: Shared | undefined;
  #at = "";

  constructor(peer: string) {
    this.#peer = peer;
    const [name, colors] = [the("my-name", HTMLInputElement), the("my-color", HTMLElement)];
    name.addEventListener("change", () => this.#change({ name: name.value.trim() || this.#me.name }));
    for (let color = 0; color < COLORS; color += 1) {
      const radio = el("input", { type: "radio", name: "color", class: `swatch p${color}`, "aria-label": `Colour ${color + 1}` });
      radio.addEventListener("change", () => this.#change({ color }));
      colors.append(radio);
    }
    const dialog = the("me-dialog", HTMLDialogElement);
    the("me", HTMLButtonElement).addEventListener("click", () => dialog.showModal());
    onSetting("who", () => {
      Object.assign(this.#me, remembered());
      this.#showMe();
    });
    this.#showMe();
  }

  /** Shows the users at a board, and publishes this user's presence there. */
  begin(board: Shared): () => void {
    this.#board = board;
    this.#say();
    const render = framed(() => this.#render(others(board)));
    const stop = onOthers(board, render);
    const stopPublishing = this.#publishRoots(board);
    render();
    return () => {
      stop();
      stopPublishing();
      this.#board = undefined;
      board.$.presence.clear();
    };
  }

  /** Publishes this user's location. */
  goTo(at: string): void {
    if (at === this.#at) return;
    this.#at = at;
    this.#say();
  }

  #change(to: Partial<Me>): void {
    Object.assign(this.#me, to);
    remember("who", JSON.stringify(this.#me));
    this.#showMe();
    this.#say();
  }

  /** Devices behind a hub have no connection to this one. The root tells them whether it has the same board. */
  #publishRoots({ $ }: Shared): () => void {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const publish = (): void => {
      timer = undefined;
      if (recall("published") !== $.root) this.#say();
    };
    const stop = $.status.subscribe(() => (timer ??= setTimeout(publish, document.hasFocus() ? ROOT_DELAY : BACKGROUND_ROOT_DELAY)));
    return () => {
      stop();
      clearTimeout(timer);
    };
  }

  #say(): void {
    if (this.#board === undefined) return;
    const { presence, root } = this.#board.$;
    const at = this.#at === "" ? {} : { at: this.#at };
    presence.set({ ...this.#me, ...at, peer: this.#peer, root });
    remember("published", root);
  }

  #showMe(): void {
    the("my-name", HTMLInputElement).value = this.#me.name;
    the("my-color", HTMLElement).querySelectorAll("input").forEach((radio, color) => (radio.checked = color === this.#me.color));
    const me = the("me", HTMLButtonElement);
    me.replaceChildren(avatar(this.#me), el("span", { class: "away" }, `You are ${this.#me.name}: change name and colour`));
  }

  /** Renders the list of users. Carets move often, so it renders only when a name, a colour or the kind of location changes. */
  #render(here: readonly Person[]): void {
    const list = the("people", HTMLElement);
    const words = here.map((one) => {
      const where = one.at.startsWith("card:") ? "is at a card: go there" : one.at.startsWith("note:") ? "is in the note: go there" : "is here";
      return `${one.name} ${where}`;
    });
    const shown = JSON.stringify(here.map(({ device, color }, at) => [device, color, words[at]]));
    if (list.dataset["shown"] === shown) return;
    list.dataset["shown"] = shown;
    const focused = document.activeElement?.getAttribute("data-device");
    const places = here.map((one, at) => {
      const act = button("", words[at] ?? "", () => this.#follow(one.device));
      act.dataset["device"] = one.device;
      act.append(avatar(one));
      return el("li", {}, act);
    });
    list.replaceChildren(...places);
    if (focused != null) list.querySelector<HTMLElement>(`[data-device="${CSS.escape(focused)}"]`)?.focus();
    say(the("people-count", HTMLElement), here.length === 1 ? "1 other is here" : `${here.length} others are here`);
  }

  /** Scrolls to a user's location. */
  #follow(device: string): void {
    const at = this.#board === undefined ? "" : others(this.#board).find((one) => one.device === device)?.at ?? "";
    const card = document.querySelector(`[data-card="${CSS.escape(at.replace(/^card:/, ""))}"]`);
    (at.startsWith("note:") ? the("note", HTMLTextAreaElement) : card)?.scrollIntoView({ block: "center" });
  }
}
