import { describe, expect, test } from "bun:test";
import { type CronJobSpec, cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { eventKind } from "../../../kinds/core/event.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { simulate } from "../../../sim/simulation.ts";
import { startFlakyLeader, type TestCluster, testCluster } from "../../cluster.test_support.ts";
import { isFinished } from "../job/conditions.ts";
import { runCronJobController } from "./controller.ts";

const cronJobRef = { namespace: "default", name: "nightly" };
const minuteMs = 60_000;
const startMs = Date.UTC(2026, 0, 1);

const cronJobOf = (spec: Partial<CronJobSpec> = {}) => ({
  metadata: cronJobRef,
  spec: {
    schedule: "* * * * *",
    concurrencyPolicy: "Allow",
    successfulJobsHistoryLimit: 3,
    failedJobsHistoryLimit: 1,
    jobTemplate: { metadata: { labels: { team: "a" } }, spec: { template: {} } },
    ...spec,
  },
});

/** Simulates the Job controller: each Job finishes `durationMs` after its creation, or never if that is undefined. */
function simulateJobs(
  { client, informers, clock }: TestCluster,
  durationMs: number | undefined,
  outcome = "Complete",
): void {
  informers.of(jobKind).on({
    add(job) {
      if (durationMs === undefined || isFinished(job)) return;
      clock.schedule(durationMs, () => {
        const copy = mutableCopy(job);
        const now = new Date(clock.now()).toISOString().replace(".000Z", "Z");
        const conditions = [outcome === "Complete" ? "SuccessCriteriaMet" : "FailureTarget", outcome].map((type) => ({
          type,
          status: "True",
          lastTransitionTime: now,
        }));
        copy.status = {
          startTime: job.metadata.creationTimestamp,
          ...(outcome === "Complete" ? { completionTime: now } : {}),
          conditions,
        };
        // Ignore errors, because the Replace policy may have deleted the Job.
        client.updateStatus(jobKind, copy).catch(() => {});
      });
    },
  });
}

const jobNames = ({ api }: TestCluster) => api.stored(jobKind).map(({ metadata }) => metadata.name);
const eventReasons = ({ api }: TestCluster) => new Set(api.stored(eventKind).map(({ reason }) => reason));
const jobNameAt = (minute: number) => `nightly-${startMs / minuteMs + minute}`;

async function withCronJob(
  spec: Partial<CronJobSpec>,
  durationMs: number | undefined,
  check: (cluster: TestCluster) => Promise<void>,
  outcome?: string,
) {
  await simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    simulateJobs(cluster, durationMs, outcome);
    await cluster.client.create(cronJobKind, cronJobOf(spec));
    cluster.run(runCronJobController);
    await check(cluster);
  });
}

