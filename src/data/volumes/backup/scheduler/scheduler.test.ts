import { describe, expect, test } from "bun:test";
import { dumpAnnotation } from "../../../../cluster/inventory/item.ts";
import { type TestCluster, testCluster } from "../../../../control/cluster.test_support.ts";
import { rfc3339 } from "../../../../env/clock.ts";
import { configMapKind } from "../../../../kinds/core/config_map.ts";
import { eventKind } from "../../../../kinds/core/event.ts";
import { nodeKind } from "../../../../kinds/core/node.ts";
import { podKind } from "../../../../kinds/core/pod.ts";
import { secretKind } from "../../../../kinds/core/secret.ts";
import { mutableCopy } from "../../../../kinds/kind.ts";
import { simulate } from "../../../../sim/simulation.ts";
import { memoryShortType } from "../../../../wherry_api/node/memory_short.ts";
import { BackupError } from "../../../backup/backup_error.ts";
import { backupProblem } from "../../../backup/backup_problem.ts";
import {
  type BackupSchedule,
  BackupState,
  readSchedule,
  scheduleKey,
  scheduleObjectRef,
  serializeSchedule,
} from "../../../backup/schedule.ts";
import { writeBackupState } from "../schedule_objects.ts";
import type { BackupAttempt, BackupResult } from "./scheduled_backup.ts";
import { runBackupSchedule } from "./scheduler.ts";

const minuteMs = 60_000;

/** Runs `check` on a cluster with an hourly backup schedule. Backups fail while `isBroken` is true. */
async function withSchedule(
  check: (
    cluster: TestCluster,
    savedBackupNames: readonly string[],
    destination: { isBroken: boolean },
    startScheduler: () => void,
  ) => Promise<void>,
) {
  await simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { clock, client, log } = cluster;
    const schedule: BackupSchedule = {
      version: 1,
      configuredAt: rfc3339(clock.now()),
      schedule: "0 * * * *",
      to: "/backups",
      keep: 3,
      encryption: { passphrase: "correct horse" },
    };
    const data = { [scheduleKey]: btoa(serializeSchedule(schedule)) };
    await client.create(secretKind, { metadata: scheduleObjectRef, data });
    const savedBackupNames: string[] = [];
    const destination = { isBroken: false };
    const save = async () => {
      if (destination.isBroken) throw new BackupError("/backups does not exist");
      const name = rfc3339(clock.now());
      savedBackupNames.push(name);
      return { name };
    };
    const failIfCalled = () => {
      throw new Error("nothing here reads the archive");
    };
    const unusedDependencies = {
      storeClusterId: failIfCalled,
      disk: failIfCalled as never,
      httpClient: { fetch: failIfCalled },
      random: sim.random,
      createArchive: failIfCalled,
      nodeRpc: { call: failIfCalled, stream: failIfCalled },
    };
    const startScheduler = () =>
      void runBackupSchedule({ ...unusedDependencies, clock, client, log, save, nodeName: "n1" }, sim.signal);
    await check(cluster, savedBackupNames, destination, startScheduler);
  });
}

async function stateOf({ client }: TestCluster): Promise<BackupState> {
  return BackupState.parse((await client.get(configMapKind, scheduleObjectRef)).data);
}

