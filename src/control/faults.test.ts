import { expect, test } from "bun:test";
import { deploymentKind } from "../kinds/apps/deployment.ts";
import { podKind } from "../kinds/core/pod.ts";
import { serviceKind } from "../kinds/core/service.ts";
import { endpointSliceKind } from "../kinds/discovery/endpoint_slice.ts";
import { mutableCopy } from "../kinds/kind.ts";
import { simulate } from "../sim/simulation.ts";
import { deploymentOf, injectFaults, runFakeNode, testCluster } from "./cluster.test_support.ts";
import { isPodActive, isPodReady } from "./pod_state.ts";
import { runEndpointSliceController } from "./services/endpoint_slice.ts";
import { runDeploymentController } from "./workloads/deployment/controller.ts";
import { rollingUpdateLimits } from "./workloads/deployment/rollout.ts";
import { runReplicaSetController } from "./workloads/replica_set/controller.ts";

const web = { namespace: "default", name: "web" };

test("rollouts stay within their bounds and converge under API faults", async () => {
  for (let seed = 1; seed <= 12; seed++) {
    await simulate(seed, async (sim) => {
      const { clock } = sim;
      const cluster = testCluster(sim);
      const { client, api, informers } = cluster;
      const pods = informers.of(podKind);
      const slices = informers.of(endpointSliceKind);
      const deployments = informers.of(deploymentKind);
      runFakeNode(cluster, { readyAfterMs: () => 500 });
      cluster.run(runDeploymentController, runReplicaSetController, runEndpointSliceController);
      await client.create(serviceKind, { metadata: web, spec: { selector: { app: "web" }, ports: [{ port: 80 }] } });
      const created = await client.create(deploymentKind, deploymentOf("web", { replicas: 6 }));
      const { maxSurge, maxUnavailable } = rollingUpdateLimits(created);

      // The predicate exempts deletes from the faults. As in Kubernetes, a rollout counts desired replicas rather than
      // existing pods, so a failed delete could leave more pods than maxSurge allows.
      const startFaults = () => injectFaults(cluster, ({ verb }) => verb === "delete");
      let stopFaults = startFaults();

      const isSettled = (image: string) => {
        const status = deployments.get("default", "web")?.status;
        const active = pods.list().filter(isPodActive);
        const addresses = active.map(({ status: { podIP } }) => podIP).sort();
        const endpointAddresses = slices
          .list()
          .flatMap(({ endpoints }) => endpoints.flatMap((each) => (each.conditions?.ready ? each.addresses : [])));
        return (
          status?.updatedReplicas === 6 &&
          status.availableReplicas === 6 &&
          active.length === 6 &&
          active.every((pod) => isPodReady(pod) && pod.spec.containers[0]?.image === image) &&
          JSON.stringify(endpointAddresses.sort()) === JSON.stringify(addresses)
        );
      };
      await clock.runUntil(() => isSettled("nginx:1"), 600_000, "the first rollout");
      const violations: string[] = [];
      api.afterCommit = () => {
        const active = api.stored(podKind).filter(isPodActive);
        if (active.length > 6 + maxSurge) violations.push(`${active.length} pods`);
        if (active.filter(isPodReady).length < 6 - maxUnavailable)
          violations.push(`${active.filter(isPodReady).length} ready`);
      };
      for (const image of ["nginx:2", "nginx:3"]) {
        stopFaults();
        const copy = mutableCopy(await client.get(deploymentKind, web));
        copy.spec.template.spec = { containers: [{ name: "main", image }] };
        await client.update(deploymentKind, copy);
        stopFaults = startFaults();
        await clock.runUntil(() => isSettled(image), 900_000, `the rollout of ${image}`);
      }
      expect({ seed, violations }).toEqual({ seed, violations: [] });
    });
  }
}, 120_000);
