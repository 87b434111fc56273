// Serves the page, with a node that it syncs with: `node run.mjs REJOIN FOLDER [--port N] [--host] [--data DIR]`, as
// `cargo xtask web` does. REJOIN is the command, and FOLDER is where the page is built. SIGINT or SIGTERM ends the server and the
// node.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, readFile } from "node:fs/promises";
import { networkInterfaces } from "node:os";
import { createInterface } from "node:readline";
import { parseArgs, promisify } from "node:util";

import { serve } from "../page/serve.mjs";
import { build } from "./build.mjs";

/** What the board is called on the node. */
const NAME = "board";

function stop(problem) {
  console.error(`web: ${problem}`);
  process.exit(1);
}

/** Returns this machine's address in the local network. */
function outside() {
  const all = Object.values(networkInterfaces()).flat();
  const found = all.find(({ family, internal }) => family === "IPv4" && !internal);
  return found?.address ?? stop("this machine is in no network that others could reach it in: leave out --host");
}

/** Runs a rejoin command, and returns its JSON output. */
async function run(rejoin, data, ...words) {
  const { stdout } = await promisify(execFile)(rejoin, ["--data", data, "--json", ...words]);
  return JSON.parse(stdout);
}

/** Creates an empty board with a table and a native text, as the page does. */
async function create(rejoin, data) {
  const notice = JSON.parse(await readFile(new URL("src/notice.json", import.meta.url), "utf8"));
  await run(rejoin, data, "new", NAME);
  await run(rejoin, data, "register", "put", `${NAME}/layout`, '"table"');
  await run(rejoin, data, "register", "put", `${NAME}/note-layout`, '"text"');
  await run(rejoin, data, "list", "push", `${NAME}/cards`, JSON.stringify({ title: notice, notice }));
}

/** Starts the node, and waits until pages can dial it. */
async function node(rejoin, data, port, host) {
  await mkdir(data, { recursive: true });
  const spaces = await run(rejoin, data, "spaces");
  if (!spaces.some(({ name }) => name === NAME)) await create(rejoin, data);
  const listen = [`/ip4/${host}/tcp/${port}/ws`, `/ip4/${host}/udp/${port}/quic-v1`].flatMap((address) => ["--listen", address]);
  const local = host === "127.0.0.1" ? ["--no-mdns"] : [];
  const child = spawn(rejoin, ["--data", data, "serve", ...local, ...listen], { stdio: ["ignore", "pipe", "inherit"] });
  for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => child.kill("SIGINT"));
  for await (const line of createInterface(child.stdout)) {
    if (!JSON.parse(line).page) continue;
    // Drain the rest of its output, or the node would block on the pipe.
    child.stdout.resume();
    return child;
  }
  return stop("the node has ended before anybody could dial it");
}

const options = { port: { type: "string", default: "8018" }, host: { type: "boolean", default: false }, data: { type: "string" } };
const { values, positionals } = parseArgs({ options, allowPositionals: true });
const [rejoin, folder] = positionals;
const port = Number(values.port);
const host = values.host ? "0.0.0.0" : "127.0.0.1";
const data = values.data ?? `${folder}-data`;
// The node always uses the same port, so that pages which joined earlier find it again.
const dialled = port === 0 ? 0 : port + 1;
await build(folder, values.host ? `http://${outside()}:${port}/` : "");
const taken = ({ code }) => stop(`port ${port} cannot be had (${code}): another board may run there; say another one with --port N`);
const { url, close } = await serve(folder, { port, host }).catch(taken);
const child = await node(rejoin, data, dialled, host).catch((error) => stop(error.stderr || error.message));

const ended = once(child, "exit");
const { ticket } = await run(rejoin, data, "ticket", NAME);
console.log(`\nThe board is at ${url}#t=${ticket}\n`);
console.log(
  values.host
    ? "On a phone in the same network: press Share there, and let the phone look at the code."
    : "For a phone in the same network start it with --host.",
);
console.log(`What is written lies in ${data}. Ctrl-C ends both, the page and the node.`);
// When the node exits, the server stops too.
const [code] = await ended;
close();
process.exitCode = code ?? 1;
