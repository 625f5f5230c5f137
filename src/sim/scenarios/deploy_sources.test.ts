/**
 * Tests Git sources (repositories that Wherry polls and deploys from) and Compose projects after their first deploy.
 */
import { expect } from "bun:test";
import { deployPath } from "../../apps/deploy/protocol/protocol.ts";
import { composeFile, configMap, image, projectDir, type Shop, scenario, service } from "./shop.test_support.ts";

const manifests = (...objects: string[]) => ({ "app.yaml": objects.join("\n---\n") });
const podOf = (container: object, extraSpec: object = {}) => ({
  metadata: { labels: { app: "app" } },
  spec: { containers: [{ name: "app", image, ...container }], ...extraSpec },
});
const deployment = (container: object = {}) =>
  JSON.stringify({
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: "app" },
    spec: {
      selector: { matchLabels: { app: "app" } },
      template: podOf({ env: [{ name: "PROJECT", value: "shop" }], ...container }),
    },
  });

/**
 * Makes a source look as if an older Wherry version had deployed it. Removes the object UIDs from the source's status,
 * the applied-by annotations from the objects, and the deployment record (a ConfigMap that lists what was deployed).
 */
async function convertToLegacyState(shop: Shop, name: string, recordName: string): Promise<void> {
  const { deployment: _, objects, ...otherFields } = (await shop.gitSource(name)).status;
  const status = { ...otherFields, objects: objects.map((object) => ({ ...object, uid: undefined })) };
  const data = { status: Buffer.from(JSON.stringify(status)).toString("base64") };
  await shop.mustRun(`patch secret wherry-source-${name} -n kube-system -p ${JSON.stringify({ data })}`);
  await shop.mustRun(`delete configmap wherry-${recordName} -n shop`);
  await shop.mustRun("annotate deployments,configmaps --all -n shop wherry.io/applied-by-");
}

scenario("a source from an older Wherry version prunes only the objects that it created", async (shop, cluster) => {
  await shop.mustRun("create namespace shop");
  await shop.mustRun("create configmap existing -n shop --from-literal a=by-hand");
  const url = await cluster.push(
    "app",
    manifests(deployment(), ...["own", "existing", "kept"].map((name) => configMap(name))),
  );
  await shop.mustRun(`source add ${url} -n shop --prune --interval 24h`);
  await convertToLegacyState(shop, "app", "manifests.app");
  await cluster.push("app", manifests(configMap("kept")));
  await cluster.restartServer();
  await shop.mustRun("source sync app");
  const remaining = await shop.mustRun("get deployments,configmaps -n shop -o name");
  expect(remaining.match(/(?<=\/)\w+$/gm)).toEqual(["existing", "kept"]);
});

for (const [state, recordName, files] of [
  ["paused", "manifests.app", manifests(deployment())],
  ["failing", "project.shop", composeFile(service("app"))],
] as const)
  scenario(
    `a ${state} source from an older Wherry version gets a deployment record without restarting containers`,
    async (shop, cluster) => {
      await shop.mustRun(`source add ${await cluster.push("app", files)} -n shop --interval 24h`);
      if (state === "paused") await shop.mustRun("source pause app");
      else await cluster.push("app", { "compose.yaml": "services: [" });
      await convertToLegacyState(shop, "app", recordName);
      const before = await shop.containerIds();
      await cluster.restartServer();
      await cluster.sleep(30_000);
      const { owner, services } = await shop.deploymentRecord("shop", recordName);
      expect([owner, services.map(({ name }) => name)]).toEqual([{ type: "source", name: "app" }, ["app"]]);
      expect(await shop.containerIds()).toEqual(before);
      const request = { namespace: "shop", workloads: [{ apiVersion: "apps/v1", kind: "Deployment", name: "app" }] };
      expect(await cluster.post(`${deployPath}/preview-removal`, request)).toContain("owner:source:app");
    },
  );

scenario("a source reports a Job that fails and is deleted between two polls", async (shop, cluster) => {
  const job = (code: string) =>
    JSON.stringify({
      apiVersion: "batch/v1",
      kind: "Job",
      metadata: { name: "migrate" },
      spec: {
        ttlSecondsAfterFinished: 0,
        backoffLimit: 0,
        template: podOf({ args: ["sim", "sleep", "20000", "exit", code] }, { restartPolicy: "Never" }),
      },
    });
  await shop.mustRun(`source add ${await cluster.push("app", manifests(job("0")))} -n shop --interval 24h`);
  await cluster.sleep(100_000);
  expect((await shop.gitSource("app")).state).toBe("Synced");
  await cluster.push("app", manifests(job("1")));
  await shop.run("source sync app");
  await cluster.sleep(100_000);
  expect(await shop.mustRun("get jobs -n shop -o name")).not.toContain("migrate");
  expect((await shop.gitSource("app")).status.error?.message).toContain("backoff limit");
});

