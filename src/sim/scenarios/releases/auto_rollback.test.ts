/**
 * Tests automatic rollbacks for Git sources (repositories that Wherry polls and deploys from), and how stateless
 * services are replaced. Each deploy is recorded as a numbered release. A one-shot step is a service that runs to
 * completion, such as a database migration. Once a new version of such a step has run, Wherry does not roll back
 * automatically.
 */

import { expect } from "bun:test";
import { sourceFindings } from "../../../health/diagnosis/findings/source_findings.ts";
import { sourceSecretRef } from "../../../wherry_api/deploy/source_secret.ts";
import { imageName } from "../../workloads/deploys/project.ts";
import { composeFile, image, type Shop, scenario, service } from "../shop.test_support.ts";

/** Occupies one of the node's four CPUs, and returns a reservation that the node has, but no longer has free. */
async function unschedulable({ cluster }: Shop) {
  const container = { name: "main", image, resources: { requests: { cpu: "1" } } };
  const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: "busy" }, spec: { containers: [container] } };
  await cluster.post("/api/v1/namespaces/default/pods", pod);
  return { deploy: { resources: { reservations: { cpus: "3.5" } } } };
}

const crash = { command: "sim print cannot-connect print $PASSWORD exit 1" };
/**
 * Returns a Compose service that sets the environment variable LEVEL. Tests read LEVEL to see which version is running.
 */
const serviceWithLevel = (name: string, level: string, more: object = {}) =>
  service(name, { environment: { PROJECT: "shop", SERVICE: name, LEVEL: level, PASSWORD: "$PASSWORD" }, ...more });

async function addSource(shop: Shop, files: Record<string, string>, flags = ""): Promise<void> {
  await shop.mustRun(`source add ${await shop.cluster.push("shop", files)} -e PASSWORD=hunter22${flags}`);
}

/** Pushes a commit that fails, waits long enough for an automatic rollback, and returns the output of `source show`. */
async function pushFailingCommit(shop: Shop, files: Record<string, string>): Promise<string> {
  await shop.cluster.push("shop", files);
  await shop.mustRun("source sync shop --timeout 0");
  await shop.cluster.sleep(58_000);
  return shop.mustRun("source show shop");
}

scenario(
  "a commit that is replaced before it has served is not deployed, and no rollback's default (slow)",
  async (shop) => {
    const web = (level: string, port: number) =>
      composeFile(serviceWithLevel("web", level, { ports: ["8080:80"], command: `sim listen 0.0.0.0:${port} 200` }));
    await addSource(shop, web("1", 80));
    await pushFailingCommit(shop, web("2", 9090));
    await shop.cluster.push("shop", web("3", 80));
    await shop.mustRun("source sync shop");
    expect(await shop.releaseOutcomes()).toEqual(["3 deployed", "2 unfinished", "1 deployed"]);
    expect((await shop.gitSource("shop")).status.history?.map(({ isOk }) => isOk)).toEqual([true, false, true]);
    expect(await shop.mustRun("rollback shop")).toContain("rolled back to release 1");
  },
);

scenario("a crashing commit is rolled back once, while the old pod keeps running", async (shop, cluster) => {
  const web = (level: string, more = {}) =>
    composeFile(serviceWithLevel("web", level, { ports: ["8080:80"], ...more }));
  await addSource(shop, web("1"));
  const before = await shop.containerIds();
  const output = await pushFailingCommit(shop, web("2", crash));
  expect(output).toContain("rolled back to release 1");
  expect(output).toMatch(/Last log lines: +cannot-connect\s+\*\*\*/);
  expect(JSON.stringify(sourceFindings([await shop.gitSource("shop")]))).toMatch(
    /SourceRolledBack.*Last log lines: .*cannot-connect/s,
  );
  await cluster.restartServer();
  await cluster.sleep(70_000);
  expect(await shop.releaseOutcomes()).toEqual(["3 deployed", "2 failed", "1 deployed"]);
  expect([await shop.containerIds(), (await shop.gitSource("shop")).status.drift]).toEqual([before, []]);

  await cluster.push("shop", web("3"));
  const syncing = shop.mustRun("source sync shop");
  for (let step = 0; step < 100; step++) {
    expect(await cluster.respondingService({ port: 8080, address: "node" })).toBe("shop/web");
    await cluster.sleep(100);
  }
  await syncing;
  expect([await shop.levelEnvByService(), (await shop.gitSource("shop")).state]).toEqual([{ web: "3" }, "Synced"]);
});

