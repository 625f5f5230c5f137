import { expect, test } from "bun:test";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { eventKind } from "../../../kinds/core/event.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { SeededRandom } from "../../../sim/random.ts";
import { type Simulation, simulate } from "../../../sim/simulation.ts";
import { deploymentOf, runFakeNode, testCluster } from "../../cluster.test_support.ts";
import { isPodActive, isPodReady } from "../../pod_state.ts";
import { runReplicaSetController } from "../replica_set/controller.ts";
import { runDeploymentController } from "./controller.ts";
import { rollingUpdateLimits } from "./rollout.ts";
import { templateHash } from "./template_hash.ts";

const web = { namespace: "default", name: "web" };

function startCluster(sim: Simulation, readyAfterMs: () => number | undefined = () => 1000) {
  const base = testCluster(sim);
  runFakeNode(base, { readyAfterMs });
  base.run(runDeploymentController, runReplicaSetController);
  const { client, informers, clock } = base;
  const deployments = informers.of(deploymentKind);
  const status = () => deployments.get("default", "web")?.status;
  const condition = (type: string) => status()?.conditions?.find((each) => each.type === type);
  return {
    ...base,
    pods: informers.of(podKind),
    replicaSets: informers.of(replicaSetKind),
    deployments,
    status,
    condition,
    async updateSpec(edit: (spec: NonNullable<ReturnType<typeof deploymentOf>["spec"]>) => void) {
      const copy = mutableCopy(await client.get(deploymentKind, web));
      edit(copy.spec);
      await client.update(deploymentKind, copy);
    },
    /** Waits for the same condition as `kubectl rollout status`. */
    async waitForRollout(limitMs = 120_000) {
      const { metadata, spec } = await client.get(deploymentKind, web);
      await clock.runUntil(
        () => {
          const current = status();
          return (
            (current?.observedGeneration ?? 0) >= (metadata.generation ?? 0) &&
            current?.updatedReplicas === spec.replicas &&
            current?.replicas === spec.replicas &&
            current?.availableReplicas === spec.replicas
          );
        },
        limitMs,
        "the rollout",
      );
    },
  };
}

test("a new deployment becomes available, with the same metadata, conditions and events as in Kubernetes", () =>
  simulate(1, async (sim) => {
    const { client, clock, waitForRollout, pods, replicaSets, deployments, condition } = startCluster(sim);
    await client.create(deploymentKind, deploymentOf("web"));
    await waitForRollout();
    await clock.advance(2000);
    const [replicaSet] = replicaSets.list();
    const hash = replicaSet?.metadata.labels?.["pod-template-hash"];
    expect(replicaSet?.metadata.name).toBe(`web-${hash}`);
    expect(hash).toMatch(/^[bcdfghjklmnpqrstvwxz2456789]{1,10}$/);
    expect(replicaSet?.metadata.annotations).toEqual({
      "deployment.kubernetes.io/desired-replicas": "3",
      "deployment.kubernetes.io/max-replicas": "4",
      "deployment.kubernetes.io/revision": "1",
    });
    expect(pods.list().map(({ metadata }) => metadata.labels)).toEqual(
      Array.from({ length: 3 }, () => ({ app: "web", "pod-template-hash": hash ?? "" })),
    );
    expect(deployments.list()[0]?.metadata.annotations).toEqual({ "deployment.kubernetes.io/revision": "1" });
    expect(deployments.list()[0]?.status).toMatchObject({
      replicas: 3,
      readyReplicas: 3,
      observedGeneration: 1,
    });
    expect(condition("Available")).toMatchObject({ status: "True", reason: "MinimumReplicasAvailable" });
    expect(condition("Progressing")).toMatchObject({
      status: "True",
      reason: "NewReplicaSetAvailable",
      message: `ReplicaSet "web-${hash}" has successfully progressed.`,
    });
    const { items } = await client.list(eventKind);
    const messages = items.map(({ reason, message }) => `${reason}: ${message}`);
    expect(messages).toContain(`ScalingReplicaSet: Scaled up replica set web-${hash} from 0 to 3`);
    expect(messages.filter((text) => text.startsWith("SuccessfulCreate: Created pod: web-"))).toHaveLength(3);
  }));

test("nothing is written after a rollout has completed", () =>
  simulate(2, async (sim) => {
    const { client, clock, waitForRollout, api } = startCluster(sim);
    await client.create(deploymentKind, deploymentOf("web"));
    await waitForRollout();
    await clock.advance(2000);
    api.calls.length = 0;
    await clock.advance(3_600_000);
    expect(api.calls).toEqual([]);
  }));

