import { describe, expect, test } from "bun:test";
import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { localPortsOf, portIn } from "../../../wherry_api/networking/local_ports.ts";
import { type AppVersion, Cluster, service } from "../../check/cluster.test_support.ts";
import { observe } from "../../check/observe/observe.ts";
import type { Bundle } from "../../model/bundle.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import { protectionChanges } from "../hazards/protection_changes.ts";

const db = (port = "5432:5432", image = "postgres:17", name = "db"): AppVersion => ({
  services: service(name, `ports: [${port.startsWith("{") ? port : `"${port}"`}]`, image),
  refreshesServices: true,
});

const router = (name: string, port: number, middleware?: string) => [
  `traefik.http.routers.${name}.rule=Host(\`${name}.test\`)`,
  `traefik.http.routers.${name}.service=${name}`,
  `traefik.http.services.${name}.loadbalancer.server.port=${port}`,
  ...(middleware ? [`traefik.http.routers.${name}.middlewares=m`, `traefik.http.middlewares.m.${middleware}`] : []),
];
const login = "basicauth.users=ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M=";
const allowList = "ipallowlist.sourcerange=192.0.2.0/24";
const web = (labels: readonly string[], ports = ["3000:3000", "2222:22"]): AppVersion => ({
  services: service("web", `ports: ${JSON.stringify(ports)}, labels: ${JSON.stringify(labels)}`),
  refreshesServices: true,
});

const objectsOf = (cluster: Cluster, kind: string) => [...cluster.objects.values()].filter((one) => one.kind === kind);
const localPorts = (cluster: Cluster) => objectsOf(cluster, "Service").flatMap(localPortsOf);
const publicTargets = (cluster: Cluster) =>
  objectsOf(cluster, "NetworkPolicy")
    .flatMap((policy) => listAt(policy, "spec", "ingress"))
    .filter((rule) => fieldOf(rule, "from") === undefined)
    .map((rule) => listAt(rule, "ports").map((port) => portIn(port, "port")));

function annotate(cluster: Cluster, path: RegExp, annotations: Record<string, string>): void {
  for (const [key, object] of cluster.objects) {
    const metadata = { ...object.metadata, annotations: { ...object.metadata?.annotations, ...annotations } };
    if (path.test(key)) cluster.objects.set(key, { ...object, metadata });
  }
}

async function deployAs(cluster: Cluster, version: AppVersion, fields: Partial<Bundle> = {}) {
  const plan = await cluster.deploy(version, { ...(await cluster.bundle(version)), ...fields });
  return { hazards: plan.hazards.map(({ id }) => id), notes: plan.notes.map(({ code }) => code), plan };
}

async function clusterWith(...versions: AppVersion[]): Promise<Cluster> {
  const cluster = new Cluster();
  for (const version of versions) await cluster.deploy(version);
  return cluster;
}

/** Stores the objects as the conversion makes them, which is what an earlier release applied. */
async function clusterOfEarlierRelease(version: AppVersion): Promise<Cluster> {
  const cluster = new Cluster();
  for (const { kind, name, object } of (await cluster.bundle(version)).manifests) {
    const prefix = kind.group === "" ? "/api/v1" : `/apis/${kind.apiVersion}`;
    cluster.put(`${prefix}/namespaces/shop/${kind.plural}/${name}`, object);
  }
  return cluster;
}

describe("a new app", () => {
  test.each([
    ["postgres:17", "15432:5433", true],
    ["registry.test/bitnami/mariadb:11", "3307:3306", true],
    ["valkey/valkey:9", "7000:7000", true],
    ["mongo:8", "27018:27018", true],
    ["memcached:1", "11211:11211/udp", true],
    ["opensearchproject/opensearch:3", "9600:9600", true],
    ["getmeili/meilisearch:v1", "80:8080", true],
    ["mcr.microsoft.com/mssql/server:2022", "1433:1433", true],
    ["my-search:1", "9201:9200", true],
    ["postgres:17", "0.0.0.0:5432:5432", false],
    ["postgres:17", "[::]:5432:5432", false],
    ["eclipse-mosquitto:2", "1883:1883", false],
    ["rabbitmq:4", "5672:5672", false],
    ["gitea/gitea:1", "2222:22", false],
    ["mongo-express:1", "8081:8081", false],
    ["owncloud/ocis:7", "9200:9200", false],
    ["app:1", "5432:80", false],
  ])("%s with %s is served only at 127.0.0.1: %p", async (image, port, isLocal) => {
    const cluster = new Cluster();
    expect((await deployAs(cluster, db(port, image))).hazards).toEqual([]);
    expect(localPorts(cluster)).toHaveLength(isLocal ? 1 : 0);
    expect(publicTargets(cluster)).toHaveLength(isLocal ? 0 : 1);
  });

  test("a database is also known by its image's facts", async () => {
    const version = { ...db(), services: 'db: {build: ., ports: ["6000:6000"]}' };
    const images = { db: { image: "own:1", volumes: [], postgres: { major: 17, command: ["postgres"] } } };
    expect(localPorts(await clusterWith({ ...version, images }))).toEqual(["6000/TCP"]);
  });

  test.each([
    ["5432:5432", "LocalPort"],
    ["0.0.0.0:5432:5432", "PublicPort"],
  ])("the deploy of %s says %s once", async (port, code) => {
    const cluster = new Cluster();
    expect((await deployAs(cluster, db(port))).notes).toContain(code);
    expect((await deployAs(cluster, db(port))).notes).not.toContain(code);
  });

  test.each([
    ["", "127.0.0.1"],
    [", host_ip: 0.0.0.0", undefined],
  ])("a port with mode: host%s gets the address %p, and keeps it", async (address, hostIP) => {
    const version = db(`{target: 5432, published: 5432, mode: host${address}}`);
    const cluster = await clusterWith(version);
    expect((await deployAs(cluster, version)).hazards).toEqual([]);
    const [port] = objectsOf(cluster, "Deployment")
      .flatMap(containersOf)
      .flatMap(({ ports }) => ports ?? []);
    expect(port).toMatchObject({ hostPort: 5432 });
    expect(port?.hostIP).toBe(hostIP);
  });
});