scenario("a redeploy keeps a running service whose profile is inactive", async (shop, cluster) => {
  const files = composeFile(service("vpn"), service("tool", { profiles: ["debug"], network_mode: "service:vpn" }));
  await shop.deploy(files, { profiles: ["debug"] });
  const before = await shop.containerIds();
  await shop.deploy(files);
  await shop.mustRun(`source add ${await cluster.push("shop", files)} --prune`);
  expect([before.length, await shop.containerIds()]).toEqual([2, before]);
});

scenario("the command suggested for a drifted value restores the value from Git", async (shop, cluster) => {
  const url = await cluster.push(
    "app",
    manifests(configMap("git"), deployment({ envFrom: [{ configMapRef: { name: "git" } }] })),
  );
  await shop.mustRun(`source add ${url} -n shop --interval 24h`);
  await shop.mustRun("set env deployment/app -n shop a=edited");
  await shop.run("source sync app");
  const { state, status } = await shop.gitSource("app");
  expect(state).toBe("Drifted");
  await shop.mustRun(status.drift[0]?.override?.command.replace("wherry ", "") ?? "");
  await shop.mustRun("source sync app");
  await cluster.sleep(40_000);
  expect((await shop.gitSource("app")).state).toBe("Synced");
  expect((await cluster.containers("shop")).map(({ environment }) => environment.a)).toEqual(["git"]);
});

scenario("compose wait --timeout gives up on a running service without removing it", async (shop, cluster) => {
  await cluster.writeProjectFiles(
    projectDir,
    composeFile(service("task", { restart: "no", command: "sim sleep 30000 exit 3" })),
  );
  await shop.mustRun("compose up -d");
  const timedOut = await shop.run("compose wait --timeout 5 --down-project");
  expect([timedOut.code, timedOut.stderr]).toEqual([124, expect.stringContaining("still running after 5 s: task")]);
  expect((await shop.run("compose wait --timeout 60")).code).toBe(3);
});

scenario(
  "changing a source's interval while a commit awaits approval does not approve the commit",
  async (shop, cluster) => {
    const db = (directory: string) => composeFile(service("db", { volumes: [`./${directory}:/data`] }));
    await shop.mustRun(`source add ${await cluster.push("app", db("data"))} --interval 24h`);
    const before = await shop.containerIds();
    await cluster.push("app", db("other"));
    await shop.run("source sync app");
    expect(await shop.mustRun("source set app --interval 1h")).toMatch(/configured.*note: commit \w+ is waiting/s);
    expect((await shop.run("source sync app")).code).toBe(1);
    expect((await shop.run("source set app --interval 2h -e A=b")).stderr).toContain("--allow data:");
    const { spec, status } = await shop.gitSource("app");
    expect([spec.intervalSeconds, status.error?.reason]).toEqual([3600, "NeedsApproval"]);
    expect(await shop.containerIds()).toEqual(before);
    await shop.mustRun(`source approve app ${status.error?.commit?.id}`);
  },
);

scenario(
  "a dry run of a source's change names the variable and the hazard, and stores nothing",
  async (shop, cluster) => {
    const files = composeFile(service("app", { environment: { LEVEL: "$LEVEL" } }), service("other"));
    await shop.mustRun(`source add ${await cluster.push("shop", files)} -e LEVEL=first --interval 24h`);
    const before = await shop.gitSource("shop");
    const previewOf = (LEVEL: string | null) =>
      cluster.post("/wherry/v1/sources/shop", { variables: { LEVEL }, dryRun: true }, "PATCH");
    const changed = await previewOf("second-value");
    expect(changed).not.toContain("second-value");
    expect(JSON.parse(changed)).toMatchObject({
      edits: [{ lines: ["-", "+"].map((sign) => ({ sign, text: "Variable: LEVEL=***" })) }],
      services: [
        { name: "app", action: "change" },
        { name: "other", action: "unchanged" },
      ],
      hazards: [],
    });
    expect(JSON.parse(await previewOf(null))).toMatchObject({ hazards: [{ kind: "blank" }], problems: [] });
    expect(await shop.gitSource("shop")).toMatchObject({ revision: before.revision, variables: ["LEVEL"] });
  },
);
