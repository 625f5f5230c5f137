import { expect, test } from "bun:test";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import type { DeployContext } from "../context.ts";
import { workloadOutcome } from "./outcome.ts";

const pod = (nodeName: string, isNodeUnreachable: boolean, owner = "current-replica-set") => ({
  metadata: { name: nodeName, ownerReferences: [{ uid: owner }] },
  spec: { nodeName, containers: [] },
  status: {
    conditions: [
      { type: "ContainersReady", status: "True" },
      { type: "Ready", status: isNodeUnreachable ? "False" : "True" },
    ],
    containerStatuses: [{ state: { running: {} } }],
  },
});
const unreachableNodeOutcome = { problem: "its node n1 is not responding", mayBeTransient: true };

test.each([
  ["a running pod", [pod("n1", false)], "ok"],
  ["a pod on an unreachable node", [pod("n1", true)], unreachableNodeOutcome],
  ["one of two replicas on an unreachable node", [pod("n1", true), pod("n2", false)], "ok"],
  ["an old pod that is stopping", [pod("n1", false, "old")], "pending"],
  ["an old pod on an unreachable node", [pod("n1", true, "old")], unreachableNodeOutcome],
] as const)("workloadOutcome reports whether a workload has started, given %s", async (_, pods, expected) => {
  const metadata = { uid: "db", generation: 1, labels: { [composeProjectLabel]: "shop" } };
  const object = { metadata, spec: {}, status: { observedGeneration: 1 } };
  const replicaSet = {
    metadata: { uid: "current-replica-set", ownerReferences: [{ uid: "db" }] },
    status: { replicas: 1 },
  };
  const context: DeployContext = {
    api: {
      server: "",
      stream: () => Promise.reject(new Error("no streams")),
      json: async ({ path }) =>
        path.endsWith("/db") ? object : { metadata: {}, items: path.endsWith("/pods") ? pods : [replicaSet] },
    },
    clock: new VirtualClock(),
    report: () => undefined,
  };
  const workload = { kind: deploymentKind, namespace: "shop", name: "db", object };
  expect(await workloadOutcome(context, workload)).toEqual(expected);
});
