/** The network module in Node, and its WebSocket. Node's own cannot be terminated, and delivers many messages in one task. */
import { createRequire } from "node:module";

import { ModuleFile } from "../bytes-node.js";

/** Milliseconds to wait for the peer's closing handshake. The open socket keeps the process alive. */
const CLOSE_TIME = 500;

export const networkModule = new ModuleFile(new URL("./network_bg.wasm", import.meta.url), () => import("./inline.js"));

export async function socketClass(): Promise<typeof WebSocket> {
  // In an ES module from esbuild, the bundled copy cannot require Node's own modules. The installed copy can.
  const ws = await import("ws").catch(() => createRequire(import.meta.url)("ws") as typeof import("ws"));
  class NodeSocket extends ws.WebSocket {
    constructor(url: string) {
      // One message per task, as in a page: libp2p fails if its read buffer fills up. Encrypted data does not compress.
      super(url, { allowSynchronousEvents: false, perMessageDeflate: false });
      // libp2p removes its handler before it closes a socket, and an unhandled error would end the process.
      this.on("error", () => {});
    }

    override close(code?: number, reason?: string): void {
      super.close(code, reason);
      setTimeout(() => this.terminate(), CLOSE_TIME).unref();
    }
  }
  return NodeSocket as unknown as typeof WebSocket;
}