test("revisions are numbered and trimmed correctly across rollouts and a rollback", () =>
  simulate(3, async (sim) => {
    const { client, clock, waitForRollout, updateSpec, replicaSets, deployments } = startCluster(sim);
    await client.create(deploymentKind, deploymentOf("web", { revisionHistoryLimit: 2 }));
    await waitForRollout();
    const setImageTag = (tag: number) =>
      updateSpec((spec) => {
        for (const container of spec.template.spec?.containers ?? []) container.image = `nginx:${tag}`;
      });
    for (const tag of [2, 3, 4, 5]) {
      await setImageTag(tag);
      await waitForRollout();
    }
    await clock.advance(5000);
    const revisions = () =>
      replicaSets
        .list()
        .map((each) => `${each.metadata.annotations?.["deployment.kubernetes.io/revision"]}:${each.spec.replicas}`)
        .sort();
    expect(revisions()).toEqual(["3:0", "4:0", "5:3"]);
    await setImageTag(4);
    await waitForRollout();
    await clock.advance(5000);
    expect(revisions()).toEqual(["3:0", "5:0", "6:3"]);
    expect(deployments.list()[0]?.metadata.annotations?.["deployment.kubernetes.io/revision"]).toBe("6");
    const rolledBack = replicaSets.list().find((each) => each.spec.replicas === 3);
    expect(rolledBack?.metadata.annotations?.["deployment.kubernetes.io/revision-history"]).toBe("4");
  }));

test("numbering continues from an adopted ReplicaSet's revision, even beyond the safe integer range", () =>
  simulate(4, async (sim) => {
    const { client, deployments, waitForRollout } = startCluster(sim);
    const { metadata, spec } = deploymentOf("web", { replicas: 1 });
    const template = { ...spec?.template, metadata: { labels: { ...spec?.template.metadata?.labels, was: "here" } } };
    await client.create(replicaSetKind, {
      metadata: {
        ...metadata,
        name: "older",
        labels: template.metadata.labels,
        annotations: { "deployment.kubernetes.io/revision": "3546343826724305832" },
      },
      spec: { replicas: 1, selector: { matchLabels: template.metadata.labels }, template },
    });
    await client.create(deploymentKind, deploymentOf("web", { replicas: 1 }));
    await waitForRollout();
    const { annotations } = deployments.list()[0]?.metadata ?? {};
    expect(annotations?.["deployment.kubernetes.io/revision"]).toBe("3546343826724305833");
  }));

test("a rolling update stays within maxUnavailable and maxSurge, however long pods take to start", async () => {
  const random = new SeededRandom(99);
  for (let run = 0; run < 25; run++) {
    const replicas = random.between(1, 8);
    const maxSurge = random.pick([0, 1, 2, "25%", "50%", "100%"]);
    const maxUnavailable = random.pick([0, 1, 2, "25%", "50%"]);
    const minReadySeconds = random.pick([0, 0, 3]);
    await simulate(run, async (sim) => {
      const delays = sim.random.fork();
      const { client, clock, waitForRollout, updateSpec, pods } = startCluster(sim, () => delays.between(10, 5000));
      const strategy = { type: "RollingUpdate", rollingUpdate: { maxSurge, maxUnavailable } };
      await client.create(deploymentKind, deploymentOf("web", { replicas, strategy, minReadySeconds }));
      await waitForRollout();
      const bounds = rollingUpdateLimits(await client.get(deploymentKind, web));
      let minReady = replicas;
      let maxPods = replicas;
      const sample = () => {
        const active = pods.list().filter(isPodActive);
        minReady = Math.min(minReady, active.filter(isPodReady).length);
        maxPods = Math.max(maxPods, active.length);
      };
      pods.on({ add: sample, update: sample, delete: sample });
      await updateSpec((spec) => {
        for (const container of spec.template.spec?.containers ?? []) container.image = "nginx:2";
      });
      await waitForRollout();
      expect({ run, enough: minReady >= replicas - bounds.maxUnavailable, fewest: minReady }).toMatchObject({
        enough: true,
      });
      expect({ run, fits: maxPods <= replicas + bounds.maxSurge, most: maxPods }).toMatchObject({ fits: true });
      expect(pods.list().filter(isPodActive)).toHaveLength(replicas);
      await clock.advance(1000);
    });
  }
}, 120_000);

