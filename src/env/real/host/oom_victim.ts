import type { ChildProcess } from "node:child_process";
import { writeFileSync } from "node:fs";

/**
 * Makes a child that may use much memory the OOM killer's first choice. It would otherwise inherit the server's
 * protection, and it cannot be swapped out. Call this right after the spawn, so that its children inherit the score.
 */
export function preferAsOomVictim({ pid }: Pick<ChildProcess, "pid">): void {
  try {
    writeFileSync(`/proc/${pid}/oom_score_adj`, "1000");
  } catch {
    // It has not started, or has already exited.
  }
}
