/**
 * Runs the simulator's generated deploy sequences on a real server, and compares them with Docker Compose. By default
 * it runs one short sequence. WHERRY_TEST_DEPLOY_SEQUENCES=A..B runs those seeds instead,
 * WHERRY_TEST_DEPLOY_CONCURRENCY at a time.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { installedCompose } from "./support/docker_compose.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import type { Options } from "./support/run_deploy_sequences.ts";
import { seedsFromEnvironment } from "./support/seeds.ts";

const baseImage = "busybox:1.36";
const seeds = seedsFromEnvironment("WHERRY_TEST_DEPLOY_SEQUENCES") ?? [5];
const concurrency = Number(process.env.WHERRY_TEST_DEPLOY_CONCURRENCY ?? 6);
const timeoutMs = 600_000 + seeds.length * 60_000;
const compose = installedCompose();
let host: DockerInNamespace;

beforeAll(async () => {
  host = await DockerInNamespace.create("wherry-deploys");
  await host.startDocker();
  await host.importImage(baseImage);
  await host.startNode({ timeoutMs: 240_000 });
}, 600_000);

afterAll(() => host?.destroy(), 900_000);

test(
  "the sequences violate no invariant, and keep the markers and ports that Docker Compose keeps",
  async () => {
    const options: Options = { directory: host.directory, baseImage, compose, seeds, concurrency };
    const program = [process.execPath, join(import.meta.dirname, "support", "run_deploy_sequences.ts")];
    const runner = Bun.spawn(["nsenter", `--net=/var/run/netns/${host.name}`, ...program, JSON.stringify(options)], {
      env: { ...process.env, DOCKER_HOST: `unix://${host.socket}`, NO_PROXY: "*", no_proxy: "*" },
      stdio: ["ignore", "inherit", "inherit"],
      timeout: timeoutMs - 10_000,
    });
    expect(await runner.exited).toBe(0);
  },
  timeoutMs,
);
