/** Runs a program in the time that all others leave of the processors. */
import { spawn } from "node:child_process";

/**
 * Linux shares a processor between sessions first, and only then by `nice`: a daemon or a container would get no more than the program does.
 * So it has a session of its own, whose share is the least too. It ends with us, however we end.
 */
const humble = '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec setpriv --pdeathsig KILL chrt --idle 0 "$@"';

export function runInSpareTime(
  command: readonly string[],
  cwd: string,
): Promise<{ code: number | null; output: string }> {
  return new Promise((resolve, reject) => {
    const child = spawn("sh", ["-c", humble, "sh", ...command], {
      cwd,
      detached: true,
      stdio: ["ignore", "pipe", "pipe"],
    });
    let output = "";
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (chunk: Buffer) => {
        output += chunk.toString();
      });
    child.on("error", reject);
    child.on("close", (code) => resolve({ code, output }));
  });
}
