import { expect, test } from "bun:test";
import { resolveImages } from "../images/resolve.ts";
import "yaml";
import "../../load/read/read.ts";
import type { ApiRequest, RestClient } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, listItems } from "../../../client/rest/object.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { fieldOf } from "../../../lib/record.ts";
import { identityClient } from "../../../server/api/identity_client.ts";
import { SimulatedNode } from "../../../sim/node.ts";
import { type Simulation, simulate } from "../../../sim/simulation.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { preview } from "../../check/preview.ts";
import { applyRemoval } from "../../deploy/lifecycle/remove.ts";
import { startProject, stopProject } from "../../deploy/lifecycle/stop_start.ts";
import { applyBundle } from "../../judge/trial/apply_bundle.ts";
import { readInThisProcess, resolveBundle } from "../../load/resolve_bundle.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { ApplyBundleOptions } from "../apply.ts";

const paths = {
  pods: "/api/v1/namespaces/shop/pods",
  secrets: "/api/v1/namespaces/shop/secrets",
  services: "/api/v1/namespaces/shop/services",
  deployments: "/apis/apps/v1/namespaces/shop/deployments",
  leases: "/apis/coordination.k8s.io/v1/namespaces/shop/leases",
};
const shop = { namespace: "shop", project: "shop" };
const isWrite = ({ method, path, query = [] }: ApiRequest) =>
  method !== "GET" && !query.some(([name]) => name === "dryRun") && !path.endsWith("reviews");

async function startCluster(sim: Simulation) {
  const { clock } = sim;
  const node = new SimulatedNode(sim, { registry: ["nginx:3"] });
  await clock.complete(node.start(), 10_000);
  await clock.complete(node.server.ready, 60_000);
  const fetchAs = (_: unknown, request: Request) => {
    request.headers.set("authorization", `Bearer ${node.token}`);
    return node.http.fetch(6443, request);
  };
  const api = identityClient({ fetchAs }, { name: "admin", groups: [] });
  const runToCompletion = <T>(work: Promise<T>) => clock.complete(work, 3_600_000);
  const events: string[] = [];
  const contextOf = (client: RestClient = api): DeployContext => ({
    api: client,
    clock,
    report: (event) => void events.push("text" in event ? event.text : `${event.action} ${event.object.name}`),
  });
  const load = async (text: string) => {
    const files = new Map([["app.yaml", { bytes: Buffer.from(text) }]]);
    return resolveBundle(api, await readInThisProcess({ files, namespace: "shop" }), "shop");
  };
  const startDeploy = async (text: string, options: ApplyBundleOptions = {}, client = api) => {
    const bundle = { ...(await load(text)), name: "shop" };
    const ready = options?.refreshesServices
      ? await resolveImages(contextOf(client), bundle, options)
      : { bundle, options };
    const result = await applyBundle(contextOf(client), ready.bundle, ready.options);
    return { ...result, errors: result.errors.map(({ text }) => text) };
  };
  const list = async (path: string) => listItems(await runToCompletion(api.json({ method: "GET", path })));
  const containers = () => [...node.docker.containers.values()].filter(({ config }) => config.pod.namespace === "shop");
  /** The maximum number of containers with a mount at /data that have run at once. */
  let maxConcurrentWriters = 0;
  /** The last argument of each container that has started, in order. */
  const startedContainerArgs: string[] = [];
  const startedContainers = new Set<unknown>();
  node.docker.listen((event) => {
    if (event === "disconnected" || event.type !== "started") return;
    const running = containers().filter(({ state }) => state === "running");
    maxConcurrentWriters = Math.max(
      maxConcurrentWriters,
      running.filter(({ config }) => JSON.stringify(config.mounts).includes('"/data"')).length,
    );
    for (const container of running.filter((one) => !startedContainers.has(one))) {
      startedContainers.add(container);
      startedContainerArgs.push(container.config.args?.at(-1) ?? "");
    }
  });
  return {
    api,
    node,
    events,
    startedContainerArgs,
    run: runToCompletion,
    contextOf,
    startDeploy,
    list,
    deploy: (text: string, options?: ApplyBundleOptions, client?: RestClient) =>
      runToCompletion(startDeploy(text, options, client)),
    preview: async (text: string) => runToCompletion(preview(contextOf(), await runToCompletion(load(text)))),
    listNames: async (path: string) => (await list(path)).map(({ metadata }) => metadata?.name),
    runningContainers: () => containers().flatMap(({ state, config }) => (state === "running" ? config.name : [])),
    maxConcurrentWriters: () => maxConcurrentWriters,
    /** Returns an API client whose write requests pass through `intercept`. */
    interceptingClient: (
      intercept: (request: ApiRequest, send: () => Promise<unknown>) => Promise<unknown>,
    ): RestClient => ({
      ...api,
      json: (request, signal) =>
        isWrite(request) ? intercept(request, () => api.json(request, signal)) : api.json(request, signal),
    }),
    patch: (path: string, body: unknown) =>
      runToCompletion(api.json({ method: "PATCH", path, contentType: "application/strategic-merge-patch+json", body })),
  };
}

