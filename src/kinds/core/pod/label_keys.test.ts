import { expect, test } from "bun:test";
import { podKind } from "../pod.ts";

test("matchLabelKeys and mismatchLabelKeys are merged into a new pod's selectors", () => {
  const term = () => ({ topologyKey: "host", labelSelector: { matchLabels: { app: "web" } } });
  const keys = { matchLabelKeys: ["hash", "absent"], mismatchLabelKeys: ["tier"] };
  const preferred = { weight: 1, podAffinityTerm: { ...term(), matchLabelKeys: ["hash"] } };
  const pod = {
    metadata: { name: "p", labels: { app: "web", hash: "abc", tier: "front" } },
    spec: {
      containers: [{ name: "c" }],
      affinity: {
        podAntiAffinity: {
          requiredDuringSchedulingIgnoredDuringExecution: [
            { ...term(), ...keys },
            { topologyKey: "host", ...keys },
          ],
          preferredDuringSchedulingIgnoredDuringExecution: [preferred],
        },
      },
      topologySpreadConstraints: [
        { ...term(), maxSkew: 1, whenUnsatisfiable: "DoNotSchedule", matchLabelKeys: ["hash"] },
      ],
    },
  };
  podKind.prepareForCreate?.(pod);
  const matchRequirement = { key: "hash", operator: "In", values: ["abc"] };
  const mismatchRequirement = { key: "tier", operator: "NotIn", values: ["front"] };
  const matchLabels = { app: "web" };
  const { podAntiAffinity } = pod.spec.affinity;
  expect(podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution).toMatchObject([
    { labelSelector: { matchLabels, matchExpressions: [matchRequirement, mismatchRequirement] } },
    { topologyKey: "host" },
  ]);
  expect(preferred.podAffinityTerm.labelSelector).toEqual({
    matchLabels,
    matchExpressions: [matchRequirement],
  } as object as never);
  expect(pod.spec.topologySpreadConstraints).toMatchObject([
    { labelSelector: { matchLabels, matchExpressions: [matchRequirement] } },
  ]);
});
