import { expect, test } from "bun:test";
import { deploymentKind } from "../kinds/apps/deployment.ts";
import { HazardError } from "./context.ts";
import { Cluster, type Event, mounting, planAfter, service } from "./plan/cluster.test_support.ts";
import { checkStart } from "./start_check.ts";

const pathOf = (name: string) => `/apis/apps/v1/namespaces/shop/deployments/${name}`;
const stop =
  (name: string): Event =>
  ({ objects }) =>
    void Object.assign(objects.get(pathOf(name))?.spec ?? {}, { replicas: 0 });

const on = (name: string) => ({ services: mounting(name, "data:/data") });
const both = { services: `${on("db").services}, ${on("worker").services}` };
const onNode = { services: mounting("db", "/srv/db:/data"), node: "n1" };
const copy = { ...onNode, name: "blog", namespace: "blog" };
const backup = service("backup", 'volumes: ["data:/source"]', "backup:1");

const cases: [string, Event[], string[], string[]][] = [
  ["an orphan beside its successor", [on("db"), stop("db"), on("pg")], ["db"], ["writer:db:pg"]],
  ["an orphan with its successor", [on("db"), stop("db"), on("pg"), stop("pg")], ["db", "pg"], ["writer:db:pg"]],
  ["a service beside its orphan", [on("db"), on("pg"), stop("pg")], ["pg"], ["writer:pg:db"]],
  ["a service whose orphan stays stopped", [on("db"), stop("db"), on("pg"), stop("pg")], ["pg"], []],
  ["services that run already", [on("db"), on("pg")], ["db", "pg"], []],
  ["services of one file", [both, stop("db")], ["db"], []],
  [
    "an orphan that is another app",
    [{ services: `${on("db").services}, ${backup}` }, on("db"), stop("db")],
    ["db"],
    [],
  ],
  ["a copy in another project", [onNode, stop("db"), copy], ["db"], ["writer:db:db"]],
  ["a copy on another node", [onNode, stop("db"), { ...copy, node: "n2" }], ["db"], []],
  [
    "another app on the directory",
    [onNode, stop("db"), { ...copy, services: service("tv", 'volumes: ["/srv/db:/data"]', "tv:1") }],
    ["db"],
    [],
  ],
];

test.each(cases)("starting %s", async (_, history, names, expected) => {
  const cluster = new Cluster();
  await planAfter(history, cluster);
  const workloads = names.map((name) => ({
    ...{ kind: deploymentKind, namespace: "shop", name },
    object: cluster.objects.get(pathOf(name)) ?? {},
  }));
  const hazards = (allow: string[]) =>
    checkStart(cluster.api, { name: "shop", namespace: "shop" }, workloads, allow).then(
      (): string[] => [],
      (error: unknown) => (error instanceof HazardError ? error.hazards.map(({ id }) => id) : Promise.reject(error)),
    );
  expect([await hazards([]), await hazards(expected)]).toEqual([expected, []]);
});