const composeFile = (services: Record<string, object>) =>
  JSON.stringify({ name: "shop", services, volumes: { data: {} } }).replace(/^\{|\}$/g, (brace) => `${brace}\n`);
const web = { image: "nginx:1", restart: "always" };
/** A service that ignores SIGTERM, so it keeps using its volume until its grace period expires. */
const db = { ...web, command: ["sim", "ignore-sigterm"], volumes: ["data:/data"], stop_grace_period: "3s" };
const job = (...script: string[]) => ({ image: "nginx:1", restart: "no", command: ["sim", ...script] });
const dependsOnMigration = { ...web, depends_on: { migrate: { condition: "service_completed_successfully" } } };
const imageOf = (workload: AnyObject | undefined) =>
  fieldOf([fieldOf(workload, "spec", "template", "spec", "containers")].flat()[0], "image");

test("a deploy without changes writes nothing", async () => {
  await simulate(1, async (sim) => {
    const cluster = await startCluster(sim);
    const app = { ...dependsOnMigration, ports: ["8080:80"], environment: { PASSWORD: "secret" } };
    const text = composeFile({ db, migrate: job("exit", "0"), app });
    expect((await cluster.deploy(text)).errors).toEqual([]);
    const readOnly = cluster.interceptingClient(({ method, path }) => Promise.reject(new Error(`${method} ${path}`)));
    expect((await cluster.deploy(text, {}, readOnly)).errors).toEqual([]);
    expect(await cluster.listNames(paths.leases)).toEqual([]);
  });
});

test("a deploy can be killed after any write: the next deploy recovers, and two pods never share a volume", async () => {
  await simulate(2, async (sim) => {
    const cluster = await startCluster(sim);
    const versions = [
      composeFile({
        db: { ...db, ports: ["5432:5432"] },
        migrate: job("print", "a", "exit", "0"),
        app: dependsOnMigration,
      }),
      composeFile({
        pg: db,
        migrate: job("print", "b", "exit", "0"),
        app: { ...dependsOnMigration, image: "nginx:2" },
      }),
    ];
    await cluster.deploy(versions[0] ?? "");
    for (let writesBeforeKill = 1, isKilled = true; isKilled; writesBeforeKill++) {
      const killed = Promise.withResolvers<true>();
      let writes = 0;
      const clientThatHangs = cluster.interceptingClient(async ({ method, path }, send) => {
        if (writes >= writesBeforeKill) return new Promise(() => {});
        const response = await send();
        if ((method === "PUT" && path.includes("/leases/")) || ++writes < writesBeforeKill) return response;
        killed.resolve(true);
        return new Promise(() => {});
      });
      const attempt = cluster.startDeploy(versions[1] ?? "", { prunes: true }, clientThatHangs).then(() => false);
      isKilled = await cluster.run(Promise.race([killed.promise, attempt]));
      // Recover by deploying the old version. In every second round, deploy the new version first.
      for (const at of writesBeforeKill % 2 === 0 ? [1, 0] : [0]) {
        const { errors, record } = await cluster.deploy(versions[at] ?? "", { prunes: true });
        expect([writesBeforeKill, errors]).toEqual([writesBeforeKill, []]);
        expect(await cluster.listNames(paths.deployments)).toEqual(["app", at === 0 ? "db" : "pg"]);
        expect(record?.objects.filter(({ uid }) => uid === undefined)).toEqual([]);
      }
    }
    await sim.clock.advance(70_000);
    expect((await cluster.listNames(paths.pods)).filter((name) => name?.startsWith("pull-"))).toEqual([]);
    expect([cluster.maxConcurrentWriters(), cluster.runningContainers().sort()]).toEqual([1, ["app", "db"]]);
  });
}, 240_000);

