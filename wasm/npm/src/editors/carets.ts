/** Publishes a widget's selection as presence, and finds the selections of other users. */
import type { TextEditor } from "../text/text.js";

/** How other users see this one. */
export interface User {
  readonly name: string;
  /** In the form `#rrggbb`. */
  readonly color?: string;
}

/** Another user's selection, in the positions of the widget. */
export interface Caret {
  readonly device: string;
  readonly name: string;
  readonly color: string;
  readonly anchor: number;
  readonly head: number;
}

/** Minimum milliseconds between two published selections. */
const QUIET = 50;
const COLORS = ["#b3261e", "#1a66c2", "#1e7d3c", "#8440bf", "#a35200", "#00757d"];
const NAME_UNITS = 40;

export class Carets {
  readonly #stop: () => void;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** `selection` returns the widget's anchor and head, or `undefined` without the focus. `told` runs when other users move. */
  constructor(
    private readonly editor: TextEditor,
    private readonly user: User,
    private readonly selection: () => readonly [number, number] | undefined,
    told: () => void,
  ) {
    this.#stop = editor.presence.subscribe(told);
  }

  /** Reports that the selection or the focus may have changed. */
  moved(): void {
    this.#timer ??= setTimeout(() => this.#publish(), QUIET);
  }

  /** The selections of other users in this text. */
  others(): Caret[] {
    return this.editor.presence.value.flatMap(({ device, value }) => {
      // Another program wrote the value, so any field may be missing or invalid.
      const { path, name, color, anchor, head } = (value as { caret?: Record<string, unknown> } | null)?.caret ?? {};
      if (path !== this.editor.path || typeof anchor !== "string" || typeof head !== "string") return [];
      const isColor = typeof color === "string" && /^#[0-9a-f]{6}$/i.test(color);
      const byDevice = COLORS[device.charCodeAt(device.length - 1) % COLORS.length] as string;
      const looks = { device, name: typeof name === "string" ? name.slice(0, NAME_UNITS) : "", color: isColor ? color : byDevice };
      try {
        return [{ ...looks, anchor: this.editor.position(anchor), head: this.editor.position(head) }];
      } catch {
        return [];
      }
    });
  }

  end(): void {
    clearTimeout(this.#timer);
    this.#stop();
    this.editor.presence.caret(this, undefined);
  }

  #publish(): void {
    this.#timer = undefined;
    const { editor } = this;
    let caret: object | undefined;
    try {
      const [anchor, head] = this.selection()?.map((at) => editor.cursor(Math.min(at, editor.length))) ?? [];
      const name = [...this.user.name].slice(0, NAME_UNITS).join("");
      if (anchor !== undefined) caret = { path: editor.path, name, color: this.user.color, anchor, head };
    } catch {
      // The selection lies inside a character, or the database is closed.
    }
    editor.presence.caret(this, caret);
  }
}

/** The style of another user's selected text. */
export const selectionStyle = ({ color }: Caret): string => `background-color: ${color}33`;

/** A bar with the user's name. It takes no room in its line. */
export function caretElement({ name, color }: Caret): HTMLElement {
  const [bar, label] = [document.createElement("span"), document.createElement("span")];
  bar.className = "rejoin-caret";
  bar.ariaHidden = "true";
  bar.style.cssText = `position: relative; margin: 0 -1px; border-left: 2px solid ${color}; pointer-events: none; user-select: none`;
  label.textContent = name;
  label.style.cssText = `position: absolute; left: -2px; bottom: 100%; padding: 0 4px; border-radius: 4px 4px 4px 0; background: ${color}; color: #fff; font: 11px/14px system-ui, sans-serif; white-space: nowrap`;
  bar.append(label);
  return bar;
}
