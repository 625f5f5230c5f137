import { expect, test } from "bun:test";
import { unfinishedSetupAnnotation } from "../../../wherry_api/deploy/database_setup.ts";
import {
  composeDown,
  type HazardTestCase,
  hazardsAfter,
  restoreFromBackup,
  type ScenarioStep,
  service,
} from "../../check/cluster.test_support.ts";

const shop = { services: service("db", 'volumes: ["data:/var/lib/postgresql/data"]', "postgres:17") };
const mark: ScenarioStep = (cluster) => {
  const path = "/api/v1/namespaces/shop/persistentvolumeclaims/data";
  const claim = cluster.objects.get(path);
  const annotations = { ...claim?.metadata?.annotations, [unfinishedSetupAnnotation]: `${claim?.metadata?.uid}` };
  cluster.objects.set(path, { ...claim, metadata: { ...claim?.metadata, annotations } });
};

test.each<HazardTestCase>([
  ["marked data is a hazard", [shop, mark, shop], ["data:db:unfinished"]],
  ["the mark outlives the service", [shop, mark, composeDown, shop], ["data:db:unfinished"]],
  ["a restored copy of the claim is not marked", [shop, mark, restoreFromBackup, shop], []],
])("%s", async (_, scenario, expected) => expect(await hazardsAfter(scenario)).toEqual([...expected]));
