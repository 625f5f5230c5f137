import { spawn } from "node:child_process";

/** Runs a shell command with this process's standard streams, and resolves to its exit code. */
export function runInShell(line: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const child = spawn("sh", ["-c", line], { stdio: "inherit" });
    child.on("error", reject);
    child.on("close", (code) => resolve(code ?? 1));
  });
}