test("starts a new pod only after the old pod has exited, regardless of how the old pod was stopped", async () => {
  await simulate(3, async (sim) => {
    const cluster = await startCluster(sim);
    const remove = (path: string) => cluster.run(cluster.api.json({ method: "DELETE", path }));
    const deployDbService = async (service: object) =>
      expect((await cluster.deploy(composeFile({ db: service }))).errors).toEqual([]);
    await deployDbService(db);
    await remove(`${paths.deployments}/db`);
    await deployDbService(db);
    await remove(`${paths.pods}/${(await cluster.listNames(paths.pods))[0]}`);
    await sim.clock.advance(20_000);
    await cluster.patch(`${paths.deployments}/db`, { spec: { replicas: 0 } });
    await deployDbService(db);
    for (const other of [{ restart: "no" }, { deploy: { mode: "global" } }])
      for (const version of ["1", "2"]) await deployDbService({ ...db, ...other, environment: { VERSION: version } });
    await sim.clock.advance(20_000);
    expect([cluster.maxConcurrentWriters(), cluster.startedContainerArgs.length, cluster.runningContainers()]).toEqual([
      1,
      8,
      ["db"],
    ]);
  });
});

test("pre-pulls a new image before the old pod stops, and deletes the temporary pod that pulled it", async () => {
  await simulate(4, async (sim) => {
    const cluster = await startCluster(sim);
    await cluster.deploy(composeFile({ web }));
    const before = await cluster.listNames(paths.pods);
    const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
    await cluster.patch("/api/v1/namespaces/shop", { metadata: { labels } });
    const { errors } = await cluster.deploy(composeFile({ web: { ...web, image: "nginx:typo" } }));
    expect(errors).toEqual([expect.stringContaining("nginx:typo cannot be pulled")]);
    expect(await cluster.listNames(paths.pods)).toEqual(before);
    await cluster.patch("/api/v1/namespaces/shop", { metadata: { labels: null } });
    expect((await cluster.deploy(composeFile({ web: { ...web, image: "nginx:3" } }))).errors).toEqual([]);

    const clientWithoutPodQuota = cluster.interceptingClient(({ path }, send) =>
      path === paths.pods ? Promise.reject(new StatusError(403, "Forbidden", "exceeded quota")) : send(),
    );
    expect((await cluster.deploy(composeFile({ web }), {}, clientWithoutPodQuota)).errors).toEqual([]);
    expect(cluster.events).toContain("nginx:1 is pulled only when web is replaced: exceeded quota");
  });
});

test("does not update or publish a service if its dependency fails or times out", async () => {
  await simulate(5, async (sim) => {
    const cluster = await startCluster(sim);
    await cluster.deploy(
      composeFile({ migrate: job("exit", "0"), app: { ...dependsOnMigration, ports: ["8080:80"] } }),
    );
    const nextVersion = (...script: string[]) =>
      composeFile({ migrate: job(...script), app: { ...dependsOnMigration, image: "nginx:2" } });
    for (const [script, problem] of [
      [["exit", "1"], "migrate failed"],
      [["sleep", "9999000"], "migrate is still not complete after 25 minutes"],
    ] as const) {
      expect((await cluster.deploy(nextVersion(...script))).errors).toEqual([expect.stringContaining(problem)]);
      expect(await cluster.listNames(paths.services)).not.toContain("app-published");
      expect(imageOf((await cluster.list(paths.deployments))[0])).toBe("nginx:1");
    }
    expect((await cluster.deploy(nextVersion("sleep", "400000", "exit", "0"))).errors).toEqual([]);
  });
}, 60_000);

test("never routes a new port or Ingress to the previous version of a service", async () => {
  await simulate(11, async (sim) => {
    const cluster = await startCluster(sim);
    await cluster.deploy(composeFile({ migrate: job("exit", "0"), app: dependsOnMigration }));
    const labels = { "traefik.http.routers.a.rule": "Host(`shop.test`)" };
    const app = { ...dependsOnMigration, image: "nginx:2", ports: ["8080:80"], labels };
    const exposedObjectNames = async () => [
      ...(await cluster.listNames(paths.services)).filter((name) => name === "app-published"),
      ...(await cluster.listNames("/apis/networking.k8s.io/v1/namespaces/shop/ingresses")),
    ];
    expect((await cluster.deploy(composeFile({ migrate: job("exit", "1"), app }))).isOk).toBe(false);
    expect(await exposedObjectNames()).toEqual([]);
    await cluster.patch(`${paths.deployments}/app`, { spec: { paused: true } });
    const text = composeFile({ migrate: job("exit", "0"), app });
    expect((await cluster.deploy(text)).errors).toContainEqual(expect.stringContaining("the previous version of app"));
    expect(await exposedObjectNames()).toEqual([]);
    await cluster.patch(`${paths.deployments}/app`, { spec: { paused: false } });
    expect([(await cluster.deploy(text)).errors, await exposedObjectNames()]).toEqual([
      [],
      ["app-published", "app-routes"],
    ]);
  });
}, 60_000);

