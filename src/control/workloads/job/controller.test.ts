import { describe, expect, test } from "bun:test";
import { type Job, jobKind } from "../../../kinds/batch/job.ts";
import type { JobSpec } from "../../../kinds/batch/job_spec.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { simulate } from "../../../sim/simulation.ts";
import {
  type FakeNodeOptions,
  runFakeNode,
  startFlakyLeader,
  type TestCluster,
  testCluster,
} from "../../cluster.test_support.ts";
import { isPodActive, type ObservedPod } from "../../pod_state.ts";
import { isFinished } from "./conditions.ts";
import { runJobController } from "./controller.ts";
import { runOrphanedJobPodCleanup } from "./orphans.ts";
import { runTtlAfterFinished } from "./ttl_after_finished.ts";

const jobKey = { namespace: "default", name: "work" };
const labels = { "batch.kubernetes.io/controller-uid": "u" };

/** Builds a Job with the API server's defaults. */
function jobOf(spec: Partial<JobSpec> = {}): Job {
  return {
    metadata: jobKey,
    spec: {
      parallelism: 1,
      completions: 1,
      backoffLimit: 6,
      completionMode: "NonIndexed",
      podReplacementPolicy: "TerminatingOrFailed",
      selector: { matchLabels: labels },
      template: {
        metadata: { labels },
        spec: { restartPolicy: "Never", containers: [{ name: "main", image: "busybox:1" }] },
      },
      ...spec,
    },
  };
}

const indexedJob = (completions: number, spec: Partial<JobSpec> = {}) =>
  jobOf({ completionMode: "Indexed", completions, parallelism: completions, ...spec });
const completionIndexOf = ({ metadata }: ObservedPod) =>
  Number(metadata.annotations?.["batch.kubernetes.io/job-completion-index"]);
const conditions = ({ status }: Observed<Job>) =>
  (status.conditions ?? []).map((each) => `${each.type} ${each.status} ${each.reason}`);

/**
 * Runs the Job on a fake node and calls `check`. `exit` decides when and how each pod exits; without it, pods run
 * forever. `until` advances the clock until the stored Job matches a predicate.
 */
async function withJob(
  job: Job,
  exit: FakeNodeOptions["exit"],
  check: (
    cluster: TestCluster,
    until: (description: string, predicate: (job: Observed<Job>) => boolean) => Promise<void>,
  ) => Promise<void>,
): Promise<void> {
  await simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    runFakeNode(cluster, { readyAfterMs: () => 500, ...(exit === undefined ? {} : { exit }) });
    cluster.run(runJobController, runOrphanedJobPodCleanup, runTtlAfterFinished);
    await cluster.client.create(jobKind, job);
    await check(cluster, (description, predicate) =>
      cluster.clock.runUntil(() => cluster.api.stored(jobKind).some(predicate), 7200_000, description),
    );
  });
}

const exitWith = (code: (pod: ObservedPod) => number) => (pod: ObservedPod) => ({ afterMs: 1000, code: code(pod) });

