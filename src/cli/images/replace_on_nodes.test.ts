import { expect, test } from "bun:test";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { runsImage } from "./replace_on_nodes.ts";

test.each([
  ["n2", "docker.io/library/shop:latest", "Running", true],
  ["n2", "shop", "Pending", true],
  ["n2", "shop", "Succeeded", false],
  ["n2", "shop:2", "Running", false],
  ["n1", "shop", "Running", false],
])("whether n2 needs a new build of shop, with a pod on %s of %s that is %s", (nodeName, image, phase, expected) => {
  const pod: unknown = { spec: { nodeName, containers: [{ image }] }, status: { phase } };
  expect(runsImage([pod as Observed<Pod>], "n2", "shop")).toBe(expected);
});
