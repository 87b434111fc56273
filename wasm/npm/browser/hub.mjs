// A native node for pages to dial: the command `rejoin serve`, as it is built beside this package.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";

/** Returns the path of the command, which `cargo xtask npm-test` sets. */
export function program() {
  const path = process.env.REJOIN;
  assert.ok(path !== undefined && existsSync(path), "REJOIN has to say where the command is: `cargo xtask npm-test` does");
  return path;
}

export class Hub {
  #folder;
  #child;
  #listen;

  constructor(folder) {
    this.#folder = folder;
  }

  /** Creates an empty hub that is not running yet. */
  static async empty(t) {
    const folder = await mkdtemp(join(tmpdir(), "rejoin-hub-"));
    const hub = new Hub(folder);
    t.after(async () => {
      await hub.kill();
      await rm(folder, { recursive: true, force: true, maxRetries: 10 });
    });
    return hub;
  }

  /** Runs a command, and returns its JSON output. */
  run(...words) {
    return this.feed(undefined, ...words);
  }

  /** The same, with a text as the command's input. */
  async feed(input, ...words) {
    const running = promisify(execFile)(program(), ["--data", this.#folder, "--json", ...words]);
    if (input !== undefined) running.child.stdin.end(input);
    return JSON.parse((await running).stdout);
  }

  /** Starts the hub. A restart listens on the same address. */
  async serve(listen = "/ip4/127.0.0.1/tcp/0/ws", ...more) {
    const child = spawn(program(), ["--data", this.#folder, "serve", "--no-mdns", "--listen", this.#listen ?? listen, ...more], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    this.#child = child;
    const lines = createInterface(child.stdout);
    const [line] = await Promise.race([once(lines, "line"), once(child, "exit").then(() => assert.fail("serve has ended"))]);
    const { event, addr, page } = JSON.parse(line);
    assert.deepEqual([event, page], ["listening", true], line);
    this.#listen = addr.split(/\/(?:certhash|p2p)\//)[0];
    // The socket for commands opens just after the network.
    await this.run("status");
    return addr;
  }

  /** Sends a signal, to suspend the process like a closed laptop or to resume it. */
  signal(name) {
    this.#child.kill(name);
  }

  async kill() {
    if (this.#child === undefined || this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    const gone = once(this.#child, "exit");
    this.#child.kill("SIGKILL");
    await gone;
  }
}

/** A hub with a space, and the ticket to it. */
export async function withBoard(t, ...more) {
  const hub = await Hub.empty(t);
  await hub.run("new", "board");
  const address = await hub.serve(undefined, ...more);
  const { ticket } = await hub.run("ticket", "board");
  return { hub, address, ticket };
}