test("Recreate removes all old pods before it creates a new one", () =>
  simulate(4, async (sim) => {
    const { client, waitForRollout, updateSpec, pods } = startCluster(sim);
    await client.create(deploymentKind, deploymentOf("web", { strategy: { type: "Recreate" } }));
    await waitForRollout();
    const podsCreatedTooEarly: string[] = [];
    pods.on({
      add: (pod) => {
        const images = new Set(pods.list().map(({ spec }) => spec.containers[0]?.image));
        if (images.size > 1) podsCreatedTooEarly.push(pod.metadata.name);
      },
    });
    await updateSpec((spec) => {
      for (const container of spec.template.spec?.containers ?? []) container.image = "nginx:2";
    });
    await waitForRollout();
    expect(podsCreatedTooEarly).toEqual([]);
    expect(pods.list().map(({ spec }) => spec.containers[0]?.image)).toEqual(["nginx:2", "nginx:2", "nginx:2"]);
  }));

test("a paused deployment scales, but does not roll out until it is resumed", () =>
  simulate(5, async (sim) => {
    const { client, clock, waitForRollout, updateSpec, pods, condition } = startCluster(sim);
    await client.create(deploymentKind, deploymentOf("web"));
    await waitForRollout();
    await updateSpec((spec) => {
      spec.paused = true;
      spec.replicas = 5;
      for (const container of spec.template.spec?.containers ?? []) container.image = "nginx:2";
    });
    await clock.advance(20_000);
    expect(pods.list().map(({ spec }) => spec.containers[0]?.image)).toEqual(
      Array.from({ length: 5 }, () => "nginx:1"),
    );
    expect(condition("Progressing")).toMatchObject({ status: "Unknown", reason: "DeploymentPaused" });
    await updateSpec((spec) => {
      spec.paused = false;
    });
    await waitForRollout();
    expect(
      pods
        .list()
        .filter(isPodActive)
        .map(({ spec }) => spec.containers[0]?.image),
    ).toEqual(Array.from({ length: 5 }, () => "nginx:2"));
    await clock.advance(5000);
    expect(condition("Progressing")).toMatchObject({ status: "True", reason: "NewReplicaSetAvailable" });
  }));

test("a stalled rollout fails after its progress deadline, and can recover", () =>
  simulate(6, async (sim) => {
    let newPodsBecomeReady = true;
    const { client, clock, waitForRollout, updateSpec, pods, condition } = startCluster(sim, () =>
      newPodsBecomeReady ? 1000 : undefined,
    );
    await client.create(deploymentKind, deploymentOf("web", { progressDeadlineSeconds: 60 }));
    await waitForRollout();
    newPodsBecomeReady = false;
    await updateSpec((spec) => {
      for (const container of spec.template.spec?.containers ?? []) container.image = "nginx:2";
    });
    await clock.runUntil(() => condition("Progressing")?.status === "False", 90_000, "the deadline");
    expect(condition("Progressing")).toMatchObject({ reason: "ProgressDeadlineExceeded" });
    expect(condition("Progressing")?.message).toMatch(/^ReplicaSet "web-.*" has timed out progressing\.$/);
    expect(pods.list().filter(isPodReady).length).toBeGreaterThanOrEqual(3);
    newPodsBecomeReady = true;
    await updateSpec((spec) => {
      for (const container of spec.template.spec?.containers ?? []) container.image = "nginx:3";
    });
    await waitForRollout();
    await clock.advance(5000);
    expect(condition("Progressing")).toMatchObject({ status: "True", reason: "NewReplicaSetAvailable" });
  }));

