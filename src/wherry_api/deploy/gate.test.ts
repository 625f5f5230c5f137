import { expect, test } from "bun:test";
import { exclusivePods, gateCondition, replacesAnnotation } from "./gate.ts";

const pod = (name: string, gate: object, annotations = {}) => ({
  metadata: { name, annotations },
  status: {
    conditions: [
      { type: "ContainersReady", status: "True" },
      { type: gateCondition, status: "True", ...gate },
    ],
  },
});
const old = pod("web-1", {});

test.each([
  ["by its annotation", { reason: "Replacing", message: "any wording" }, { [replacesAnnotation]: "web-1" }, true],
  ["as an earlier release did", { reason: "Replacing", message: "it replaces the pod web-1" }, {}, true],
  ["that has gone", { reason: "Replacing", message: "it replaces the pod web-0" }, {}, false],
  ["without the gate's reason", {}, { [replacesAnnotation]: "web-1" }, false],
])("whether a new pod gets all traffic if it names the old one %s", (_, gate, annotations, isExclusive) => {
  const next = pod("web-2", gate, annotations);
  expect(exclusivePods([old, next])).toEqual(isExclusive ? [next] : []);
});
