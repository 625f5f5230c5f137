import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import Docker from "dockerode";
import { realClock } from "../../../../env/real/clock.ts";
import { dockerFreezer } from "./freezer.ts";

const docker = new Docker();
const hasDocker = await docker.ping().then(Boolean, () => false);

test.each([
  ["unable to freeze", 4, "copied"],
  ["unable to freeze", 5, "unable to freeze"],
  ["is not running", 1, "is not running"],
])("if Docker responds with %j to %d pause requests, the result is %j", async (message, failures, expected) => {
  const directory = await mkdtemp(join(tmpdir(), "wherry-freezer-"));
  const unix = join(directory, "docker.sock");
  let [requests, Paused] = [0, false];
  const server = Bun.serve({
    unix,
    fetch(request) {
      const url = new URL(request.url).pathname;
      if (url.endsWith("/pause") && ++requests <= failures) return Response.json({ message }, { status: 500 });
      if (url.endsWith("pause")) Paused = url.endsWith("/pause");
      return Response.json({
        ApiVersion: "1.45",
        MinAPIVersion: "1.24",
        Version: "26.1.5",
        Arch: "amd64",
        State: { Paused },
      });
    },
  });
  try {
    const paths = { dockerHost: `unix://${unix}`, statePath: join(directory, "frozen.json") };
    const freezer = dockerFreezer({ ...paths, clock: realClock, thawCommand: { executable: "true", args: [] } });
    expect(await freezer.whileFrozen(["db"], 60_000, async () => "copied").catch(String)).toContain(expected);
    expect(Paused).toBe(false);
  } finally {
    await server.stop(true);
    await rm(directory, { recursive: true });
  }
});

describe.skipIf(!hasDocker)("freezing a container (needs Docker)", () => {
  let directory = "";
  let container: Docker.Container;
  const isPaused = async () => (await container.inspect()).State.Paused;
  const options = () => ({
    dockerHost: process.env.DOCKER_HOST ?? "unix:///var/run/docker.sock",
    statePath: join(directory, "frozen.json"),
    thawCommand: {
      executable: process.execPath,
      args: [join(import.meta.dir, "../../../../main.ts"), "thaw-containers"],
    },
  });
  const newFreezer = () => dockerFreezer({ ...options(), clock: realClock });

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), "wherry-freezer-"));
    container = await docker.createContainer({ Image: "busybox:latest", Cmd: ["sleep", "600"], NetworkDisabled: true });
    await container.start();
  }, 60_000);
  afterAll(async () => {
    await container.remove({ force: true });
    await rm(directory, { recursive: true });
  }, 60_000);

  test("unpauses the container if the callback fails", async () => {
    const work = async () => Promise.reject(new Error(`paused: ${await isPaused()}`));
    await expect(newFreezer().whileFrozen([container.id], 60_000, work)).rejects.toThrow("paused: true");
    expect(await isPaused()).toBe(false);
  }, 60_000);

  test("throws if the container is unpaused while the callback runs", async () => {
    const frozen = newFreezer().whileFrozen([container.id], 60_000, () => container.unpause());
    await expect(frozen).rejects.toThrow("was thawed or stopped");
  }, 60_000);

  test("keeps the container paused for each of two concurrent callers", async () => {
    const freezer = newFreezer();
    const freeze = () => freezer.whileFrozen([container.id], 60_000, isPaused);
    expect(await Promise.all([freeze(), freeze()])).toEqual([true, true]);
    expect(await isPaused()).toBe(false);
  }, 60_000);

  test("a helper process unpauses the container if Wherry is killed", async () => {
    const script = `
      import { dockerFreezer } from "./freezer.ts";
      import { realClock } from "../../../../env/real/clock.ts";
      const freezer = dockerFreezer({ ...${JSON.stringify(options())}, clock: realClock });
      await freezer.whileFrozen(["${container.id}"], 600_000, async () => process.kill(process.pid, "SIGKILL"));`;
    const child = Bun.spawn([process.execPath, "-e", script], { cwd: import.meta.dir });
    await child.exited;
    expect(child.signalCode).toBe("SIGKILL");
    while (await isPaused()) await Bun.sleep(100);
  }, 60_000);

  test("recovery unpauses only the containers that Wherry paused", async () => {
    await container.pause();
    await newFreezer().whileFrozen([container.id], 60_000, async () => {});
    await newFreezer().recover();
    expect(await isPaused()).toBe(true);
    await writeFile(options().statePath, JSON.stringify([container.id, "0".repeat(64)]));
    await newFreezer().recover();
    expect(await isPaused()).toBe(false);
  }, 60_000);
});
