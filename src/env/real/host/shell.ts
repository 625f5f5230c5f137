import { spawn } from "node:child_process";
import { existsSync } from "node:fs";

/** Runs a shell command with this process's standard streams, and resolves to its exit code. `paths` are appended. */
export function runInShell(command: string, paths: readonly string[] = [], codeIfKilled = 1): Promise<number> {
  return new Promise((resolve, reject) => {
    const child = (process.platform === "win32" ? startCmd : startSh)(command, paths);
    child.on("error", reject);
    child.on("close", (code) => resolve(code ?? codeIfKilled));
  });
}

const startSh = (command: string, paths: readonly string[]) =>
  spawn("/bin/sh", ["-c", paths.length > 0 ? `${command} "$@"` : command, "sh", ...paths], { stdio: "inherit" });

function startCmd(command: string, paths: readonly string[]) {
  // Git Bash turns EDITOR=/usr/bin/vim into a path with a space.
  const program = existsSync(command) || existsSync(`${command}.exe`) ? `"${command.replaceAll("/", "\\")}"` : command;
  return spawn([program, ...paths.map((path) => `"${path}"`)].join(" "), { shell: true, stdio: "inherit" });
}
