import { expect, test } from "bun:test";
import { milliValue } from "../../kinds/machinery/quantity.ts";
import { podResourceQuantity } from "./pod_resources.ts";

const container = (cpu: string, fields = {}) => ({ name: "a", resources: { requests: { cpu } }, ...fields });

test.each([
  ["a larger init container", { initContainers: [container("300m")] }, 300],
  ["a sidecar", { initContainers: [container("50m", { restartPolicy: "Always" })] }, 150],
  ["pod-level resources", { resources: { requests: { cpu: "1" } } }, 1000],
  ["the pod overhead", { overhead: { cpu: "10m" } }, 110],
])("a pod's request accounts for %s", (_, fields, millicores) => {
  const spec = { containers: [container("100m")], ...fields };
  expect(milliValue(podResourceQuantity({ spec } as never, "cpu", "requests"))).toBe(millicores);
});