describe("a protection", () => {
  test.each([login, allowList])("%s closes only its route's port, and changes no pod", async (middleware) => {
    const cluster = await clusterWith(web(router("a", 3000)));
    const containers = () => objectsOf(cluster, "Deployment").flatMap((one: AnyObject) => containersOf(one));
    const before = containers();
    expect((await deployAs(cluster, web(router("a", 3000, middleware)))).hazards).toEqual([]);
    expect(localPorts(cluster)).toEqual(["3000/TCP"]);
    expect(publicTargets(cluster)).toEqual([["22/TCP"]]);
    expect(containers()).toEqual(before);
  });

  test("of one router leaves the port of another open", async () => {
    const labels = [...router("a", 3000, login), ...router("b", 4000)];
    expect(localPorts(await clusterWith(web(labels, ["3000:3000", "4000:4000"])))).toEqual(["3000/TCP"]);
  });

  test("that was added by hand closes a port that the files add later", async () => {
    const cluster = await clusterWith(web(router("a", 3000), []));
    annotate(cluster, /ingresses/, { "nginx.ingress.kubernetes.io/allowlist-source-range": "192.0.2.0/24" });
    await cluster.deploy(web(router("a", 3000)));
    expect(localPorts(cluster)).toEqual(["3000/TCP"]);
  });
});

describe("a closed port", () => {
  const open = db("0.0.0.0:5432:5432");

  test("opens with 0.0.0.0, and closes again without it, with no question", async () => {
    const cluster = await clusterWith(db(), open);
    expect(localPorts(cluster)).toEqual([]);
    expect((await deployAs(cluster, db())).hazards).toEqual([]);
    expect(localPorts(cluster)).toEqual(["5432/TCP"]);
  });

  test.each<[string, AppVersion[]]>([
    ["had 0.0.0.0", [open, db()]],
    ["had 0.0.0.0, although its Service is gone", [open, db(), { services: service("db", "", "postgres:17") }]],
    ["had 0.0.0.0, where the files now have 127.0.0.1", [open, db("127.0.0.1:5432:5432")]],
    ["had 0.0.0.0, where the files now have one address", [open, db("10.0.0.5:5432:5432")]],
    ["had 0.0.0.0, where the files now have no port", [open, { services: service("db", "", "postgres:17") }]],
    ["had no password", [web(router("a", 3000)), web(router("a", 3000, login))]],
  ])("stays closed in a rollback to a release that %s, and when its saved files are deployed", async (_, versions) => {
    const cluster = await clusterWith(...versions);
    for (const fields of [{ copyOf: "release" }, { isSaved: true }] as const) {
      await deployAs(cluster, versions[0] ?? {}, fields);
      expect(localPorts(cluster)).toHaveLength(1);
      expect(
        publicTargets(cluster)
          .flat()
          .filter((port) => port !== "22/TCP"),
      ).toEqual([]);
    }
  });

  test.each(["10.0.0.5:5432:5432", "{target: 5432, published: 5432, mode: host, host_ip: 0.0.0.0}"])(
    "stays closed in a rollback to the host port %s, and when its saved files are deployed",
    async (port) => {
      const cluster = await clusterWith(db(port), db("127.0.0.1:5432:5432"));
      for (const fields of [{ copyOf: "release" }, { isSaved: true }] as const) {
        await deployAs(cluster, db(port), fields);
        const [container] = objectsOf(cluster, "Deployment").flatMap(containersOf);
        expect(container?.ports).toMatchObject([{ hostPort: 5432, hostIP: "127.0.0.1" }]);
      }
    },
  );

  test.each(["0.0.0.0:5432:5432", "0.0.0.0:5433:5432"])("is not what a rollback makes of %s", async (port) => {
    const cluster = await clusterWith(open, db(port, "postgres:17.1"));
    await deployAs(cluster, open, { copyOf: "release" });
    expect(localPorts(cluster)).toEqual([]);
  });

  test("opens only after its service has changed, and a coding agent's tools leave that to a person", async () => {
    const cluster = await clusterWith(db());
    const next = db("0.0.0.0:5432:5432", "postgres:17.1");
    const plan = await cluster.plan(next);
    const applied = plan.steps.flatMap((step) => (step.type === "apply" ? step.manifest : []));
    expect(applied.at(-1)?.name).toBe("db-published");
    const observed = await observe(cluster.api, await cluster.bundle(next), {});
    expect(await protectionChanges(cluster.api, observed, plan, false)).toEqual([
      "this would open a private port of db to every host",
    ]);
  });

  test("stays closed if its domain is removed together with the password", async () => {
    expect(localPorts(await clusterWith(web(router("a", 3000, login)), web([])))).toEqual(["3000/TCP"]);
  });
});