test("resumes stopped services in dependency order, using the new version of a changed Job", async () => {
  await simulate(6, async (sim) => {
    const cluster = await startCluster(sim);
    const text = (version: string) =>
      composeFile({
        task: { ...job("print", version), depends_on: ["web"] },
        web: { ...web, command: ["sim", "print", "web"], deploy: { mode: "global" } },
        other: { ...web, command: ["sim", "print", "other"], depends_on: ["task"] },
      });
    await cluster.deploy(text("faulty"));
    const start = () => cluster.run(startProject(cluster.contextOf(), shop));
    for (const resume of [() => cluster.deploy(text("fixed")), () => cluster.deploy(text("fixed")), start]) {
      await cluster.run(stopProject(cluster.contextOf(), shop));
      expect(cluster.runningContainers()).toEqual([]);
      cluster.startedContainerArgs.length = 0;
      await resume();
      expect(cluster.startedContainerArgs).toEqual(["web", "fixed", "other"]);
    }
  });
});

const asUp = { refreshesServices: true, release: { via: "cli" } } as const;

test("exited services run again at each up, without a new release and without restarting the others", async () => {
  await simulate(1, async (sim) => {
    const cluster = await startCluster(sim);
    const server = { image: "nginx:1", command: ["sim", "sleep", "5000", "exit", "0", "server"] };
    const app = { ...dependsOnMigration, volumes: ["data:/data"], command: ["sim", "print", "app"] };
    const text = composeFile({ migrate: { ...job("exit", "0", "migrate"), volumes: ["data:/data"] }, app, server });
    expect(await cluster.deploy(text, asUp)).toMatchObject({ errors: [], release: 1 });
    await sim.clock.advance(20_000);
    const { errors, release, preview } = await cluster.deploy(text, asUp);
    expect([errors, release]).toEqual([[], undefined]);
    expect(preview.changes.flatMap(({ object, rerun }) => (rerun ? `${object.name} ${rerun}` : [])).sort()).toEqual([
      "migrate sameInputs",
      "server sameInputs",
    ]);
    expect(cluster.startedContainerArgs.sort()).toEqual(["app", "migrate", "migrate", "server", "server"]);
  });
});

test("a one-shot service runs after the old writer has stopped, which comes back if the one-shot fails", async () => {
  await simulate(1, async (sim) => {
    const cluster = await startCluster(sim);
    const version = (name: string, exitCode: string, extra = {}) =>
      composeFile({
        migrate: { ...job("sleep", "4000", "exit", exitCode, "migrate"), volumes: db.volumes },
        db: { ...db, ...dependsOnMigration, command: [...db.command, "print", name], ...extra },
        broken: { ...job("exit", "1", "broken"), profiles: "depends_on" in extra ? [] : ["off"] },
      });
    const deployAndListStarts = async (text: string) => {
      const { isOk } = await cluster.deploy(text, asUp);
      await sim.clock.advance(10_000);
      return [isOk, ...cluster.startedContainerArgs.splice(0).filter((name) => name !== "broken")];
    };
    expect(await deployAndListStarts(version("one", "0"))).toEqual([true, "migrate", "one"]);
    expect(await deployAndListStarts(version("two", "0"))).toEqual([true, "migrate", "two"]);
    expect(await deployAndListStarts(version("three", "1"))).toEqual([false, "migrate", "two"]);
    // The migration succeeds, but the new version cannot follow it.
    const depends_on = { ...dependsOnMigration.depends_on, broken: { condition: "service_completed_successfully" } };
    expect(await deployAndListStarts(version("four", "0", { depends_on }))).toEqual([false, "migrate", "two"]);
    expect(await deployAndListStarts(version("four", "0"))).toEqual([true, "migrate", "four"]);
    expect(cluster.maxConcurrentWriters()).toBe(1);
  });
});

test("pull_policy: always replaces a service only if its tag has moved in the registry", async () => {
  await simulate(1, async (sim) => {
    const cluster = await startCluster(sim);
    const text = composeFile({ web: { ...web, image: "nginx:3", pull_policy: "always" } });
    const countStartsAfterUp = async () => {
      expect((await cluster.deploy(text, asUp)).errors).toEqual([]);
      return cluster.startedContainerArgs.length;
    };
    expect([await countStartsAfterUp(), await countStartsAfterUp()]).toEqual([1, 1]);
    cluster.node.docker.movedTags.set("nginx:3", `sha256:${"1".repeat(64)}`);
    expect([await countStartsAfterUp(), await countStartsAfterUp()]).toEqual([2, 2]);
  });
});

