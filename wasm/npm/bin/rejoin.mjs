#!/usr/bin/env node
// Runs the `rejoin` command from the package for this platform. No such package is published yet.
import { spawn } from "node:child_process";
import { createRequire } from "node:module";

const platform = `@rejoin/cli-${process.platform}-${process.arch}`;

function program() {
  try {
    return createRequire(import.meta.url).resolve(`${platform}/rejoin`);
  } catch {
    console.error(`rejoin: the command is in the package ${platform}, which is not installed here; in a clone of the repository, cargo install --locked --path cli builds it`);
    process.exit(1);
  }
}

const child = spawn(program(), process.argv.slice(2), { stdio: "inherit" });
// A terminal signals the child directly. Forward the signals that are sent only to this process.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => child.kill(signal));
child.on("error", (error) => {
  console.error(`rejoin: the command cannot be started: ${error.message}`);
  process.exit(1);
});
child.on("exit", (code, signal) => process.exit(code ?? (signal === "SIGINT" ? 130 : 143)));