describe("a backup schedule", () => {
  test("takes a backup immediately, and then at the scheduled times", async () => {
    await withSchedule(async (cluster, savedBackupNames, _, startScheduler) => {
      startScheduler();
      await cluster.clock.advance(minuteMs);
      expect(savedBackupNames).toHaveLength(1);
      await cluster.clock.advance(3 * 60 * minuteMs);
      expect(savedBackupNames).toHaveLength(4);
      expect(backupProblem(await stateOf(cluster), cluster.clock.now())).toBeUndefined();
    });
  });

  test("waits after each reboot for a database in the queue, but not for one that has long been broken", async () => {
    await withSchedule(async ({ clock, client }, savedBackupNames, _, startScheduler) => {
      const merge = "application/merge-patch+json";
      const stored = JSON.parse(atob((await client.get(secretKind, scheduleObjectRef)).data?.[scheduleKey] ?? ""));
      const data = { [scheduleKey]: btoa(serializeSchedule({ ...stored, volumes: {} })) };
      await client.patch(secretKind, scheduleObjectRef, merge, { data });
      const conditions = [{ type: memoryShortType, status: "True" }];
      await client.create(nodeKind, { metadata: { name: "n1" }, spec: {}, status: { conditions } });
      const metadata = { namespace: "default", name: "db", annotations: { [dumpAnnotation]: "pg_dump" } };
      await client.create(podKind, { metadata, spec: { containers: [{ name: "db", image: "postgres" }] }, status: {} });
      const setReady = async (status: "True" | "False") => {
        const lastTransitionTime = rfc3339(clock.now());
        const conditions = ["Ready", "PodReadyToStartContainers"].map((type) => ({ type, status, lastTransitionTime }));
        await client.updateStatus(podKind, {
          ...mutableCopy(await client.get(podKind, metadata)),
          status: { conditions },
        });
      };
      const countAfter = async (ms: number) => {
        await clock.advance(ms);
        return savedBackupNames.length;
      };
      // This status is from before the reboot.
      await setReady("True");
      startScheduler();
      expect(await countAfter(20_000)).toBe(0);
      await setReady("False");
      expect(await countAfter(5 * minuteMs)).toBe(0);
      await setReady("True");
      expect(await countAfter(minuteMs)).toBe(1);
      await clock.advance(60 * minuteMs - (clock.now() % (60 * minuteMs)) - minuteMs);
      await setReady("False");
      expect(await countAfter(5 * minuteMs)).toBe(1);
      expect(await countAfter(6 * minuteMs)).toBe(2);
      expect(await countAfter(51 * minuteMs)).toBe(3);
    });
  });

  test.each(["last", "tried", "configuredAt"])("goes on if its stored time %s is in the future", async (field) => {
    await withSchedule(async (cluster, savedBackupNames, _, startScheduler) => {
      const { clock, client } = cluster;
      const ahead = rfc3339(clock.now() + 400 * 1440 * minuteMs);
      const schedule = { ...readSchedule((await client.get(secretKind, scheduleObjectRef)).data), configuredAt: ahead };
      const data = { [scheduleKey]: btoa(serializeSchedule(schedule)) };
      await client.update(secretKind, { metadata: scheduleObjectRef, data });
      await writeBackupState(client, { set: ahead, to: "/backups", due: ahead, [field]: ahead });
      startScheduler();
      await clock.advance(minuteMs);
      expect(savedBackupNames).toHaveLength(1);
      await clock.advance(2 * 60 * minuteMs);
      expect(savedBackupNames).toHaveLength(3);
    });
  });

  test("reports missed backups, and catches up with a single backup", async () => {
    await withSchedule(async (cluster, savedBackupNames, _, startScheduler) => {
      startScheduler();
      await cluster.clock.advance(minuteMs);
      const later = cluster.clock.now() + 100 * 60 * minuteMs;
      expect(backupProblem(await stateOf(cluster), later)).toStartWith("MISSED, the last backup was at ");
      expect(savedBackupNames).toHaveLength(1);
    });
    await withSchedule(async (cluster, savedBackupNames, _, startScheduler) => {
      await cluster.clock.advance(100 * 60 * minuteMs);
      startScheduler();
      await cluster.clock.advance(minuteMs);
      expect(savedBackupNames).toHaveLength(1);
    });
  });

  test("reports a failure in its state and in an event, and retries until it succeeds", async () => {
    await withSchedule(async (cluster, savedBackupNames, destination, startScheduler) => {
      destination.isBroken = true;
      startScheduler();
      await cluster.clock.advance(25 * minuteMs);
      const problem = backupProblem(await stateOf(cluster), cluster.clock.now());
      expect(problem).toBe("FAILED, no backup has succeeded yet: on n1: /backups does not exist");
      expect(cluster.api.stored(eventKind).map(({ reason, type, count }) => ({ reason, type, count }))).toEqual([
        { reason: "BackupFailed", type: "Warning", count: 3 },
      ]);
      destination.isBroken = false;
      await cluster.clock.advance(11 * minuteMs);
      expect(savedBackupNames).toHaveLength(1);
      expect(backupProblem(await stateOf(cluster), cluster.clock.now())).toBeUndefined();
    });
  });
});