describe("a CronJob", () => {
  test.each(["* * * * *", "@every 1m"])("with the schedule %s goes on after the clock was ahead", async (schedule) => {
    await withCronJob({ schedule, successfulJobsHistoryLimit: 100 }, 1000, async (cluster) => {
      const monthMs = 30 * 1440 * minuteMs;
      cluster.clock.jumpWallClock(monthMs);
      await cluster.clock.advance(2.5 * minuteMs);
      cluster.clock.jumpWallClock(-monthMs);
      const whileAhead = jobNames(cluster).length;
      expect(whileAhead).toBeGreaterThan(0);
      await cluster.clock.advance(3 * minuteMs);
      expect(jobNames(cluster).length - whileAhead).toBeWithin(3, 5);
    });
  });

  test("starts a Job every minute and retains the last three", async () => {
    await withCronJob({}, 5000, async (cluster) => {
      await cluster.clock.advance(5 * minuteMs + 10_000);
      expect(jobNames(cluster)).toEqual([jobNameAt(3), jobNameAt(4), jobNameAt(5)]);
      const [job] = cluster.api.stored(jobKind);
      expect(job?.metadata).toMatchObject({
        labels: { team: "a" },
        annotations: { "batch.kubernetes.io/cronjob-scheduled-timestamp": "2026-01-01T00:03:00Z" },
        ownerReferences: [{ kind: "CronJob", name: "nightly", controller: true }],
      });
      expect(cluster.api.stored(cronJobKind)[0]?.status).toEqual({
        lastScheduleTime: "2026-01-01T00:05:00Z",
        lastSuccessfulTime: "2026-01-01T00:05:05Z",
      });
      expect(eventReasons(cluster)).toEqual(new Set(["SuccessfulCreate", "SawCompletedJob", "SuccessfulDelete"]));
    });
  });

  test("retains one failed Job", async () => {
    const check = async (cluster: TestCluster) => {
      await cluster.clock.advance(3 * minuteMs + 10_000);
      expect(jobNames(cluster)).toEqual([jobNameAt(3)]);
    };
    await withCronJob({}, 5000, check, "Failed");
  });

  const policies: [policy: string, jobs: number[], active: number][] = [
    ["Allow", [1, 2, 3], 3],
    ["Forbid", [1], 1],
    ["Replace", [3], 1],
  ];
  for (const [concurrencyPolicy, minutes, active] of policies)
    test(`with ${concurrencyPolicy} has ${minutes.length} active Jobs after three runs that never finish`, async () => {
      await withCronJob({ concurrencyPolicy }, undefined, async (cluster) => {
        await cluster.clock.advance(3 * minuteMs + 10_000);
        expect(jobNames(cluster)).toEqual(minutes.map(jobNameAt));
        expect(cluster.api.stored(cronJobKind)[0]?.status.active).toHaveLength(active);
      });
    });

  test("with Forbid starts a missed run after the previous one finishes", async () => {
    await withCronJob({ concurrencyPolicy: "Forbid" }, 70_000, async (cluster) => {
      await cluster.clock.advance(2 * minuteMs + 20_000);
      expect(jobNames(cluster)).toEqual([jobNameAt(1), jobNameAt(2)]);
    });
  });

  test("starts only one Job after missing many scheduled times, and reports TooManyMissedTimes", async () => {
    await simulate(1, async (sim) => {
      const cluster = testCluster(sim);
      await cluster.client.create(cronJobKind, cronJobOf());
      await cluster.clock.advance(500 * minuteMs + 1000);
      cluster.run(runCronJobController);
      await cluster.clock.advance(1000);
      expect(jobNames(cluster)).toEqual([jobNameAt(500)]);
      expect(eventReasons(cluster)).toEqual(new Set(["TooManyMissedTimes", "SuccessfulCreate"]));
    });
  });

  test("skips a missed run that is past startingDeadlineSeconds", async () => {
    await simulate(1, async (sim) => {
      const cluster = testCluster(sim);
      const spec = { schedule: "0 * * * *", startingDeadlineSeconds: 30 };
      await cluster.client.create(cronJobKind, cronJobOf(spec));
      await cluster.clock.advance(61 * minuteMs);
      cluster.run(runCronJobController);
      await cluster.clock.advance(30 * minuteMs);
      expect(jobNames(cluster)).toEqual([]);
      await cluster.clock.advance(30 * minuteMs);
      expect(jobNames(cluster)).toEqual([jobNameAt(120)]);
    });
  });

  test("still runs at the scheduled time in its time zone after the host's clock jumps", async () => {
    await withCronJob({ schedule: "0 2 * * *", timeZone: "Asia/Tokyo" }, 5000, async (cluster) => {
      cluster.clock.jumpWallClock(17 * 60 * minuteMs);
      await cluster.clock.advance(2 * minuteMs);
      const annotations = cluster.api.stored(jobKind).map(({ metadata }) => metadata.annotations);
      expect(annotations).toEqual([{ "batch.kubernetes.io/cronjob-scheduled-timestamp": "2026-01-02T02:00:00+09:00" }]);
    });
  });

  test("starts no Jobs if its schedule never fires or it is suspended", async () => {
    await withCronJob({ schedule: "0 0 31 2 *" }, 5000, async (cluster) => {
      await cluster.clock.advance(5 * minuteMs);
      expect(cluster.api.stored(eventKind).map(({ message }) => message)).toEqual([
        "invalid schedule: 0 0 31 2 * : time difference between two schedules is less than 1 second",
      ]);
    });
    await withCronJob({ suspend: true }, 5000, async (cluster) => {
      await cluster.clock.advance(5 * minuteMs);
      expect(jobNames(cluster)).toEqual([]);
    });
  });
});

test("every minute has exactly one run, despite lost requests, lost responses and leader changes", async () => {
  for (let seed = 1; seed <= 5; seed++) {
    await simulate(seed, async (sim) => {
      const cluster = testCluster(sim);
      const { api, clock } = cluster;
      simulateJobs(cluster, 20_000);
      cluster.informers.start(sim.signal);
      await cluster.client.create(cronJobKind, cronJobOf());
      const created = new Map<string, string>();
      api.afterCommit = () => {
        for (const { metadata } of api.stored(jobKind)) created.set(metadata.uid, metadata.name);
      };
      const startLeader = () => {
        const resign = startFlakyLeader(cluster, runCronJobController);
        clock.schedule(sim.random.between(1000, 50_000), () => {
          resign();
          if (!sim.signal.aborted) startLeader();
        });
      };
      startLeader();
      await clock.advance(15 * minuteMs + 30_000);
      const names = Array.from({ length: 15 }, (_, minute) => jobNameAt(minute + 1));
      expect({ seed, names: [...created.values()] }).toEqual({ seed, names });
    });
  }
}, 60_000);
