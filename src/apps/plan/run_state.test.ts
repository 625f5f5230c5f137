import { expect, test } from "bun:test";
import { Cluster, planAfter, type ScenarioStep, service, serviceWithVolumes } from "../check/cluster.test_support.ts";
import { planRunStateOrThrow } from "../deploy/lifecycle/stop_start.ts";
import { HazardError } from "../model/api/context.ts";
import type { RunRequest } from "./facts/plan.ts";

const shop = { namespace: "shop", project: "shop" };
const pathOf = (name: string) => `/apis/apps/v1/namespaces/shop/deployments/${name}`;
const stopService =
  (name: string): ScenarioStep =>
  ({ objects }) =>
    void Object.assign(objects.get(pathOf(name))?.spec ?? {}, { replicas: 0 });

const withVolume = (name: string) => ({ services: serviceWithVolumes(name, "data:/data") });
const twoServicesOnOneVolume = { services: `${withVolume("db").services}, ${withVolume("worker").services}` };
const dbOnNode = { services: serviceWithVolumes("db", "/srv/db:/data"), node: "n1" };
const dbInOtherProject = { ...dbOnNode, name: "blog", namespace: "blog" };
const backup = service("backup", 'volumes: ["data:/source"]', "backup:1");

/**
 * Each case has a title, a sequence of deploys and stops, the services to start, and the IDs of the expected hazards
 * (risky changes). An "orphan" is a service that was removed from the Compose file but still exists; its "successor" is
 * its renamed replacement.
 */
const cases: [string, ScenarioStep[], string[], string[]][] = [
  [
    "an orphan while its successor is running",
    [withVolume("db"), stopService("db"), withVolume("pg")],
    ["db"],
    ["writer:db:pg"],
  ],
  [
    "an orphan and its successor together",
    [withVolume("db"), stopService("db"), withVolume("pg"), stopService("pg")],
    ["db", "pg"],
    ["writer:db:pg"],
  ],
  [
    "a successor while the orphan is running",
    [withVolume("db"), withVolume("pg"), stopService("pg")],
    ["pg"],
    ["writer:pg:db"],
  ],
  [
    "a successor while the orphan stays stopped",
    [withVolume("db"), stopService("db"), withVolume("pg"), stopService("pg")],
    ["pg"],
    [],
  ],
  ["services that are already running", [withVolume("db"), withVolume("pg")], ["db", "pg"], []],
  ["a service that shares a volume within its Compose file", [twoServicesOnOneVolume, stopService("db")], ["db"], []],
  [
    "a service while an unrelated orphan uses its volume",
    [{ services: `${withVolume("db").services}, ${backup}` }, withVolume("db"), stopService("db")],
    ["db"],
    [],
  ],
  [
    "a service while a copy runs in another project",
    [dbOnNode, stopService("db"), dbInOtherProject],
    ["db"],
    ["writer:db:db"],
  ],
  [
    "a service while a copy mounts the parent directory",
    [dbOnNode, stopService("db"), { ...dbInOtherProject, services: serviceWithVolumes("db", "/srv:/data") }],
    ["db"],
    ["writer:db:db"],
  ],
  [
    "a service while a copy runs on another node",
    [dbOnNode, stopService("db"), { ...dbInOtherProject, node: "n2" }],
    ["db"],
    [],
  ],
  [
    "a service while an unrelated app mounts its directory",
    [
      dbOnNode,
      stopService("db"),
      { ...dbInOtherProject, services: service("tv", 'volumes: ["/srv/db:/data"]', "tv:1") },
    ],
    ["db"],
    [],
  ],
];

test.each(cases)("checks for two writers on one volume when starting %s", async (_, history, names, expected) => {
  const cluster = new Cluster();
  await planAfter(history, cluster);
  const hazardIdsWhenAllowing = (allow: string[]) =>
    planRunStateOrThrow(cluster, { ...shop, action: "start", workloads: names, allow }).then(
      (): string[] => [],
      (error: unknown) => (error instanceof HazardError ? error.hazards.map(({ id }) => id) : Promise.reject(error)),
    );
  // The start reports the expected hazards. It succeeds once the user allows those hazards.
  expect([await hazardIdsWhenAllowing([]), await hazardIdsWhenAllowing(expected)]).toEqual([expected, []]);
});

const dependentServices = {
  services: `${service("app", "depends_on: [db]")}, ${service("db")}, ${service("off", "scale: 0")}`,
};
const renameHistory = [withVolume("db"), stopService("db"), withVolume("pg"), stopService("pg")];
const planCases: [string, ScenarioStep[], Omit<RunRequest, keyof typeof shop>, string[]][] = [
  ["stop", [dependentServices], { action: "stop" }, ["stop app", "stop db"]],
  ["start", [dependentServices, stopService("app"), stopService("db")], { action: "start" }, ["start db", "start app"]],
  ["start, if the services are already running", [dependentServices], { action: "start" }, []],
  ["resume, after a service was renamed", renameHistory, { action: "resume" }, ["start pg"]],
  [
    "restart with a timeout",
    [dependentServices],
    { action: "restart", workloads: ["app", "db"], graceSeconds: 1 },
    ["stop app", "stop db", "start db", "start app"],
  ],
];

test.each(planCases)("plans the steps for: %s", async (_, history, request, expected) => {
  const cluster = new Cluster();
  await planAfter(history, cluster);
  const { groups } = await planRunStateOrThrow(cluster, { ...shop, ...request });
  expect(groups.map((group) => group.map(({ type, target }) => `${type} ${target.name}`).join())).toEqual(expected);
});

test("rejects restarting a finished Job whose volume is now used by its renamed successor", async () => {
  const cluster = new Cluster();
  const finish: ScenarioStep = ({ objects }) =>
    void Object.assign(objects.get("/apis/batch/v1/namespaces/shop/jobs/db") ?? {}, {
      status: { conditions: [{ type: "Complete", status: "True" }] },
    });
  await planAfter(
    [{ services: service("db", 'volumes: ["data:/data"], restart: "no"') }, finish, withVolume("pg")],
    cluster,
  );
  const restart = planRunStateOrThrow(cluster, { ...shop, action: "restart", workloads: ["db"] });
  await expect(restart).rejects.toThrow("db would start beside pg");
});
