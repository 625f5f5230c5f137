import { expect, setDefaultTimeout, test } from "bun:test";
import * as fc from "fast-check";
import { createApiCore } from "../../api/registry/api_core.ts";
import { Client } from "../../client/client.ts";
import { allKinds } from "../../kinds/all.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { computeQuotaStatus } from "../../kinds/core/quota/usage.ts";
import { resourceQuotaKind } from "../../kinds/core/resource_quota.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { milliValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import { isConflict, isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import { componentIdentity, inProcessTransport } from "../../server/api/in_process_transport.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { simulate } from "../simulation.ts";
import { startControlPlane } from "./control_plane.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

const namespace = "default";
const podResource = { group: "", plural: "pods" };
const quota = (hard: Record<string, string>) => ({ metadata: { namespace, name: "q" }, spec: { hard } });
const pod = (name: string, cpu = "100m") => ({
  metadata: { namespace, name },
  spec: { containers: [{ name: "a", image: "a", resources: { requests: { cpu } } }] },
});

test("a quota blocks a Deployment's pods until usage falls", async () => {
  await simulate(1, async (sim) => {
    const { client, informers, clock, complete, addNode } = await startControlPlane(sim);
    await addNode("node-1");
    await complete(client.create(podKind, pod("before")));
    await complete(client.create(resourceQuotaKind, quota({ pods: "3", "requests.cpu": "1" })));
    const quotas = informers.of(resourceQuotaKind);
    const used = () => quotas.get(namespace, "q")?.status.used;
    await clock.runUntil(() => used()?.pods === "1", 5000, "the first count");
    expect(quotas.get(namespace, "q")?.status).toEqual({
      hard: { pods: "3", "requests.cpu": "1" },
      used: { pods: "1", "requests.cpu": "100m" },
    });
    const template = { metadata: { labels: { app: "web" } }, spec: pod("x").spec };
    await complete(
      client.create(deploymentKind, {
        metadata: { namespace, name: "web" },
        spec: { replicas: 3, selector: { matchLabels: { app: "web" } }, template },
      }),
    );
    const deployments = informers.of(deploymentKind);
    const available = () => deployments.get(namespace, "web")?.status.availableReplicas;
    await clock.runUntil(() => available() === 2, 60_000, "two of three pods");
    expect(used()).toEqual({ pods: "3", "requests.cpu": "300m" });
    await complete(client.delete(podKind, { namespace, name: "before" }));
    await clock.runUntil(() => available() === 3, 600_000, "the third pod");
  });
});

test("a pod on a lost node stops counting against the quota after its grace period", async () => {
  await simulate(2, async (sim) => {
    const { client, informers, clock, complete } = await startControlPlane(sim);
    await complete(client.create(resourceQuotaKind, quota({ pods: "1", "count/pods": "9" })));
    const quotas = informers.of(resourceQuotaKind);
    const used = () => quotas.get(namespace, "q")?.status.used;
    await clock.runUntil(() => used()?.pods === "0", 5000, "the first count");
    await complete(client.create(podKind, { ...pod("lost"), spec: { ...pod("lost").spec, nodeName: "gone" } }));
    await complete(client.delete(podKind, { namespace, name: "lost" }, { gracePeriodSeconds: 30 }));
    await clock.advance(20_000);
    expect(used()).toEqual({ pods: "1", "count/pods": "1" });
    await clock.runUntil(() => used()?.pods === "0", 200_000, "the overdue pod to stop counting");
    await complete(client.create(podKind, pod("next")));
    const { metadata } = await complete(client.get(podKind, { namespace, name: "lost" })).catch(() => ({
      metadata: undefined,
    }));
    if (metadata) await complete(client.delete(podKind, { namespace, name: "lost" }, { gracePeriodSeconds: 0 }));
    await clock.advance(5000);
    expect(used()).toEqual({ pods: "1", "count/pods": "1" });
  });
});

/** One action of a client. Each client uses a separate API server. */
const step = fc.record({
  action: fc.constantFrom("create", "create", "create", "delete", "fail", "recount"),
  name: fc.constantFrom("a", "b", "c", "d", "e", "f"),
  cpu: fc.constantFrom("100m", "300m", "1"),
});

test("concurrent writes through several servers never exceed a quota", async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(fc.array(step, { maxLength: 12 }), { minLength: 2, maxLength: 4 }),
      async (stepsByClient) => {
        await simulate(3, async (sim) => {
          const { store, clock, complete, client: adminClient } = await startControlPlane(sim);
          const { random, log } = sim;
          const hard = { pods: "4", "requests.cpu": "1500m" };
          await complete(adminClient.create(resourceQuotaKind, quota(hard)));
          const computeUsageAndAssertWithinQuota = async () => {
            const { items } = await adminClient.list(podKind, { namespace });
            const actualUsage = computeQuotaStatus(
              { hard },
              items.map((each) => [podResource, each] as const),
              clock.now(),
            );
            expect(Number(actualUsage.used?.pods)).toBeLessThanOrEqual(4);
            expect(milliValue(parseQuantity(actualUsage.used?.["requests.cpu"] ?? ""))).toBeLessThanOrEqual(1500);
            return actualUsage;
          };
          await clock.advance(5000);
          const run = async (steps: (typeof stepsByClient)[number]) => {
            const core = createApiCore({
              store,
              kinds: new KindRegistry(allKinds),
              clock,
              random,
              log,
              serviceCidr: "10.43.0.0/16",
              nodePortRange: { first: 30_000, last: 32_767 },
            });
            const client = new Client(inProcessTransport(core, componentIdentity("test", "system:masters"), "test"));
            for (const { action, name, cpu } of steps)
              try {
                if (action === "create") await client.create(podKind, pod(name, cpu));
                else if (action === "delete") await client.delete(podKind, { namespace, name });
                else if (action === "fail") {
                  const podToFail = mutableCopy(await client.get(podKind, { namespace, name }));
                  await client.updateStatus(podKind, {
                    ...podToFail,
                    status: { ...podToFail.status, phase: "Failed" },
                  });
                } else {
                  // Recount the usage as the quota controller does, racing with the other clients.
                  const storedQuota = mutableCopy(await client.get(resourceQuotaKind, { namespace, name: "q" }));
                  await client.updateStatus(resourceQuotaKind, {
                    ...storedQuota,
                    status: await computeUsageAndAssertWithinQuota(),
                  });
                }
              } catch (error) {
                const isForbidden = error instanceof StatusError && error.code === 403;
                if (!isForbidden && !isConflict(error) && !isNotFound(error) && !String(error).includes("exists"))
                  throw error;
              }
          };
          await complete(Promise.all(stepsByClient.map(run)));
          const actualUsage = await complete(computeUsageAndAssertWithinQuota());
          const { status } = await complete(adminClient.get(resourceQuotaKind, { namespace, name: "q" }));
          expect(status).toEqual(actualUsage);
        });
      },
    ),
    { numRuns: 25 },
  );
});
