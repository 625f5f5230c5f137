import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import Docker from "dockerode";
import { realClock } from "../../../../env/real/clock.ts";
import type { RuntimeStream } from "../../../../node/container/runtime.ts";
import { setCgroupFrozen } from "./cgroup_freezer.ts";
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
  let requests = 0;
  let Paused = false;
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

describe.each([
  ["v1", "freezer/docker/db/freezer.state", "FROZEN", "THAWED"],
  ["v2", "system.slice/docker-db.scope/cgroup.freeze", "1", "0"],
])("with cgroups %s", (version, file, frozen, thawed) => {
  /** A Docker that, at its first `hangsAt` request, responds only after someone else has thawed the cgroup. */
  async function setUp(hangsAt?: string) {
    const cgroupRoot = await mkdtemp(join(tmpdir(), "wherry-freezer-"));
    const unix = join(cgroupRoot, "docker.sock");
    const stateFile = join(cgroupRoot, file);
    await mkdir(dirname(stateFile), { recursive: true });
    if (version === "v1") await writeFile(join(cgroupRoot, "freezer/tasks"), "");
    await writeFile(stateFile, thawed);
    const isFrozen = () => readFileSync(stateFile, "utf8") !== thawed;
    let Paused = false;
    let hasHung = false;
    const server = Bun.serve({
      unix,
      async fetch(request) {
        const action = new URL(request.url).pathname.split("/").at(-1);
        if (action === "pause") writeFileSync(stateFile, frozen);
        if (action === hangsAt && isFrozen() && !hasHung) {
          hasHung = true;
          while (isFrozen()) await Bun.sleep(5);
        }
        if (action === "unpause" && !isFrozen()) return Response.json({ message: "not paused" }, { status: 500 });
        if (action === "unpause") writeFileSync(stateFile, thawed);
        if (action?.endsWith("pause")) Paused = action === "pause";
        return Response.json({ ApiVersion: "1.45", MinAPIVersion: "1.24", Version: "26", Arch: "", State: { Paused } });
      },
    });
    const freezer = dockerFreezer({
      dockerHost: `unix://${unix}`,
      statePath: join(cgroupRoot, "frozen.json"),
      cgroupRoot,
      clock: { ...realClock, schedule: (ms, run) => realClock.schedule(ms < 10_000 ? ms / 20 : ms, run) },
      thawCommand: { executable: "true", args: [] },
    });
    const close = () => server.stop(true).then(() => rm(cgroupRoot, { recursive: true }));
    return { freezer, isRunning: () => !Paused && !isFrozen(), [Symbol.asyncDispose]: close };
  }

  test.each([
    ["json", 60_000, "copied"],
    ["unpause", 60_000, "copied"],
    ["pause", 1000, "was thawed"],
  ])("a freeze ends, also in Docker's view, if Docker hangs at %s", async (hangsAt, limitMs, expected) => {
    await using host = await setUp(hangsAt);
    expect(await host.freezer.whileFrozen(["db"], limitMs, async () => "copied").catch(String)).toContain(expected);
    expect(host.isRunning()).toBe(true);
  });

  test("a freeze waits for an exec that is starting, and a new exec waits for the thaw", async () => {
    await using host = await setUp();
    const events: string[] = [];
    const note = async (event: string) => void events.push(`${event}: ${host.isRunning() ? "running" : "frozen"}`);
    const stream = { exitCode: new Promise(() => {}), untilStarted: () => note("first") } as RuntimeStream;
    await host.freezer.startExec("db", async () => stream);
    await Promise.all([
      host.freezer.whileFrozen(["db"], 60_000, () => note("work")),
      host.freezer.startExec("db", () => note("second").then(() => stream)),
    ]);
    expect(events).toEqual(["first: running", "work: frozen", "second: running"]);
  });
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

  test("Docker accepts an exec again after the cgroup was thawed without it", async () => {
    await newFreezer().whileFrozen([container.id], 60_000, async () => setCgroupFrozen(container.id, false));
    expect(await isPaused()).toBe(false);
    await container.exec({ Cmd: ["true"] });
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
