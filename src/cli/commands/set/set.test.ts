import { expect, test } from "bun:test";
import { wherry } from "../../cluster.test_support.ts";

const wrapInCronJobSpec = (spec: object) => ({ spec: { jobTemplate: { spec: { template: { spec } } } } });
const cronJob = {
  apiVersion: "batch/v1",
  kind: "CronJob",
  metadata: { name: "nightly" },
  ...wrapInCronJobSpec({ containers: [{ name: "main", image: "old" }] }),
};

test.each([
  ["image", "main=new", { containers: [{ name: "main", image: "new" }] }],
  ["env", "A=b", { containers: [{ name: "main", env: [{ name: "A", value: "b" }] }] }],
  ["resources", "--limits=cpu=1", { containers: [{ name: "main", resources: { limits: { cpu: "1" } } }] }],
  ["serviceaccount", "robot", { serviceAccountName: "robot" }],
])("set %s patches a CronJob's pod template", async (command, change, spec) => {
  const { code, requests } = await wherry(["set", command, "cronjob/nightly", change], { respond: () => cronJob });
  expect(code).toBe(0);
  expect(requests.at(-1)).toMatchObject({ method: "PATCH", body: wrapInCronJobSpec(spec) });
});
