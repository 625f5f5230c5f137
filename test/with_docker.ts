/**
 * Runs a command as the test runner does, on a temporary host with its own network and Docker:
 * `bun test/with_docker.ts newest|installed COMMAND...`. The host's own daemon and network are not changed.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { DockerRelease } from "../scripts/docker_releases.ts";
import { downloadForTests } from "../scripts/test_runner/downloads.ts";
import { createSandbox } from "../scripts/test_runner/sandbox.ts";

const [name, ...command] = process.argv.slice(2);
const { data: release } = DockerRelease.safeParse(name);
if (release === undefined || command.length === 0) {
  console.error("Usage: bun test/with_docker.ts newest|installed COMMAND...");
  process.exit(2);
}

await downloadForTests(["e2e", "slow"]);
const sandbox = await createSandbox(release);
try {
  const [program = "", ...args] = sandbox.enter(command);
  const child = spawn(program, args, { stdio: "inherit" });
  await once(child, "exit");
  process.exitCode = child.exitCode ?? 1;
} finally {
  await sandbox.destroy();
}
