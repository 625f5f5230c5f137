import { afterEach, expect, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { commandMarkVariable } from "../../../wherry_api/access/commands.ts";
import { killMarkedProcesses } from "./marked_processes.ts";

const started: ChildProcess[] = [];
afterEach(() => {
  for (const child of started.splice(0)) child.kill("SIGKILL");
});

/** Starts a script in its own session, as an exec is. The script prints the PID to watch. */
async function exec(mark: string, script: string) {
  const env = { PATH: process.env.PATH, [commandMarkVariable]: mark };
  const child = spawn("sh", ["-c", script], { env, detached: true, stdio: ["ignore", "pipe", "ignore"] });
  started.push(child);
  const closed = once(child.stdout, "close");
  const [pid] = await once(child.stdout, "data");
  return { pid: Number(String(pid)), closed };
}

test.each([
  ["a loop", "echo $$; while :; do sleep 1; done"],
  ["a job whose shell has exited", "sleep 60 & echo $!"],
  ["a daemon in another session", "setsid sh -c 'echo $$; exec sleep 60' &"],
  ["a child without the variable", "env -i setsid sh -c 'echo $$; exec sleep 60' & wait"],
  ["an orphan without the variable", "(env -i sh -c 'echo $$; exec sleep 60' &); exec sleep 60"],
])(
  "%s is killed, and another user's command goes on",
  async (_, script) => {
    const mark = crypto.randomUUID();
    const revoked = await exec(mark, script);
    const other = await exec(`other-${mark}`, "echo $$; exec sleep 60");
    expect(await killMarkedProcesses((one) => one === mark)).toBeGreaterThan(0);
    // The pipe closes when the last process that has it is gone.
    await revoked.closed;
    expect(readFileSync(`/proc/${other.pid}/stat`, "utf8")).toMatch(/\) [RSD] /);
  },
  20_000,
);
