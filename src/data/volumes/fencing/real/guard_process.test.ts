/**
 * Tests the fencing guard, the process that freezes pods whose volume lease has expired. The node sends the guard one
 * instruction per pod: either a deadline at which to freeze the pod, or "kill". These tests use real containers, but a
 * regular file stands in for the watchdog device. test/vm/fencing.ts tests a real device.
 */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import Docker from "dockerode";
import { type Clock, sleep } from "../../../../env/clock.ts";
import type { Log } from "../../../../env/log.ts";
import { realClock as clock } from "../../../../env/real/clock.ts";
import { createDockerRuntime } from "../../../../node/docker/real/runtime.ts";
import { containerConfigFor, sandboxConfigFor } from "../pod.test_support.ts";
import { GuardProcess } from "./guard_process.ts";
import { prepareWatchdog } from "./watchdog.ts";

setDefaultTimeout(60_000);

const log: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => log };
const dockerHost = process.env.DOCKER_HOST ?? "unix:///var/run/docker.sock";
const docker = new Docker();
const hasDocker = process.getuid?.() === 0 && (await docker.ping().catch(() => undefined)) !== undefined;

let scratch = "";
const cleanUps: (() => Promise<void>)[] = [];
beforeEach(() => {
  scratch = mkdtempSync(join(tmpdir(), "wherry-guard-"));
  writeFileSync(join(scratch, "watchdog"), "");
});
afterEach(async () => {
  await newGuard().release();
  for (const cleanUp of cleanUps.splice(0)) await cleanUp();
  rmSync(scratch, { recursive: true });
});

const newGuard = (watchdog = async () => join(scratch, "watchdog")) =>
  new GuardProcess({ directory: join(scratch, "guard"), watchdog, usesSystemd: false, clock, log });
const watchdogWrites = () => readFileSync(join(scratch, "watchdog"), "utf8");
const guardPid = () => Number(readFileSync(join(scratch, "guard/pid"), "utf8"));

async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  for (let tries = 0; !(await condition()); tries++) {
    if (tries > 1000) throw new Error(`timed out waiting for ${condition}`);
    await sleep(clock, 20);
  }
}

/** Waits for two iterations of the guard's loop. A fixed sleep could be too short on a busy host. */
async function waitTwoIterations(): Promise<void> {
  const { length } = watchdogWrites();
  await until(() => watchdogWrites().length >= length + 2);
}

test("the guard feeds the watchdog until release(), and then writes the magic close character V", async () => {
  const guard = newGuard();
  await guard.enforce([]);
  const pid = guardPid();
  await waitTwoIterations();
  await guard.release();
  expect(watchdogWrites()).toMatch(/^\.+V$/);
  await until(() => !existsSync(`/proc/${pid}`));
  expect(await newGuard().readInheritedInstructions()).toBeUndefined();
});

test.each(["SIGKILL", "SIGSTOP"])("a guard that gets %s does not close the watchdog, and is replaced", async (name) => {
  const guard = newGuard();
  await guard.enforce([]);
  const pid = guardPid();
  process.kill(pid, name);
  await guard.enforce([]);
  await until(() => !existsSync(`/proc/${pid}`));
  await waitTwoIterations();
  expect(watchdogWrites()).not.toContain("V");
});

test("a restarted node takes over the running guard and its instructions", async () => {
  const instructions = [
    { podUid: randomUUID(), epochs: "a=1,b=2", until: 123_450 },
    { podUid: randomUUID(), epochs: "c=3", until: "kill" as const },
  ];
  await newGuard().enforce(instructions);
  const pid = guardPid();
  const restartedGuard = newGuard();
  expect(await restartedGuard.readInheritedInstructions()).toEqual(instructions);
  await restartedGuard.enforce([]);
  expect(guardPid()).toBe(pid);
});

test("a watchdog that cannot be opened is an error", async () => {
  await expect(newGuard(async () => scratch).enforce([])).rejects.toThrow(`watchdog ${scratch}: Is a directory`);
});

test("reports why the watchdog cannot be opened even if the guard has cleared its error file", async () => {
  const errorClearingClock: Clock = {
    now: () => clock.now(),
    monotonicMs: () => clock.monotonicMs(),
    // Once the guard has written its status file, delete its error file before each poll.
    schedule: (delayMs, action) =>
      clock.schedule(existsSync(join(scratch, "guard/status")) ? 1 : delayMs, () => {
        if (existsSync(join(scratch, "guard/status"))) rmSync(join(scratch, "guard/error"), { force: true });
        action();
      }),
  };
  const options = { directory: join(scratch, "guard"), watchdog: async () => scratch, usesSystemd: false, log };
  await expect(new GuardProcess({ ...options, clock: errorClearingClock }).enforce([])).rejects.toThrow(
    "Is a directory",
  );
});

