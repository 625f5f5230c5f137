import { expect, test } from "bun:test";
import { kindsOf } from "./discovery.ts";

const resource = (name: string, kind: string, scope: string, verbs = ["list"]) => ({
  resource: name,
  responseKind: { kind },
  scope,
  verbs,
});

test("each listable kind appears once, in its group's preferred version", () => {
  const core = {
    items: [
      {
        versions: [
          {
            version: "v1",
            resources: [resource("pods", "Pod", "Namespaced"), resource("x", "X", "Cluster", ["create"])],
          },
        ],
      },
    ],
  };
  const groups = {
    items: [
      {
        metadata: { name: "autoscaling" },
        versions: ["v2", "v1"].map((version) => ({
          version,
          resources: [resource("horizontalpodautoscalers", "HorizontalPodAutoscaler", "Namespaced")],
        })),
      },
    ],
  };
  expect(kindsOf(core, undefined, groups)).toEqual([
    {
      groupVersion: "autoscaling/v2",
      plural: "horizontalpodautoscalers",
      kind: "HorizontalPodAutoscaler",
      isNamespaced: true,
      verbs: ["list"],
    },
    { groupVersion: "v1", plural: "pods", kind: "Pod", isNamespaced: true, verbs: ["list"] },
  ]);
});