scenario(
  "once a failing commit has run a migration, neither that commit nor the next is rolled back automatically",
  async (shop) => {
    const files = (migration: string, level: string, more = {}) =>
      composeFile(
        serviceWithLevel("migrate", migration, { restart: "no", command: "sim exit 0" }),
        serviceWithLevel("web", level, more),
      );
    await addSource(shop, files("1", "1"));
    for (const level of ["2", "3"])
      expect(await pushFailingCommit(shop, files("2", level, crash))).toContain("the one-shot step migrate has run");
    expect(await shop.releaseOutcomes()).toEqual(["3 failed", "2 failed", "1 deployed"]);
    await shop.mustRun("rollback shop");
    expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  },
);

scenario("a service with a volume is rolled back only if its image is the same", async (shop) => {
  const db = (more = {}) => composeFile(serviceWithLevel("db", "1", { volumes: ["./data:/data"], ...more }));
  await addSource(shop, db());
  expect(await pushFailingCommit(shop, db(crash))).toContain("rolled back to release 1");
  expect(await shop.levelEnvByService()).toEqual({ db: "1" });
  const output = await pushFailingCommit(shop, db({ ...crash, image: imageName("plain:2") }));
  expect(output).toContain("db has started with a new image on a volume");
});

scenario("a failed commit stays deployed until automatic rollback is enabled", async (shop) => {
  await addSource(shop, composeFile(serviceWithLevel("web", "1")), " --no-auto-rollback");
  expect(await pushFailingCommit(shop, composeFile(serviceWithLevel("web", "2", crash)))).not.toContain("rolled back");
  expect(await shop.releaseOutcomes()).toEqual(["2 failed", "1 deployed"]);
  await shop.mustRun("source set shop --auto-rollback --timeout 0");
  await shop.cluster.sleep(58_000);
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
});

for (const restart of [undefined, "on-failure"])
  scenario(`a service that exits with 0 counts as a one-shot step (restart: ${restart})`, async (shop) => {
    const files = (level: string, more = {}) =>
      composeFile(
        serviceWithLevel("migrate", level, { restart, command: "sim exit 0" }),
        serviceWithLevel("web", level, more),
      );
    await addSource(shop, files("1"));
    expect(await pushFailingCommit(shop, files("2", crash))).toContain("the one-shot step migrate has run");
  });

function manifests(kind: string, { isBroken = false, step = "1", script = "1" } = {}) {
  const metadata = { name: "web", namespace: "shop" };
  const labels = { app: "web" };
  const env = [{ name: "STEP", value: step }];
  const envFrom = [{ configMapRef: { name: "web" } }];
  const spec = {
    terminationGracePeriodSeconds: 1,
    initContainers: [{ name: "migrate", image, command: ["sim", "exit", "0"], env, envFrom }],
    containers: [{ name: "web", image, ...(isBroken && { command: ["sim", "exit", "1"] }) }],
  };
  const template = { metadata: { labels }, spec };
  return {
    "config.yaml": JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata, data: { script } }),
    "web.yaml": JSON.stringify({
      apiVersion: "apps/v1",
      kind,
      metadata,
      spec: { selector: { matchLabels: labels }, template },
    }),
  };
}

for (const change of [{ step: "2" }, { script: "2" }])
  scenario(`an init container with a new ${Object.keys(change)} prevents a rollback`, async (shop) => {
    await shop.mustRun(`source add ${await shop.cluster.push("shop", manifests("Deployment"))} -n shop`);
    expect(await pushFailingCommit(shop, manifests("Deployment", { ...change, isBroken: true }))).toContain(
      "migrate of web has run",
    );
  });