test("a file that is not a watchdog is rejected, and no guard is started", async () => {
  const guard = newGuard(() => prepareWatchdog(join(scratch, "watchdog")));
  await expect(guard.enforce([])).rejects.toThrow("is not a watchdog device");
  expect([existsSync(join(scratch, "guard")), watchdogWrites()]).toEqual([false, ""]);
});

describe.skipIf(!hasDocker)("with containers (needs Docker)", () => {
  async function startPod() {
    const runtime = createDockerRuntime({ dockerHost, clusterUid: randomUUID(), clock, log });
    const pod = { namespace: "fencing", name: "writer", uid: randomUUID() };
    const data = join(scratch, "data");
    mkdirSync(data);
    const sandbox = await runtime.createPodSandbox({ ...sandboxConfigFor(pod), limits: {} });
    cleanUps.push(async () => {
      for (const { id } of (await runtime.list()).containers) await runtime.removeContainer(id);
      await runtime.removePodSandbox(sandbox);
    });
    await runtime.startPodSandbox(sandbox);
    const startWriter = async (name: string) => {
      const command = ["sh", "-c", "while true; do echo >>/data/log; sleep 0.02; done"];
      const mounts = [{ hostPath: data, containerPath: "/data", readOnly: false }];
      const id = await runtime.createContainer(sandbox, containerConfigFor(pod, { name, command, mounts }));
      await runtime.startContainer(id);
      return id;
    };
    const id = await startWriter("first");
    const logSize = () => statSync(join(data, "log"), { throwIfNoEntry: false })?.size ?? 0;
    const waitForWrite = (before = logSize()) => until(() => logSize() > before);
    await waitForWrite();
    const instructionsWithDeadline = (deadline: number | "kill") => [
      { podUid: pod.uid, epochs: "data=1", until: deadline },
    ];
    return { runtime, id, uid: pod.uid, startWriter, logSize, waitForWrite, instructionsWithDeadline };
  }

  test("freezes all containers of a pod when its lease expires, and thaws them on renewal", async () => {
    const { uid, instructionsWithDeadline, startWriter, logSize, waitForWrite } = await startPod();
    const guard = newGuard();
    expect([await guard.canFreeze(uid), await guard.canFreeze(randomUUID())]).toEqual([true, false]);
    const expiresAtMs = guard.nowMs() + 1000;
    await guard.enforce(instructionsWithDeadline(expiresAtMs));
    await until(() => guard.nowMs() > expiresAtMs);
    await waitTwoIterations();
    const sizeWhenFrozen = logSize();
    const lateWriterStart = startWriter("late").catch(() => undefined);
    for (let round = 0; round < 3; round++) await waitTwoIterations();
    expect(logSize()).toBe(sizeWhenFrozen);
    await guard.enforce(instructionsWithDeadline(guard.nowMs() + 60_000));
    await lateWriterStart;
    await waitForWrite();
  });

  test("docker unpause does not let a fenced pod write again", async () => {
    const { runtime, id, instructionsWithDeadline, logSize } = await startPod();
    const guard = newGuard();
    await docker.getContainer(id).pause();
    await guard.enforce(instructionsWithDeadline(0));
    await waitTwoIterations();
    const sizeWhenFrozen = logSize();
    await docker.getContainer(id).unpause();
    await waitTwoIterations();
    await guard.enforce(instructionsWithDeadline("kill"));
    await until(async () => (await runtime.list()).containers.every(({ state }) => state === "exited"));
    expect(logSize()).toBe(sizeWhenFrozen);
  });

  test("on SIGTERM, the guard freezes its pods before closing the watchdog", async () => {
    const { instructionsWithDeadline, logSize, waitForWrite } = await startPod();
    const guard = newGuard();
    await guard.enforce(instructionsWithDeadline(guard.nowMs() + 60_000));
    process.kill(guardPid(), "SIGTERM");
    await until(() => watchdogWrites().endsWith("V"));
    const sizeWhenFrozen = logSize();
    await guard.enforce(instructionsWithDeadline(0));
    await waitTwoIterations();
    expect(logSize()).toBe(sizeWhenFrozen);
    await guard.release();
    await waitForWrite();
  });
});
