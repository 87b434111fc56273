/** Firefox, and browsers on Windows, can send a typed emoji as two inputs: one for each half of its surrogate pair. */

/** Holds a first half back, and inserts it together with the second. Returns a function that stops this. */
export function joinHalves(element: HTMLElement): () => void {
  let first = "";
  const join = (event: Event, text: string): void => {
    const pair = first + text;
    first = /^[\ud800-\udbff]$/.test(text) ? text : "";
    const isSecond = /^[\ud800-\udbff][\udc00-\udfff]$/.test(pair) && text.length === 1;
    if (first !== "" || isSecond) event.preventDefault();
    // No other API inserts text as if it were typed, in any kind of editor.
    if (isSecond) element.ownerDocument.execCommand("insertText", false, pair);
  };
  const stopped = new AbortController();
  const options = { capture: true, signal: stopped.signal };
  // Over some selections, ProseMirror inserts the letter of `keypress` itself.
  element.addEventListener("keypress", (event) => join(event, String.fromCodePoint(event.charCode)), options);
  element.addEventListener("beforeinput", (event) => event.inputType === "insertText" && join(event, event.data ?? ""), options);
  return () => stopped.abort();
}