test("scaling during a rollout is proportional, and ends at the desired replica count", () =>
  simulate(7, async (sim) => {
    let newPodsBecomeReady = true;
    const { client, clock, waitForRollout, updateSpec, replicaSets } = startCluster(sim, () =>
      newPodsBecomeReady ? 1000 : undefined,
    );
    const strategy = { type: "RollingUpdate", rollingUpdate: { maxSurge: 3, maxUnavailable: 2 } };
    await client.create(deploymentKind, deploymentOf("web", { replicas: 10, strategy }));
    await waitForRollout();
    newPodsBecomeReady = false;
    await updateSpec((spec) => {
      for (const container of spec.template.spec?.containers ?? []) container.image = "nginx:2";
    });
    await clock.advance(10_000);
    const sizes = () =>
      replicaSets
        .list()
        .map(({ spec }) => spec.replicas ?? 0)
        .sort((a, b) => a - b);
    expect(sizes()).toEqual([5, 8]);
    await updateSpec((spec) => {
      spec.replicas = 15;
    });
    await clock.advance(2000);
    // This is the example from Kubernetes' documentation: of the 5 added replicas, 3 go to the larger ReplicaSet and 2
    // to the smaller.
    expect(sizes()).toEqual([7, 11]);
    newPodsBecomeReady = true;
    await updateSpec((spec) => {
      for (const container of spec.template.spec?.containers ?? []) container.image = "nginx:3";
    });
    await waitForRollout();
    expect(sizes()).toEqual([0, 0, 15]);
  }));

test("a ReplicaSet releases a relabelled pod, and adopts the pod again when its labels are restored", () =>
  simulate(8, async (sim) => {
    const { client, clock, waitForRollout, pods, replicaSets } = startCluster(sim);
    await client.create(deploymentKind, deploymentOf("web"));
    await waitForRollout();
    const [first] = pods.list();
    if (first === undefined) throw new Error("no pod");
    await client.patch(podKind, first.metadata, "application/merge-patch+json", {
      metadata: { labels: { app: "away" } },
    });
    await clock.advance(3000);
    expect(pods.get("default", first.metadata.name)?.metadata.ownerReferences ?? []).toEqual([]);
    expect(pods.list().filter(({ metadata }) => metadata.ownerReferences !== undefined)).toHaveLength(3);
    await client.patch(podKind, first.metadata, "application/merge-patch+json", {
      metadata: { labels: { app: "web" } },
    });
    await clock.advance(5000);
    expect(pods.list()).toHaveLength(3);
    expect(new Set(pods.list().map(({ metadata }) => metadata.ownerReferences?.[0]?.uid))).toEqual(
      new Set([replicaSets.list()[0]?.metadata.uid]),
    );
  }));

test("failing pod creations back off and set ReplicaFailure until they succeed", () =>
  simulate(13, async (sim) => {
    const { client, clock, waitForRollout, api, condition, replicaSets } = startCluster(sim);
    let attempts = 0;
    api.intercept = ({ verb, resource }) => {
      if (verb !== "create" || resource.plural !== "pods") return;
      attempts++;
      throw new StatusError(403, "Forbidden", "exceeded quota: tiny");
    };
    await client.create(deploymentKind, deploymentOf("web", { replicas: 50 }));
    await clock.advance(60_000);
    expect(attempts).toBeLessThan(20);
    const failure = { type: "ReplicaFailure", status: "True", reason: "FailedCreate", message: "exceeded quota: tiny" };
    expect(replicaSets.list()[0]?.status.conditions).toMatchObject([failure]);
    expect(condition("ReplicaFailure")).toMatchObject(failure);
    api.intercept = undefined;
    await waitForRollout();
    await clock.advance(5000);
    expect(condition("ReplicaFailure")).toBeUndefined();
  }));

test("a name collision with another ReplicaSet is resolved by choosing a different name", () =>
  simulate(14, async (sim) => {
    const { client, waitForRollout, replicaSets, status } = startCluster(sim);
    const deployment = deploymentOf("web");
    const template = deployment.spec?.template ?? {};
    const name = `web-${templateHash(template, undefined)}`;
    const labels = { app: "other" };
    await client.create(replicaSetKind, {
      metadata: { namespace: "default", name },
      spec: { replicas: 0, selector: { matchLabels: labels }, template: { metadata: { labels } } },
    });
    await client.create(deploymentKind, deployment);
    await waitForRollout();
    expect(status()?.collisionCount).toBe(1);
    expect(
      replicaSets
        .list()
        .map(({ metadata }) => metadata.name)
        .sort(),
    ).toEqual([name, `web-${templateHash(template, 1)}`].sort());
  }));

test("the same seed gives the same trace of calls", async () => {
  const run = (seed: number) =>
    simulate(seed, async (sim) => {
      const { client, waitForRollout, api } = startCluster(sim, () => sim.random.between(1, 3000));
      await client.create(deploymentKind, deploymentOf("web"));
      await waitForRollout();
      for (const call of api.calls) sim.trace.note(call);
    });
  expect((await run(11)).hash).toBe((await run(11)).hash);
  expect((await run(11)).hash).not.toBe((await run(12)).hash);
});
