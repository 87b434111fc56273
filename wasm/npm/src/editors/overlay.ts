/** Shows carets over a textarea, which cannot hold elements. A transparent copy of its text places them. */
import { caretElement, selectionStyle, type Caret } from "./carets.js";

/** The styles that decide where lines break. */
const COPIED = [
  ...["font-family", "font-size", "font-style", "font-weight", "font-stretch", "font-feature-settings", "line-height"],
  ...["letter-spacing", "word-spacing", "tab-size", "text-align", "text-indent", "text-transform", "direction"],
  ...["white-space", "overflow-wrap", "word-break", "padding-top", "padding-right", "padding-bottom", "padding-left"],
];

export class Overlay {
  readonly #copy = document.createElement("div");
  readonly #sizes = new ResizeObserver(() => this.draw());
  #frame: number | undefined;

  /** `carets` returns `undefined` while the textarea differs from the text. The overlay then stays as it is. */
  constructor(
    private readonly area: HTMLTextAreaElement,
    private readonly carets: () => readonly Caret[] | undefined,
  ) {
    this.#copy.ariaHidden = "true";
    this.#sizes.observe(area);
  }

  /** Draws the carets in the next frame. */
  draw(): void {
    this.#frame ??= requestAnimationFrame(() => {
      this.#frame = undefined;
      const carets = this.carets();
      if (carets?.length === 0) this.#copy.remove();
      else if (carets !== undefined) this.#render(carets);
    });
  }

  /** Follows the textarea's scroll position. */
  scroll(): void {
    if (this.#copy.isConnected) this.#copy.scrollTo(this.area.scrollLeft, this.area.scrollTop);
  }

  end(): void {
    if (this.#frame !== undefined) cancelAnimationFrame(this.#frame);
    this.#sizes.disconnect();
    this.#copy.remove();
  }

  #render(carets: readonly Caret[]): void {
    const { area } = this;
    const [copy, styles] = [this.#copy, getComputedStyle(area)];
    copy.style.cssText = "position: absolute; left: 0; top: 0; box-sizing: border-box; overflow: hidden; color: transparent; pointer-events: none; user-select: none";
    for (const name of COPIED) copy.style.setProperty(name, styles.getPropertyValue(name));
    Object.assign(copy.style, { width: `${area.clientWidth}px`, height: `${area.clientHeight}px` });
    copy.replaceChildren(...parts(area.value, carets));
    if (area.nextSibling !== copy) area.after(copy);
    const [wanted, now] = [area.getBoundingClientRect(), copy.getBoundingClientRect()];
    Object.assign(copy.style, { left: `${wanted.left + area.clientLeft - now.left}px`, top: `${wanted.top + area.clientTop - now.top}px` });
    this.scroll();
  }
}

/** The text, cut at the edges of all selections. */
function parts(text: string, carets: readonly Caret[]): Node[] {
  const edges = [...new Set([0, ...carets.flatMap(({ anchor, head }) => [anchor, head])])].sort((a, b) => a - b);
  return edges.flatMap((from, index) => {
    const run = document.createElement("span");
    const to = edges[index + 1];
    // An empty last line has no height without a character in it.
    run.textContent = to === undefined ? `${text.slice(from)}\u200b` : text.slice(from, to);
    const selector = carets.find(({ anchor, head }) => Math.min(anchor, head) <= from && from < Math.max(anchor, head));
    if (selector !== undefined) run.style.cssText = selectionStyle(selector);
    return [...carets.filter(({ head }) => head === from).map(caretElement), run];
  });
}
