import { expect, test } from "bun:test";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import type { PodAffinityTerm, TopologySpreadConstraint } from "../../kinds/core/pod/node_selector.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Live, Observed } from "../../kinds/kind.ts";
import { nodeView } from "./node_view.ts";
import { chooseNode } from "./plugins.test_support.ts";

const baseMetadata = (name: string) => ({
  name,
  uid: name,
  resourceVersion: "1",
  creationTimestamp: "2026-01-01T00:00:00Z",
});
const zones: Readonly<Record<string, string>> = { a: "east", b: "east", c: "west" };

function aPod(
  name: string,
  labels: Record<string, string>,
  spec: Partial<Live<Pod>["spec"]> = {},
  namespace = "default",
): Observed<Pod> {
  const { apiVersion, kind } = podKind;
  return {
    apiVersion,
    kind,
    metadata: { ...baseMetadata(name), namespace, labels },
    spec: { containers: [{ name: "m" }], ...spec },
    status: {},
  };
}

/**
 * Schedules a pod onto nodes a and b (zone east) and c (zone west), which already run the given pods. Returns the
 * chosen node's name, or the unschedulable message.
 */
function scheduleOrExplain(
  pod: Observed<Pod>,
  existing: Partial<Record<string, Observed<Pod>[]>>,
  specs: Partial<Record<string, Live<Node>["spec"]>> = {},
  images: Partial<Record<string, string>> = {},
) {
  const views = Object.entries(zones).map(([name, zone]) => {
    const image = images[name];
    const node: Observed<Node> = {
      apiVersion: nodeKind.apiVersion,
      kind: nodeKind.kind,
      metadata: { ...baseMetadata(name), labels: { host: name, zone, ...(name === "a" ? {} : { row: name }) } },
      spec: specs[name] ?? {},
      status: {
        allocatable: { cpu: "4", memory: "8Gi", pods: "110" },
        ...(image ? { images: [{ names: [image], sizeBytes: 900_000_000 }] } : {}),
      },
    };
    return nodeView(node, existing[name] ?? []);
  });
  const { nodeName, message } = chooseNode(pod, views, [], (namespace) => ({ team: `${namespace}-team` }));
  return nodeName ?? message;
}

const db = { app: "db" };
const term = (topologyKey: string, overrides: Partial<PodAffinityTerm> = {}): PodAffinityTerm => ({
  topologyKey,
  labelSelector: { matchLabels: db },
  ...overrides,
});
const withAntiAffinity = (...terms: PodAffinityTerm[]) => ({
  affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: terms } },
});
const withAffinity = (...terms: PodAffinityTerm[]) => ({
  affinity: { podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: terms } },
});

const unavailableMessage = (reasons: string) => `0/3 nodes are available: ${reasons}.`;

test("pods with anti-affinity never share a domain, whichever is scheduled first", () => {
  const antiAffinePod = aPod("new", db, withAntiAffinity(term("host")));
  expect(scheduleOrExplain(antiAffinePod, { a: [aPod("x", db)], b: [aPod("y", db)] })).toBe("c");
  expect(scheduleOrExplain(antiAffinePod, { a: [aPod("x", db)], b: [aPod("y", db)], c: [aPod("z", db)] })).toStartWith(
    unavailableMessage("3 node(s) didn't match pod anti-affinity rules"),
  );
  expect(scheduleOrExplain(aPod("new", db, withAntiAffinity(term("zone"))), { a: [aPod("x", db)] })).toBe("c");
  const podsWithAntiAffinity = {
    a: [aPod("x", {}, withAntiAffinity(term("zone")))],
    c: [aPod("y", {}, withAntiAffinity(term("zone")))],
  };
  expect(scheduleOrExplain(aPod("new", db), podsWithAntiAffinity)).toStartWith(
    unavailableMessage("3 node(s) didn't satisfy existing pods anti-affinity rules"),
  );
  expect(scheduleOrExplain(aPod("new", { app: "web" }), podsWithAntiAffinity)).toBe("b");
});

test("a term's namespaces and namespaceSelector determine which pods it matches", () => {
  const otherNamespacePods = {
    a: [aPod("x", db, {}, "other")],
    b: [aPod("y", db, {}, "other")],
    c: [aPod("z", db, {}, "other")],
  };
  expect(scheduleOrExplain(aPod("new", db, withAntiAffinity(term("host"))), otherNamespacePods)).toBe("a");
  expect(
    scheduleOrExplain(aPod("new", db, withAntiAffinity(term("host", { namespaces: ["other"] }))), otherNamespacePods),
  ).toStartWith("0/3");
  expect(
    scheduleOrExplain(aPod("new", db, withAntiAffinity(term("host", { namespaceSelector: {} }))), otherNamespacePods),
  ).toStartWith("0/3");
  const podAvoidingTeam = (team: string) =>
    aPod("new", db, withAntiAffinity(term("host", { namespaceSelector: { matchLabels: { team } } })));
  expect(scheduleOrExplain(podAvoidingTeam("other-team"), otherNamespacePods)).toStartWith("0/3");
  expect(scheduleOrExplain(podAvoidingTeam("default-team"), otherNamespacePods)).toBe("a");
});