test("a new service's mistyped image fails the deploy before another service changes", async () => {
  await simulate(1, async (sim) => {
    const cluster = await startCluster(sim);
    await cluster.deploy(composeFile({ web }));
    const next = composeFile({ web: { ...web, image: "nginx:2" }, worker: { ...web, image: "nginx:typo" } });
    expect((await cluster.deploy(next)).errors).toEqual([expect.stringContaining("nginx:typo cannot be pulled")]);
    expect((await cluster.list(paths.deployments)).map(imageOf)).toEqual(["nginx:1"]);
  });
});

test("serializes the deploys of a project, and lets a removal interrupt a stuck deploy", async () => {
  await simulate(7, async (sim) => {
    const cluster = await startCluster(sim);
    await cluster.deploy(composeFile({ db }));
    const concurrentDeploys = ["pg", "postgres"].map((name) =>
      cluster.startDeploy(composeFile({ [name]: db }), { prunes: true }),
    );
    expect((await cluster.run(Promise.all(concurrentDeploys))).map(({ errors }) => errors)).toEqual([[], []]);
    expect([cluster.maxConcurrentWriters(), cluster.runningContainers().length]).toEqual([1, 1]);

    const stuck = cluster
      .startDeploy(composeFile({ migrate: job("sleep", "9999000"), app: dependsOnMigration }))
      .catch(String);
    await sim.clock.advance(10_000);
    const removal = await cluster.run(applyRemoval(cluster.contextOf(), shop, { graceSeconds: 1 }));
    expect([removal.errors, await cluster.run(stuck)]).toEqual([[], expect.stringContaining("has taken over")]);
    expect([cluster.runningContainers(), await cluster.listNames(paths.leases)]).toEqual([[], []]);
  });
});

test("a spec change in the cluster invalidates the preview digest, but a status change does not", async () => {
  await simulate(8, async (sim) => {
    const cluster = await startCluster(sim);
    const first = composeFile({ web, other: web });
    expect((await cluster.deploy(first, { digest: (await cluster.preview(first)).digest })).errors).toEqual([]);
    const text = composeFile({ web: { ...web, image: "nginx:2" }, other: web });
    const { digest } = await cluster.preview(text);
    for (const name of await cluster.listNames(paths.pods))
      await cluster.run(cluster.api.json({ method: "DELETE", path: `${paths.pods}/${name}` }));
    await sim.clock.advance(10_000);
    expect((await cluster.preview(text)).digest).toBe(digest);
    const containers = [{ name: "other", image: "nginx:2" }];
    await cluster.patch(`${paths.deployments}/other`, { spec: { template: { spec: { containers } } } });
    expect(await cluster.deploy(text, { digest }).catch(String)).toContain("the preview is out of date");
  });
});

test("applying manifests deletes a removed stringData key and replaces a changed Job", async () => {
  await simulate(9, async (sim) => {
    const cluster = await startCluster(sim);
    const text = (keys: string, argument: string) => `
{apiVersion: v1, kind: Secret, metadata: {name: keys}, stringData: {${keys}}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: once}, spec: {template: {spec: {restartPolicy: Never,
  containers: [{name: c, image: "nginx:1", args: [sim, print, ${argument}]}]}}}}`;
    await cluster.deploy(text("current: a, revoked: b", "one"));
    await cluster.patch(`${paths.secrets}/keys`, { stringData: { added: "c" } });
    expect((await cluster.deploy(text("current: a", "two"))).errors).toEqual([]);
    expect(Object.keys(anyObject((await cluster.list(paths.secrets))[0]?.data)).sort()).toEqual(["added", "current"]);
    await sim.clock.advance(5000);
    expect(cluster.startedContainerArgs.at(-1)).toBe("two");
  });
});

test("does not overwrite an object that another project creates during the deploy", async () => {
  await simulate(10, async (sim) => {
    const cluster = await startCluster(sim);
    await cluster.deploy(composeFile({ db }));
    const other = composeFile({ web }).replace('"shop"', '"blog"');
    const onChecked = async () => void (await cluster.startDeploy(other));
    const { errors } = await cluster.deploy(composeFile({ db, web }), { onChecked });
    expect(errors).toContainEqual(expect.stringContaining("another deployment has just created it"));
    const owners = (await cluster.list(paths.deployments)).map(
      ({ metadata }) => metadata?.labels?.[composeProjectLabel],
    );
    expect(owners).toEqual(["shop", "blog"]);
  });
});