describe("a Job", () => {
  test("completes when its pod succeeds, and removes the pod's finalizer", async () => {
    await withJob(
      jobOf(),
      exitWith(() => 0),
      async ({ api, clock }, until) => {
        await until("complete", isFinished);
        const [job] = api.stored(jobKind);
        expect(job?.status).toMatchObject({ succeeded: 1, ready: 0, terminating: 0, uncountedTerminatedPods: {} });
        expect(job && conditions(job)).toEqual([
          "SuccessCriteriaMet True CompletionsReached",
          "Complete True CompletionsReached",
        ]);
        await clock.runUntil(
          () => api.stored(podKind).every(({ metadata }) => !metadata.finalizers),
          10_000,
          "finalizers removed",
        );
        expect(api.stored(podKind)).toHaveLength(1);
      },
    );
  });

  test("retries with exponential back-off, and fails when it exceeds backoffLimit", async () => {
    await withJob(
      jobOf({ backoffLimit: 3 }),
      exitWith(() => 1),
      async ({ api }, until) => {
        await until("failed", isFinished);
        const [job] = api.stored(jobKind);
        expect(job && conditions(job)).toEqual([
          "FailureTarget True BackoffLimitExceeded",
          "Failed True BackoffLimitExceeded",
        ]);
        expect(job?.status.failed).toBe(4);
        const creationTimesMs = api
          .stored(podKind)
          .map(({ metadata }) => Date.parse(metadata.creationTimestamp))
          .sort();
        const delays = creationTimesMs
          .slice(1)
          .map((start, at) => Math.round((start - (creationTimesMs[at] ?? 0)) / 1000));
        expect(delays.map((delay, at) => delay - 10 * 2 ** at < 4 && delay >= 10 * 2 ** at)).toEqual([
          true,
          true,
          true,
        ]);
      },
    );
  });

  test("creates one pod per index in Indexed mode, and passes each pod its index", async () => {
    await withJob(
      indexedJob(3, { parallelism: 2 }),
      exitWith(() => 0),
      async ({ api }, until) => {
        await until("complete", isFinished);
        expect(api.stored(jobKind)[0]?.status).toMatchObject({ completedIndexes: "0-2", succeeded: 3 });
        const pods = api.stored(podKind);
        expect(pods.map(completionIndexOf).sort()).toEqual([0, 1, 2]);
        const first = pods.find((pod) => completionIndexOf(pod) === 0);
        expect(first?.metadata.generateName).toBe("work-0-");
        expect(first?.spec.hostname).toBe("work-0");
        expect(first?.spec.containers[0]?.env?.[0]?.name).toBe("JOB_COMPLETION_INDEX");
      },
    );
  });

  test("reports its completed and failed indexes if backoffLimitPerIndex is set", async () => {
    await withJob(
      indexedJob(4, { backoffLimitPerIndex: 1, backoffLimit: 2 ** 31 - 1 }),
      exitWith((pod) => completionIndexOf(pod) % 2),
      async ({ api }, until) => {
        await until("failed", isFinished);
        const [job] = api.stored(jobKind);
        expect(job?.status).toMatchObject({ completedIndexes: "0,2", failedIndexes: "1,3", succeeded: 2, failed: 4 });
        expect(job && conditions(job)).toContain("Failed True FailedIndexes");
        const indexOnePods = api.stored(podKind).filter((pod) => completionIndexOf(pod) === 1);
        expect(
          indexOnePods
            .map(({ metadata }) => metadata.annotations?.["batch.kubernetes.io/job-index-failure-count"])
            .sort(),
        ).toEqual(["0", "1"]);
      },
    );
  });

  test("deletes its pods while suspended, without counting them as failures", async () => {
    await withJob(jobOf({ backoffLimit: 0 }), undefined, async ({ api, client }, until) => {
      await until("running", ({ status }) => status.ready === 1);
      const suspend = (value: boolean) =>
        client.patch(jobKind, jobKey, "application/merge-patch+json", { spec: { suspend: value } });
      await suspend(true);
      await until(
        "suspended",
        (job) => conditions(job).includes("Suspended True JobSuspended") && job.status.terminating === 0,
      );
      expect(api.stored(podKind)).toEqual([]);
      await suspend(false);
      await until("running again", ({ status }) => status.ready === 1);
      const [job] = api.stored(jobKind);
      expect(job && conditions(job)).toEqual(["Suspended False JobResumed"]);
      expect(job?.status.failed).toBeUndefined();
    });
  });

  test("deletes its remaining pods when maxFailedIndexes is exceeded, without marking their indexes as failed", async () => {
    const exit = (pod: ObservedPod) => (completionIndexOf(pod) === 0 ? { afterMs: 1000, code: 1 } : undefined);
    const limits = { backoffLimitPerIndex: 0, maxFailedIndexes: 0, backoffLimit: 2 ** 31 - 1 };
    await withJob(indexedJob(3, limits), exit, async ({ api }, until) => {
      await until("failed", isFinished);
      const [job] = api.stored(jobKind);
      expect(job && conditions(job)).toContain("Failed True MaxFailedIndexesExceeded");
      expect(job?.status).toMatchObject({ failedIndexes: "0", failed: 3 });
    });
  });

  test("deletes its remaining pods without counting them as failures when the success policy is met", async () => {
    const successPolicy = { rules: [{ succeededIndexes: "1" }] };
    const exit = (pod: ObservedPod) => (completionIndexOf(pod) === 1 ? { afterMs: 1000, code: 0 } : undefined);
    await withJob(indexedJob(3, { successPolicy, backoffLimit: 0 }), exit, async ({ api }, until) => {
      await until("complete", isFinished);
      const [job] = api.stored(jobKind);
      expect(job && conditions(job)).toEqual(["SuccessCriteriaMet True SuccessPolicy", "Complete True SuccessPolicy"]);
      expect(job?.status).toMatchObject({ completedIndexes: "1", succeeded: 1 });
      expect(job?.status.failed).toBeUndefined();
      expect(api.stored(podKind).map(completionIndexOf)).toEqual([1]);
    });
  });

  test("fails and deletes its pods when activeDeadlineSeconds is exceeded", async () => {
    await withJob(jobOf({ activeDeadlineSeconds: 60n as never }), undefined, async ({ api }, until) => {
      await until("failed", isFinished);
      const [job] = api.stored(jobKind);
      expect(job && conditions(job)).toContain("Failed True DeadlineExceeded");
      expect(api.stored(podKind).filter(isPodActive)).toEqual([]);
    });
  });

  test("is deleted after ttlSecondsAfterFinished", async () => {
    await withJob(
      jobOf({ ttlSecondsAfterFinished: 100 }),
      exitWith(() => 0),
      async ({ api, clock }, until) => {
        await until("complete", isFinished);
        const endMs = clock.now();
        await until("deleted", ({ metadata }) => metadata.deletionTimestamp !== undefined);
        expect(Math.round((clock.now() - endMs) / 1000)).toBeWithin(99, 102);
        expect(api.stored(jobKind)[0]?.metadata.finalizers).toEqual(["foregroundDeletion"]);
      },
    );
  });

  test("keeps its outcome if the leader changes while its pods are being deleted", async () => {
    for (let seed = 1; seed <= 10; seed++) {
      await simulate(seed, async (sim) => {
        const cluster = testCluster(sim);
        const { api, client, clock } = cluster;
        const exit = (pod: ObservedPod) => (completionIndexOf(pod) === 1 ? { afterMs: 1000, code: 0 } : undefined);
        runFakeNode(cluster, { readyAfterMs: () => 500, exit });
        cluster.informers.start(sim.signal);
        const successPolicy = { rules: [{ succeededIndexes: "1" }] };
        await client.create(jobKind, indexedJob(4, { successPolicy, backoffLimit: 0 }));
        for (let leaderChanges = 0; !api.stored(jobKind).some(isFinished); leaderChanges++) {
          const stopLeader = startFlakyLeader(cluster, runJobController, runOrphanedJobPodCleanup);
          await clock.advance(leaderChanges === 0 ? 1500 : sim.random.between(50, 700));
          stopLeader();
          expect(leaderChanges).toBeLessThan(1000);
        }
        const [job] = api.stored(jobKind);
        expect(job && [seed, ...conditions(job)].at(-1)).toBe("Complete True SuccessPolicy");
      });
    }
  });

  test("is ignored if managedBy names another controller", async () => {
    await withJob(
      jobOf({ managedBy: "example.com/queue" }),
      exitWith(() => 0),
      async ({ api, clock }) => {
        await clock.advance(60_000);
        expect(api.stored(podKind)).toEqual([]);
        expect(api.stored(jobKind)[0]?.status).toEqual({});
      },
    );
  });
});

