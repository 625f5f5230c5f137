import { expect, test } from "bun:test";
import { HazardError } from "../context.ts";
import { checkRunState } from "../stop_start.ts";
import { Cluster, type HistoryStep, planAfter, service, serviceWithVolumes } from "./cluster.test_support.ts";
import type { RunRequest } from "./run_state.ts";

const shop = { namespace: "shop", project: "shop" };
const pathOf = (name: string) => `/apis/apps/v1/namespaces/shop/deployments/${name}`;
const stop =
  (name: string): HistoryStep =>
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
const cases: [string, HistoryStep[], string[], string[]][] = [
  ["an orphan beside its successor", [withVolume("db"), stop("db"), withVolume("pg")], ["db"], ["writer:db:pg"]],
  [
    "an orphan with its successor",
    [withVolume("db"), stop("db"), withVolume("pg"), stop("pg")],
    ["db", "pg"],
    ["writer:db:pg"],
  ],
  ["a service beside its orphan", [withVolume("db"), withVolume("pg"), stop("pg")], ["pg"], ["writer:pg:db"]],
  ["a service whose orphan stays stopped", [withVolume("db"), stop("db"), withVolume("pg"), stop("pg")], ["pg"], []],
  ["services that run already", [withVolume("db"), withVolume("pg")], ["db", "pg"], []],
  ["services of one file", [twoServicesOnOneVolume, stop("db")], ["db"], []],
  [
    "an orphan that is another app",
    [{ services: `${withVolume("db").services}, ${backup}` }, withVolume("db"), stop("db")],
    ["db"],
    [],
  ],
  ["a copy in another project", [dbOnNode, stop("db"), dbInOtherProject], ["db"], ["writer:db:db"]],
  [
    "a copy in the parent directory",
    [dbOnNode, stop("db"), { ...dbInOtherProject, services: serviceWithVolumes("db", "/srv:/data") }],
    ["db"],
    ["writer:db:db"],
  ],
  ["a copy on another node", [dbOnNode, stop("db"), { ...dbInOtherProject, node: "n2" }], ["db"], []],
  [
    "another app on the directory",
    [dbOnNode, stop("db"), { ...dbInOtherProject, services: service("tv", 'volumes: ["/srv/db:/data"]', "tv:1") }],
    ["db"],
    [],
  ],
];

test.each(cases)("checks for two writers on one volume when starting %s", async (_, history, names, expected) => {
  const cluster = new Cluster();
  await planAfter(history, cluster);
  const hazards = (allow: string[]) =>
    checkRunState(cluster.api, { ...shop, action: "start", workloads: names, allow }).then(
      (): string[] => [],
      (error: unknown) => (error instanceof HazardError ? error.hazards.map(({ id }) => id) : Promise.reject(error)),
    );
  expect([await hazards([]), await hazards(expected)]).toEqual([expected, []]);
});

const dependentServices = {
  services: `${service("app", "depends_on: [db]")}, ${service("db")}, ${service("off", "scale: 0")}`,
};
const renameHistory = [withVolume("db"), stop("db"), withVolume("pg"), stop("pg")];
const plans: [string, HistoryStep[], Omit<RunRequest, keyof typeof shop>, string[]][] = [
  ["stop", [dependentServices], { action: "stop" }, ["stop app", "stop db"]],
  ["start", [dependentServices, stop("app"), stop("db")], { action: "start" }, ["start db", "start app"]],
  ["start of what runs", [dependentServices], { action: "start" }, []],
  ["the console's Start after a rename", renameHistory, { action: "resume" }, ["start pg"]],
  [
    "restart with a timeout",
    [dependentServices],
    { action: "restart", workloads: ["app", "db"], graceSeconds: 1 },
    ["stop app", "stop db", "start db", "start app"],
  ],
];

test.each(plans)("plans the steps for: %s", async (_, history, request, expected) => {
  const cluster = new Cluster();
  await planAfter(history, cluster);
  const { groups } = await checkRunState(cluster.api, { ...shop, ...request });
  expect(groups.map((group) => group.map(({ type, target }) => `${type} ${target.name}`).join())).toEqual(expected);
});

test("does not re-run a finished Job after a renamed service has taken over its volume", async () => {
  const cluster = new Cluster();
  const finish: HistoryStep = ({ objects }) =>
    void Object.assign(objects.get("/apis/batch/v1/namespaces/shop/jobs/db") ?? {}, {
      status: { conditions: [{ type: "Complete", status: "True" }] },
    });
  await planAfter(
    [{ services: service("db", 'volumes: ["data:/data"], restart: "no"') }, finish, withVolume("pg")],
    cluster,
  );
  const restart = checkRunState(cluster.api, { ...shop, action: "restart", workloads: ["db"] });
  await expect(restart).rejects.toThrow("db would start beside pg");
});
