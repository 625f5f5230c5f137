import { expect, test } from "bun:test";
import { fieldOf } from "../../../lib/record.ts";
import { planAfter, serviceWithVolumes } from "../../check/cluster.test_support.ts";

const version = (options: string) => ({
  services: serviceWithVolumes("db", "data:/data"),
  volumes: `data: {driver_opts: {class: replicated, ${options}}}`,
});
const on = version('failover: "true"');
const off = version("");
const plain = { services: on.services };
const withSetting = { ...plain, failover: true };
const key = "wherry.io/failover-after";

async function applied(history: Parameters<typeof planAfter>[0]) {
  const { steps, notes } = await planAfter(history);
  const objects = steps.flatMap((step) => (step.type === "apply" ? [step.manifest.object] : []));
  const [claim, workload] = ["PersistentVolumeClaim", "Deployment"].map((kind) =>
    objects.find((one) => one.kind === kind),
  );
  return { claim, workload, notes };
}

test.each([
  ["from the start", [on, on], "replicated-failover", undefined, undefined],
  ["turned on", [off, on], "replicated", "30s", "data=30s"],
  ["turned on, and deployed again", [off, on, on], "replicated", "30s", "data=30s"],
  ["turned on and off", [off, on, off], "replicated", undefined, undefined],
  ["turned off", [on, off], "replicated-failover", "never", undefined],
  ["turned off and on", [on, off, on, on], "replicated-failover", "30s", "data=30s"],
  ["as a setting", [withSetting, withSetting], "replicated-failover", undefined, undefined],
  ["as a setting that is removed", [withSetting, plain, plain], "replicated-failover", "never", undefined],
  ["as a setting for a replicated volume", [off, { ...off, failover: true }], "replicated", "30s", "data=30s"],
] as const)("a claim keeps its class with failover %s", async (_, history, className, setting, onPods) => {
  const { claim, workload } = await applied(history);
  expect<unknown[]>([
    fieldOf(claim, "spec", "storageClassName"),
    claim?.metadata?.annotations?.[key],
    fieldOf(workload, "spec", "template", "metadata", "annotations", key),
  ]).toEqual([className, setting, onPods]);
});

test.each([
  ["1Gi", "2Gi", 1],
  ["3Gi", "3Gi", 0],
])("a volume of 2Gi whose file says %s gets %s", async (size, expected, noteCount) => {
  const { claim, notes } = await applied([version("size: 2G"), version(`size: ${size.slice(0, -1)}`)]);
  expect(fieldOf(claim, "spec", "resources", "requests", "storage")).toBe(expected);
  expect(notes.filter(({ code }) => code === "KeptSize")).toHaveLength(noteCount);
});
