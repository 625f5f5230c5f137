import { expect, test } from "bun:test";
import {
  Cluster,
  dropDeploymentRecords,
  planAfter,
  type ScenarioStep,
  service,
} from "../check/cluster.test_support.ts";
import { observe } from "../check/observe/observe.ts";
import { allowsIpv6ByDefault } from "./ipv6_default.ts";
import { planRemoval } from "./removal.ts";

const app = (name: string, fields = 'ports: ["80:80"]') => ({ services: service(name, fields) });
const earlierApp = [app("web"), dropDeploymentRecords, app("web")];

test.each<[string, readonly ScenarioStep[], boolean]>([
  ["a new app", [app("web")], false],
  ["a new port of a new app", [app("web", ""), app("web")], false],
  ["an earlier app's Service that exists, and has no IPv6", earlierApp, false],
  ["an earlier app's renamed service", [...earlierApp, app("site")], true],
  [
    "an earlier app that opts in",
    [...earlierApp, app("site", 'ports: ["80:80"], labels: [wherry.io/ipv6=true]')],
    false,
  ],
])("whether a deploy turns the IPv6 default off: %s", async (_, scenario, isOff) => {
  const { steps } = await planAfter(scenario);
  const added = steps.map((step) => step.type === "apply" && step.manifest.addedAnnotations?.["wherry.io/ipv6"]);
  expect(added.filter(Boolean)).toEqual(isOff ? ["false"] : []);
});

test.each([
  [earlierApp, false],
  [[app("web")], true],
])("compose down does not turn an earlier app into a new one (%#)", async (scenario, isAllowed) => {
  const cluster = new Cluster();
  await planAfter(scenario, cluster);
  const observed = await observe(cluster.api, await cluster.bundle(app("web")), {});
  const { record } = planRemoval(observed, { namespace: "shop", project: "shop" });
  expect(allowsIpv6ByDefault({ ...observed, record })).toBe(isAllowed);
});