scenario("a rollback replaces a StatefulSet's broken pod", async (shop, cluster) => {
  await shop.mustRun(`source add ${await shop.cluster.push("shop", manifests("StatefulSet"))} -n shop`);
  expect(await pushFailingCommit(shop, manifests("StatefulSet", { isBroken: true }))).toContain(
    "rolled back to release 1",
  );
  await cluster.sleep(20_000);
  expect(await shop.mustRun("get pods -n shop")).toMatch(/web-0 +1\/1 +Running +0 /);
});

for (const isChanged of [false, true])
  scenario(
    `a rollback never downgrades the image of a service with a volume (service ${isChanged ? "changed" : "unchanged"} by the commit)`,
    async (shop, cluster) => {
      const dbImage = imageName("plain:2");
      const db = (more = {}) => serviceWithLevel("db", "1", { image: dbImage, volumes: ["./data:/data"], ...more });
      await addSource(shop, composeFile(db(), serviceWithLevel("web", "1")));
      cluster.node.docker.moveTag(dbImage);
      await shop.mustRun("delete pod -n shop -l app.kubernetes.io/name=db");
      await cluster.sleep(10_000);
      const output = await pushFailingCommit(
        shop,
        composeFile(db(isChanged ? await unschedulable(shop) : {}), serviceWithLevel("web", "2", crash)),
      );
      await cluster.sleep(60_000);
      // The commit takes the moved tag, and the restart before it does not. If db cannot start, its data is untouched.
      expect(output + (await shop.mustRun("source show shop"))).toContain(
        isChanged ? "rolled back to release 1" : "new image on a volume",
      );
      expect(await shop.mustRun("get deployment db -n shop -o wide")).toContain(dbImage);
    },
  );

scenario("the reported log lines mask the value of a variable used in the service's command", async (shop) => {
  await addSource(shop, composeFile(service("web")), " -e PW=swordfish");
  const output = await pushFailingCommit(
    shop,
    composeFile(service("web", { command: "sim print cannot-connect print $PW exit 1" })),
  );
  expect(output).toMatch(/cannot-connect\s+\*\*\*/);
});

scenario("a commit is not rolled back while its migration may still start", async (shop) => {
  const files = (level: string, more = {}) =>
    composeFile(
      serviceWithLevel("migrate", level, { restart: "no", command: "sim exit 0", ...more }),
      serviceWithLevel("web", level, level === "1" ? {} : crash),
    );
  await addSource(shop, files("1"));
  await pushFailingCommit(shop, files("2", await unschedulable(shop)));
  await shop.cluster.sleep(60_000);
  expect(await shop.mustRun("source show shop")).toContain("the one-shot step migrate may still run");
});

scenario(
  "a failing service counts as a one-shot step if it ran to completion in the previous release",
  async (shop) => {
    const files = (code: number) =>
      composeFile(serviceWithLevel("migrate", "1", { restart: "on-failure", command: `sim exit ${code}` }));
    await addSource(shop, files(0));
    await shop.cluster.sleep(5000);
    expect(await pushFailingCommit(shop, files(1))).toContain("the one-shot step migrate has run");
  },
);

for (const isRecorded of [true, false])
  scenario(
    `a rollback happens only if the previous commit was recorded as a release (recorded: ${isRecorded})`,
    async (shop, cluster) => {
      await addSource(shop, composeFile(serviceWithLevel("web", "1")));
      if (!isRecorded) {
        // Rewrite the source's status as an older Wherry version would have stored it. That status does not refer to a
        // release, and has no `trial` (the period in which a new release is watched for failures).
        const { status } = await shop.gitSource("shop");
        const { commit, revision, at } = status.applied ?? {};
        const data = {
          status: btoa(JSON.stringify({ ...status, trial: undefined, applied: { commit, revision, at } })),
        };
        const { namespace, name } = sourceSecretRef("shop");
        await shop.mustRun(`patch secret ${name} -n ${namespace} -p ${JSON.stringify({ data })}`);
        await cluster.restartServer();
      }
      // A commit that changes no object is not a release.
      await cluster.push("shop", { ...composeFile(serviceWithLevel("web", "1")), "README.md": "Shop" });
      await shop.mustRun("source sync shop");
      expect(await pushFailingCommit(shop, composeFile(serviceWithLevel("web", "2", crash)))).toContain(
        isRecorded ? "rolled back to release 1" : "no earlier release is known to work",
      );
    },
  );