describe.each([
  ["a database", db(), "5432/TCP"],
  ["a protected app", web(router("a", 3000, login)), "3000/TCP"],
])("the port of %s that an earlier release has opened", (_, version, port) => {
  test.each<[string, Partial<Bundle>, AppVersion]>([
    ["a push", { owner: { type: "source", name: "shop" } }, {}],
    ["a change of the saved settings", { isSaved: true }, {}],
    ["an update or a rollback", { copyOf: "release" }, {}],
    ["a job's deploy", {}, { isInvited: true }],
  ])("stays open through %s, with no question", async (_, fields, options) => {
    const cluster = await clusterOfEarlierRelease(version);
    const { hazards } = await deployAs(cluster, { ...version, ...options }, fields);
    expect(hazards).not.toContain("in-use:ports");
    expect(localPorts(cluster)).toEqual([]);
    expect(publicTargets(cluster).flat()).toContain(port);
  });

  test("is asked about once in the owner's deploy", async () => {
    const cluster = await clusterOfEarlierRelease(version);
    const { hazards, plan } = await deployAs(cluster, version);
    expect(hazards).toEqual(["in-use:ports"]);
    expect(plan.hazards[0]?.remedy).toContain(`wherry.io/public-ports=${port}`);
    expect(localPorts(cluster)).toEqual([port]);
    expect((await deployAs(cluster, version)).hazards).toEqual([]);
  });

  test.each([
    ["public", []],
    ["local", [port]],
    ["public, local", [port]],
  ])("is not asked about after the owner has marked it as %s", async (marks, expected) => {
    const cluster = await clusterOfEarlierRelease(version);
    for (const mark of marks.split(", ")) annotate(cluster, /-published$/, { [`wherry.io/${mark}-ports`]: port });
    const { hazards, plan } = await deployAs(cluster, version);
    expect(hazards).toEqual([]);
    expect(plan.notes.some(({ text }) => text.includes("wherry.io/public-ports"))).toBe(expected.length === 0);
    expect(localPorts(cluster)).toEqual(expected);
  });
});

test("a rollback keeps an inherited port open after the owner has chosen that, but not once it was closed", async () => {
  const rollBack = (cluster: Cluster) =>
    deployAs(cluster, { ...db(), refreshesServices: false }, { copyOf: "release" });
  const kept = await clusterOfEarlierRelease(db());
  for (const _ of [1, 2]) await kept.deploy(db("0.0.0.0:5432:5432"));
  await rollBack(kept);
  expect(localPorts(kept)).toEqual([]);

  const closed = await clusterOfEarlierRelease(db());
  for (const port of ["0.0.0.0:5432:5432", "5432:5432", "0.0.0.0:5432:5432"]) await closed.deploy(db(port));
  await rollBack(closed);
  expect(localPorts(closed)).toEqual(["5432/TCP"]);
});

test("no rollback reopens an ordinary port that the owner has bound to 127.0.0.1, but their next files do", async () => {
  const open = web([], ["8107:8080"]);
  const bound = web([], ["127.0.0.1:8107:8080"]);
  const rolledBack = await clusterWith(open, bound);
  expect((await deployAs(rolledBack, open, { copyOf: "release" })).notes).toContain("LocalPort");
  expect(localPorts(rolledBack)).toEqual(["8107/TCP"]);
  expect(localPorts(await clusterWith(open, bound, open))).toEqual([]);
});

test("a push keeps an inherited port open if it renames the service, and closes one that gets a protection", async () => {
  const owner = { type: "source", name: "shop" } as const;
  const renamed = await clusterOfEarlierRelease(db());
  await deployAs(renamed, db("5432:5432", "postgres:17", "sql"), { owner });
  expect(localPorts(renamed)).toEqual([]);
  const site = await clusterOfEarlierRelease(web(router("a", 3000)));
  await deployAs(site, web(router("a", 3000, login)), { owner });
  expect(localPorts(site)).toEqual(["3000/TCP"]);
});
