import { expect, test } from "bun:test";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import type { DeployContext } from "../context.ts";
import { workloadOutcome } from "./outcome.ts";

const pod = (nodeName: string, isLost: boolean, owner = "set") => ({
  metadata: { name: nodeName, ownerReferences: [{ uid: owner }] },
  spec: { nodeName, containers: [] },
  status: {
    conditions: [
      { type: "ContainersReady", status: "True" },
      { type: "Ready", status: isLost ? "False" : "True" },
    ],
    containerStatuses: [{ state: { running: {} } }],
  },
});
const lostNodeOutcome = { problem: "its node n1 is not responding", mayPass: true };

test.each([
  ["a running pod", [pod("n1", false)], "ok"],
  ["a pod on a lost node", [pod("n1", true)], lostNodeOutcome],
  ["one of two replicas on a lost node", [pod("n1", true), pod("n2", false)], "ok"],
  ["a predecessor that is stopping", [pod("n1", false, "old")], "pending"],
  ["a predecessor on a lost node", [pod("n1", true, "old")], lostNodeOutcome],
] as const)("reports the start result of a workload with %s", async (_, pods, expected) => {
  const metadata = { uid: "db", generation: 1, labels: { [composeProjectLabel]: "shop" } };
  const object = { metadata, spec: {}, status: { observedGeneration: 1 } };
  const replicaSet = { metadata: { uid: "set", ownerReferences: [{ uid: "db" }] }, status: { replicas: 1 } };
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
