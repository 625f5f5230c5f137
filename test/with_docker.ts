/**
 * Runs a command in a network namespace with a temporary Docker daemon that has the test images:
 * `bun test/with_docker.ts newest|installed COMMAND...`. The host's own daemon and network are not changed.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import Docker from "dockerode";
import { DockerRelease, dockerdCommand } from "../scripts/docker_releases.ts";
import { loadTestImages } from "../scripts/test_images.ts";
import { DockerInNamespace } from "./e2e/support/docker_in_namespace.ts";

const [name, ...command] = process.argv.slice(2);
const { data: release } = DockerRelease.safeParse(name);
if (release === undefined || command.length === 0) {
  console.error("Usage: bun test/with_docker.ts newest|installed COMMAND...");
  process.exit(2);
}

const host = await DockerInNamespace.create(`wherry-d${process.pid}`);
try {
  await host.startDocker(dockerdCommand(release));
  const docker = new Docker({ socketPath: host.socket });
  await loadTestImages(docker);
  const { ServerVersion, Driver } = await docker.info();
  console.log(`Docker ${ServerVersion}, storage driver ${Driver}`);
  const env = { ...process.env, DOCKER_HOST: `unix://${host.socket}`, WHERRY_TEST_DOCKER: release };
  const child = spawn("nsenter", [`--net=/var/run/netns/${host.name}`, ...command], { env, stdio: "inherit" });
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill(signal));
  await once(child, "exit");
  process.exitCode = child.exitCode ?? 1;
} finally {
  await host.destroy();
}
