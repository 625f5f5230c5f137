import { spawn } from "node:child_process";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { CommandRunner } from "../../command_runner.ts";

/** Returns an output stream for a command that could not be started. Reading it throws the error from `exited`. */
const failingOutput = (exited: Promise<unknown>): AsyncIterable<Uint8Array> => ({
  [Symbol.asyncIterator]: () => ({ next: () => exited.then(() => ({ done: true, value: undefined })) }),
});

export const realCommandRunner: CommandRunner = {
  start(program, args, input, timeoutMs) {
    const child = spawn(program, args, { stdio: [input === undefined ? "ignore" : "pipe", "pipe", "pipe"] });
    // Closing the pipes ends the wait even if the command's own children still hold them.
    const stop = () => {
      child.kill("SIGKILL");
      child.stdout?.destroy();
      child.stderr?.destroy();
    };
    const timer = timeoutMs === undefined ? undefined : setTimeout(stop, timeoutMs).unref();
    child.on("close", () => clearTimeout(timer));
    let stderrTail = "";
    child.stderr?.on("data", (chunk: Buffer) => {
      stderrTail = (stderrTail + chunk.toString()).slice(-10_000);
    });
    const exited = new Promise<{ code: number; stderr: string }>((resolve, reject) => {
      child.on("error", (cause) => reject(new Error(`Cannot run ${program}: is it installed here?`, { cause })));
      child.on("close", (code) => resolve({ code: code ?? 1, stderr: stderrTail.trim() }));
    });
    // Avoid an unhandled rejection.
    exited.catch(() => undefined);
    // Ignore a broken input pipe, because the exit code and standard error explain why the command exited.
    if (input !== undefined && child.stdin !== null)
      pipeline(Readable.from(input, { objectMode: false }), child.stdin).catch(() => child.stdin?.destroy());
    // If the spawn failed, make reading the output throw the cause instead of returning nothing.
    return { output: child.pid === undefined ? failingOutput(exited) : (child.stdout ?? Readable.from([])), exited };
  },
};