test("every pod is counted exactly once despite failed requests, dropped watches and leader changes", async () => {
  for (let seed = 1; seed <= 20; seed++) {
    await simulate(seed, async (sim) => {
      const { clock, random } = sim;
      const cluster = testCluster(sim);
      const { client, api, informers } = cluster;
      runFakeNode(cluster, {
        readyAfterMs: () => random.between(10, 2000),
        exit: () => ({ afterMs: random.between(10, 5000), code: random.chance(0.3) ? 1 : 0 }),
      });
      informers.start(sim.signal);
      const terminated = new Map<string, ObservedPod>();
      api.afterCommit = () => {
        for (const pod of api.stored(podKind))
          if (pod.status.phase === "Succeeded" || pod.status.phase === "Failed") terminated.set(pod.metadata.uid, pod);
      };
      const isIndexed = seed % 2 === 0;
      const spec = { completions: 12, parallelism: 5, backoffLimit: 1000 };
      await client.create(jobKind, isIndexed ? indexedJob(12, spec) : jobOf(spec));

      const startLeader = () => startFlakyLeader(cluster, runJobController, runOrphanedJobPodCleanup);
      let stopLeader = startLeader();
      const injectRandomFaults = () => {
        if (random.chance(0.5)) api.dropWatches();
        if (random.chance(0.2)) api.compact();
        if (random.chance(0.3)) {
          stopLeader();
          stopLeader = startLeader();
        }
        clock.schedule(random.between(100, 4000), injectRandomFaults);
      };
      injectRandomFaults();
      await clock.runUntil(() => api.stored(jobKind).some(isFinished), 24 * 3600_000, "the end of the Job");
      const [job] = api.stored(jobKind);
      const succeeded = [...terminated.values()].filter(({ status }) => status.phase === "Succeeded");
      const indexes = isIndexed ? succeeded.map(completionIndexOf).sort((a, b) => a - b) : succeeded.map((_, at) => at);
      expect({ seed, indexes, counted: job?.status.succeeded, failed: job?.status.failed ?? 0 }).toEqual({
        seed,
        indexes: Array.from({ length: 12 }, (_, at) => at),
        counted: 12,
        failed: terminated.size - succeeded.length,
      });
    });
  }
}, 120_000);

test("a Job releases a pod whose labels are removed, and adopts it again when they are restored", async () => {
  await withJob(jobOf(), undefined, async ({ api, client, clock }, until) => {
    await until("running", ({ status }) => status.ready === 1);
    const [pod] = api.stored(podKind);
    if (pod === undefined) throw new Error("there is no pod");
    await client.patch(podKind, pod.metadata, "application/merge-patch+json", { metadata: { labels: null } });
    const currentMetadata = () =>
      api.stored(podKind).find(({ metadata }) => metadata.uid === pod.metadata.uid)?.metadata;
    await clock.runUntil(
      () => currentMetadata()?.ownerReferences === undefined && !currentMetadata()?.finalizers,
      10_000,
      "released",
    );
    await clock.runUntil(() => api.stored(podKind).length === 2, 10_000, "replaced");
    const copy = mutableCopy(pod);
    await client.patch(podKind, pod.metadata, "application/merge-patch+json", {
      metadata: { labels: copy.metadata.labels },
    });
    await clock.runUntil(
      () => currentMetadata()?.finalizers?.length === 1 || currentMetadata() === undefined,
      10_000,
      "adopted",
    );
  });
});