for (const changed of ["the same", "another"])
  scenario(
    `a commit with a delayed crash is rolled back, even if a later push has changed ${changed} service`,
    async (shop) => {
      const files = (web: string, api: string, more = {}) =>
        composeFile(serviceWithLevel("web", web, more), serviceWithLevel("api", api));
      const lateCrash = { command: "sim sleep 25000 exit 1" };
      await addSource(shop, files("1", "1"));
      for (const commit of [files("2", "1", lateCrash), files(changed === "another" ? "2" : "3", "2", lateCrash)]) {
        await shop.cluster.push("shop", commit);
        await shop.mustRun("source sync shop");
      }
      await shop.cluster.sleep(240_000);
      expect(await shop.levelEnvByService()).toEqual({ web: "1", api: "1" });
      expect(await shop.releaseOutcomes()).toEqual(["5 deployed", "4 failed", "3 failed", "2 failed", "1 deployed"]);
    },
  );

scenario(
  "the old pod keeps its published port and its route if a commit changes the container port",
  async (shop, cluster) => {
    const web = (port: number, more = {}) => {
      const labels = { caddy: "http://shop.test", "caddy.reverse_proxy": `{{upstreams ${port}}}` };
      return composeFile(serviceWithLevel("web", String(port), { ports: [`8080:${port}`], labels, ...more }));
    };
    const servedPorts = () =>
      [{ port: 8080, address: "node" } as const, { host: "shop.test" }].flatMap((endpoint) => [
        ...new Set(cluster.backendsOf(endpoint).map(({ port }) => port)),
      ]);
    await addSource(shop, web(2000));
    await cluster.push("shop", web(3000));
    await shop.mustRun("source sync shop");
    await cluster.push("shop", web(4000, crash));
    await shop.run("source sync shop --timeout 20s");
    expect(servedPorts()).toEqual([3000, 3000]);
    expect(await shop.mustRun("get networkpolicy web-networks -n shop -o jsonpath={..port}")).toBe("image-port");
    await cluster.sleep(130_000);
    expect([servedPorts(), (await shop.gitSource("shop")).status.trial]).toEqual([[3000, 3000], undefined]);
    await cluster.push("shop", web(4000));
    await shop.mustRun("source sync shop");
    await cluster.sleep(5000);
    expect([servedPorts(), (await shop.gitSource("shop")).state]).toEqual([[4000, 4000], "Synced"]);
    expect(await shop.mustRun("compose -p shop ps")).toContain("8080->4000");
  },
);

scenario("a commit is rolled back if its new port is already in use", async (shop, cluster) => {
  await addSource(shop, composeFile(serviceWithLevel("web", "1", { ports: ["8080:80"] })));
  await shop.mustRun("create service loadbalancer other --tcp 8081:80 -n default");
  const output = await pushFailingCommit(shop, composeFile(serviceWithLevel("web", "1", { ports: ["8081:80"] })));
  expect(output).toMatch(/rolled back to release 1.*cannot publish 8081/s);
  expect(await cluster.respondingService({ port: 8080, address: "node" })).toBe("shop/web");
});

scenario("a release is rolled back if it has given an optional variable its first value", async (shop) => {
  const web = (more = {}) => composeFile(serviceWithLevel("web", `\${LEVEL:-}`, more));
  await addSource(shop, web());
  expect(await pushFailingCommit(shop, { ...web(crash), ".env": "LEVEL=bad\n" })).toContain("rolled back to release 1");
});