describe("a hung destination", () => {
  /**
   * Runs `check` on a cluster whose schedule writes to "/stuck". Backups to that destination never finish, and ignore
   * their abort signal. Backups to "/locked" succeed, but pruning fails there.
   */
  async function withStuckDestination(
    check: (
      cluster: TestCluster,
      attempts: readonly BackupAttempt[],
      controls: { changeDestination(to: string): Promise<unknown>; loseLeadership(): Promise<void> },
    ) => Promise<void>,
  ) {
    await simulate(1, async (sim) => {
      const cluster = testCluster(sim);
      const { clock, client, log } = cluster;
      const secretFor = (to: string) => {
        const encryption = { passphrase: "correct horse" };
        const schedule: BackupSchedule = {
          version: 1,
          configuredAt: rfc3339(clock.now()),
          schedule: "@daily",
          to,
          keep: 3,
          encryption,
        };
        return { metadata: scheduleObjectRef, data: { [scheduleKey]: btoa(serializeSchedule(schedule)) } };
      };
      await client.create(secretKind, secretFor("/stuck"));
      const attempts: BackupAttempt[] = [];
      const save = (attempt: BackupAttempt): Promise<BackupResult> => {
        attempts.push(attempt);
        const { to } = attempt.schedule;
        const pruned = { unadoptedCount: 0, ...(to === "/locked" ? { problem: "it is locked" } : {}) };
        return to === "/stuck" ? new Promise(() => {}) : Promise.resolve({ name: "file", pruned });
      };
      const failIfCalled = () => {
        throw new Error("not used by the scheduler");
      };
      const unusedDependencies = {
        storeClusterId: failIfCalled,
        disk: failIfCalled as never,
        httpClient: { fetch: failIfCalled },
        random: sim.random,
        createArchive: failIfCalled,
        nodeRpc: { call: failIfCalled, stream: failIfCalled },
      };
      const leadership = new AbortController();
      const signal = AbortSignal.any([leadership.signal, sim.signal]);
      const running = runBackupSchedule({ ...unusedDependencies, clock, client, log, save, nodeName: "n1" }, signal);
      await clock.advance(minuteMs);
      await check(cluster, attempts, {
        changeDestination: (to) => client.update(secretKind, secretFor(to)),
        loseLeadership: () => {
          leadership.abort();
          return clock.complete(running, 1000);
        },
      });
    });
  }

  test("does not delay backups after the schedule switches to another destination", async () => {
    await withStuckDestination(async (cluster, attempts, { changeDestination }) => {
      await changeDestination("/healthy");
      await cluster.clock.advance(minuteMs);
      expect(attempts.map(({ schedule }) => schedule.to)).toEqual(["/stuck", "/healthy"]);
      expect(attempts[0]?.signal.aborted).toBe(true);
      expect(await stateOf(cluster)).toMatchObject({ to: "/healthy", file: "file" });
    });
  });

  test("is reported, and the backup is abandoned and retried", async () => {
    await withStuckDestination(async (cluster, attempts) => {
      await cluster.clock.advance(30 * minuteMs);
      expect(attempts.map(({ signal }) => signal.aborted)).toEqual([true, false]);
      expect(cluster.api.stored(eventKind).map(({ message }) => message)).toEqual([
        "on n1: /stuck did not respond for 20 minutes",
      ]);
    });
  });

  test("leaves no state behind when the schedule is turned off", async () => {
    await withStuckDestination(async ({ client, clock, api }, attempts) => {
      await client.delete(secretKind, scheduleObjectRef);
      await clock.advance(60 * minuteMs);
      expect(attempts[0]?.signal.aborted).toBe(true);
      expect(api.stored(configMapKind)).toEqual([]);
    });
  });

  test("does not hold up a leader change", async () => {
    await withStuckDestination(async (_, attempts, { loseLeadership }) => {
      await loseLeadership();
      expect(attempts[0]?.signal.aborted).toBe(true);
    });
  });

  test("can be replaced, and a pruning failure at the new destination is only a warning", async () => {
    await withStuckDestination(async (cluster, attempts, { changeDestination }) => {
      await changeDestination("/locked");
      await cluster.clock.advance(30 * minuteMs);
      expect(attempts).toHaveLength(2);
      const state = await stateOf(cluster);
      expect(state.pruneProblem).toBe("it is locked");
      expect(backupProblem(state, cluster.clock.now())).toBeUndefined();
      expect(cluster.api.stored(eventKind).map(({ reason }) => reason)).toContain("BackupPruneFailed");
    });
  });
});
