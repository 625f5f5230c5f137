/**
 * A test host with its own network, processes, /run, /tmp and Docker, which has the test images. Tests in it cannot
 * reach the real host's node, Docker or systemd, or the internet. It ends with this process, however that exits.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { cacheDirectory } from "../cache_directory.ts";
import { type DockerRelease, dockerdCommand } from "../docker_releases.ts";
import { run } from "./processes.ts";

const root = join(import.meta.dirname, "..", "..");
const stopTimeoutMs = 120_000;

export interface Sandbox {
  /** Returns the command that runs `command` in the sandbox, in the repository's root. */
  enter(command: readonly string[]): string[];
  /** Kills its processes, and removes its files. */
  destroy(): Promise<void>;
}

/** These lead to the real host's Docker or network. */
const hostVariables = (): string[] =>
  Object.keys(process.env).filter((name) => /^(DOCKER_\w+|(https?|all)_proxy|TMPDIR|XDG_RUNTIME_DIR)$/i.test(name));

/** Throws with the reason if this host cannot run it. */
export async function createSandbox(release: DockerRelease): Promise<Sandbox> {
  const environment = ["env", ...hostVariables().flatMap((name) => ["-u", name])];
  const visible = [root, cacheDirectory, process.execPath, process.env.WHERRY_EXECUTABLE ?? root];
  const script = [join(import.meta.dirname, "sandbox.sh"), ...visible, "--", ...dockerdCommand(release)];
  // In its own session, so that it outlives Ctrl-C and can clean up.
  const child = spawn("sh", ["-c", 'exec "$@" 2>&1', "sh", ...environment, ...script], {
    detached: true,
    stdio: ["pipe", "pipe", "ignore"],
  });
  const exited = once(child, "exit");
  const destroy = async () => {
    child.stdin.end();
    await Promise.race([exited, once(AbortSignal.timeout(stopTimeoutMs), "abort")]);
  };
  const lines: string[] = [];
  const pid = await new Promise<string | undefined>((resolve) => {
    const reader = createInterface({ input: child.stdout }).on("close", () => resolve(undefined));
    reader.on("line", (line) => (line.startsWith("ready ") ? resolve(line.slice("ready ".length)) : lines.push(line)));
  });
  if (pid === undefined) throw new Error(`Cannot create a host for the tests: ${lines.join("\n")}`);

  const namespaces = ["nsenter", `--target=${pid}`, "--mount", "--net", "--uts", "--ipc", "--pid"];
  const enter = (command: readonly string[]) => [
    ...[...namespaces, ...environment, `--chdir=${root}`, `WHERRY_TEST_DOCKER=${release}`],
    // The shell stays, because a process whose parent is outside the sandbox would have the parent 0.
    ...["sh", "-c", '"$@"; exit', "sh", ...command],
  ];
  const images = await run(enter([process.execPath, "scripts/test_images.ts"]), { cwd: root, idle: false });
  if (images.code === 0) return { enter, destroy };
  await destroy();
  throw new Error(`Cannot load the test images: ${images.output}`);
}
