import { expect, test } from "bun:test";
import { changeRequestOf, commandsOf, consoleActionsOf, parseLabelAction } from "./actions.ts";

const deployments = { groupVersion: "apps/v1", plural: "deployments" };
const nodes = { groupVersion: "v1", plural: "nodes" };

test("an action yields one command per namespace, quoted for the shell", () => {
  const targets = [
    { name: "a", namespace: "shop" },
    { name: "b", namespace: "bank" },
    { name: "c", namespace: "shop" },
  ];
  expect(commandsOf({ verb: "scale", replicas: 0 }, deployments, targets)).toEqual([
    "wherry scale deployments.apps a c --replicas=0 -n shop",
    "wherry scale deployments.apps b --replicas=0 -n bank",
  ]);
  expect(commandsOf({ verb: "cordon" }, nodes, [{ name: "n1" }, { name: "n2" }])).toEqual(["wherry cordon n1 n2"]);
  expect(commandsOf({ verb: "delete" }, { groupVersion: "v1", plural: "x" }, [{ name: "a b;c" }])).toEqual([
    "wherry delete x 'a b;c'",
  ]);
});

test("a deletion cascades to dependents and has a UID precondition", () => {
  expect(
    changeRequestOf(
      { verb: "delete" },
      { groupVersion: "batch/v1", plural: "jobs" },
      { name: "a", namespace: "shop", uid: "1" },
    ),
  ).toMatchObject({
    path: "/apis/batch/v1/namespaces/shop/jobs/a",
    body: { propagationPolicy: "Background", preconditions: { uid: "1" } },
  });
  expect(changeRequestOf({ verb: "uncordon" }, nodes, { name: "n1", namespace: "" })).toMatchObject({
    path: "/api/v1/nodes/n1",
    body: { spec: { unschedulable: null } },
  });
});

test("a kind offers only the actions that it supports, and labels use kubectl's syntax", () => {
  expect(consoleActionsOf(deployments, ["patch", "delete"])).toEqual(["restart", "scale", "label", "delete"]);
  expect(consoleActionsOf({ groupVersion: "metrics.k8s.io/v1beta1", plural: "nodes" }, ["list"])).toEqual([]);
  expect(["a.io/b=c", "a-", "a=", "a", "=b", "a=b c"].map(parseLabelAction)).toEqual([
    { verb: "label", key: "a.io/b", value: "c" },
    { verb: "label", key: "a", value: null },
    { verb: "label", key: "a", value: "" },
    undefined,
    undefined,
    undefined,
  ]);
});