test("scoring sums the weighted affinity preferences of both the new pod and existing pods", () => {
  const preference = (weight: number, labels: Record<string, string>, topologyKey = "host") => ({
    weight,
    podAffinityTerm: { topologyKey, labelSelector: { matchLabels: labels } },
  });
  const web = { app: "web" };
  const mixedAffinity = {
    podAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [preference(10, db)] },
    podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [preference(50, web)] },
  };
  const existing = { a: [aPod("x", web), aPod("y", db)], b: [aPod("z", db)] };
  expect(scheduleOrExplain(aPod("new", {}, { affinity: mixedAffinity }), existing)).toBe("b");
  const avoidsWeb = {
    podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [preference(9, web, "zone")] },
  };
  expect(scheduleOrExplain(aPod("new", web), { a: [aPod("x", {}, { affinity: avoidsWeb })] })).toBe("c");
});

test("a pod prefers a node that already has its large image", () => {
  const pod = aPod("new", {}, { containers: [{ name: "m", image: "big" }] });
  expect(scheduleOrExplain(pod, {}, {}, { b: "docker.io/library/big:latest" })).toBe("b");
  expect(scheduleOrExplain(pod, {}, {}, { b: "big:2" })).toBe("a");
});

test("if a pod selects its node by name, the unschedulable message omits the taints of other nodes", () => {
  const terms = [{ matchFields: [{ key: "metadata.name", operator: "In", values: ["b"] }] }];
  const nodeAffinity = { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: terms } };
  const taintedSpec = { taints: [{ key: "own", effect: "NoSchedule" }] };
  expect(scheduleOrExplain(aPod("new", {}, { affinity: { nodeAffinity } }), {}, { a: taintedSpec })).toBe("b");
  expect(
    scheduleOrExplain(aPod("new", {}, { affinity: { nodeAffinity } }), {}, { a: taintedSpec, b: taintedSpec }),
  ).toStartWith(
    unavailableMessage("1 node(s) had untolerated taint(s), 2 node(s) didn't satisfy plugin(s) [NodeAffinity]"),
  );
});

test("a pod with affinity is placed near matching pods; if there are none, its own labels must match the affinity selector", () => {
  const follower = aPod("new", { app: "web" }, withAffinity(term("zone")));
  expect(scheduleOrExplain(follower, { c: [aPod("x", db)] })).toBe("c");
  expect(scheduleOrExplain(follower, {})).toStartWith(unavailableMessage("3 node(s) didn't match pod affinity rules"));
  expect(scheduleOrExplain(aPod("new", db, withAffinity(term("zone"))), {})).toBe("a");
  expect(scheduleOrExplain(aPod("new", db, withAffinity(term("rack"))), {})).toStartWith(
    unavailableMessage("3 node(s) didn't match pod affinity rules"),
  );
});

test("topology spread keeps the difference between domains within maxSkew", () => {
  const constraint: TopologySpreadConstraint = {
    maxSkew: 1,
    topologyKey: "zone",
    whenUnsatisfiable: "DoNotSchedule",
    labelSelector: { matchLabels: db },
  };
  const pod = (overrides: Partial<TopologySpreadConstraint> = {}, spec: Partial<Live<Pod>["spec"]> = {}) =>
    aPod("new", db, { topologySpreadConstraints: [{ ...constraint, ...overrides }], ...spec });
  const eastPods = { a: [aPod("x", db)], b: [aPod("y", db)] };
  expect(scheduleOrExplain(pod(), eastPods)).toBe("c");
  expect(scheduleOrExplain(pod({ maxSkew: 3 }), { a: [aPod("x", db)], c: [aPod("z", db), aPod("u", db)] })).toBe("b");
  const softSpreadPod = pod({ whenUnsatisfiable: "ScheduleAnyway" });
  expect(scheduleOrExplain(softSpreadPod, { ...eastPods, c: [aPod("z", {}), aPod("w", {}), aPod("v", {})] })).toBe("c");
  expect(scheduleOrExplain(softSpreadPod, eastPods, { c: { unschedulable: true } })).toBe("a");
  // Node a has no row, which does not make it an empty one.
  const rowSpreadPod = pod({ whenUnsatisfiable: "ScheduleAnyway", topologyKey: "row" });
  expect(scheduleOrExplain(rowSpreadPod, { b: [aPod("x", db)] })).toBe("c");
  expect(scheduleOrExplain(rowSpreadPod, { b: [aPod("x", db)], c: [aPod("y", db)] })).toBe("b");
  // The node selector excludes zone west, so that zone counts towards the skew only with nodeAffinityPolicy Ignore.
  const eastSelector = { nodeSelector: { zone: "east" } };
  expect(scheduleOrExplain(pod({}, eastSelector), eastPods)).toBe("a");
  expect(scheduleOrExplain(pod({ nodeAffinityPolicy: "Ignore" }, eastSelector), eastPods)).toStartWith("0/3");
  // A taint excludes a domain only with nodeTaintsPolicy Honor.
  const taintedWest = { c: { taints: [{ key: "own", effect: "NoSchedule" }] } };
  expect(scheduleOrExplain(pod(), eastPods, taintedWest)).toStartWith("0/3");
  expect(scheduleOrExplain(pod({ nodeTaintsPolicy: "Honor" }), eastPods, taintedWest)).toBe("a");
  expect(scheduleOrExplain(pod({ topologyKey: "rack" }), {})).toStartWith(
    unavailableMessage("3 node(s) didn't match pod topology spread constraints (missing required label)"),
  );
  expect(scheduleOrExplain(pod({ minDomains: 3 }), { ...eastPods, c: [aPod("z", db)] })).toStartWith(
    unavailableMessage("3 node(s) didn't match pod topology spread constraints"),
  );
});

test("a fork's pod is not scheduled to a node that does not report a release with forks", () => {
  expect(scheduleOrExplain(aPod("web", { "wherry.io/fork-of": "shop" }), {})).toContain("cannot isolate a fork");
});
