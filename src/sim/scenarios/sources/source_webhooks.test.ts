/**
 * Tests the push webhooks and commit statuses of Git sources (repositories that Wherry deploys from), on a simulated
 * server with a fake Git provider. A "delivery" is one webhook request. A commit gets the status "warning" if a newer
 * commit supersedes it.
 */
import { expect } from "bun:test";
import { createHmac } from "node:crypto";
import { WebhookSetup } from "../../../apps/sources/definition/webhook.ts";
import { consoleHostHeader } from "../../../wherry_api/networking/console_ingress.ts";
import { composeFile, image, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const filesOfVersion = (level: string, fields: object = {}) =>
  composeFile(service("web", { environment: { PROJECT: "shop", SERVICE: "web", LEVEL: level }, ...fields }));
const crashing = { command: "sim print private-text exit 1" };

const push = (shop: Shop, files: Record<string, string>) => shop.cluster.push("team/shop", files);
const enableWebhook = async (shop: Shop, flags = "") =>
  WebhookSetup.parse(JSON.parse((await shop.run(`source webhook shop -o json${flags}`)).stdout));
const sourceResourceVersion = (shop: Shop) =>
  shop.mustRun("get secret wherry-source-shop -n kube-system -o jsonpath={.metadata.resourceVersion}");

async function addSource(shop: Shop): Promise<WebhookSetup> {
  await shop.mustRun(`source add ${await push(shop, filesOfVersion("1"))} --interval 24h`);
  await shop.cluster.sleep(150_000);
  return enableWebhook(shop);
}

/** Sends a delivery as GitHub does, through the console's hostname. Returns the status and the body. */
async function deliver(shop: Shop, { path, secret }: WebhookSetup, commitId: string, event = "push"): Promise<string> {
  const body = JSON.stringify({ ref: "refs/heads/main", after: commitId });
  const headers = {
    [consoleHostHeader]: "1",
    "content-type": "application/json",
    "x-github-event": event,
    "x-hub-signature-256": `sha256=${createHmac("sha256", secret).update(body).digest("hex")}`,
  };
  const request = new Request(`https://console.example.com${path}`, { method: "POST", headers, body });
  const response = await shop.cluster.node.http.fetch(6443, request);
  return `${response.status} ${await response.text()}`;
}

/**
 * Enables commit statuses, and returns the fake provider. `states()` returns one string per commit with the states that
 * were reported for it, such as "pending success".
 */
async function connectProvider(shop: Shop, type = "forgejo") {
  const received: { url: string; body: string }[] = [];
  const states = () =>
    [...Map.groupBy(received, ({ url }) => url).values()].map((all) =>
      [...new Set(all.map(({ body }) => JSON.parse(body).state))].join(" "),
    );
  const provider = { httpStatus: 201, received, states };
  shop.cluster.node.internet = {
    fetch: async (url, init) => {
      if (provider.httpStatus === 201) received.push({ url, body: String(init?.body) });
      return Response.json({ message: "private-text", pipeline_id: 7 }, { status: provider.httpStatus });
    },
  };
  await shop.cluster.writeProjectFiles(projectDir, { token: "\ufeffprivate-token\r\n" });
  await shop.mustRun(`source commit-status shop --token-file token --provider ${type}`);
  return provider;
}

scenario("a delivery triggers a poll only if it is correctly signed and not a duplicate", async (shop, cluster) => {
  const hook = await addSource(shop);
  expect(await enableWebhook(shop)).toEqual(hook);
  expect(await deliver(shop, hook, "a")).toStartWith("202");
  await cluster.sleep(5000);
  await push(shop, filesOfVersion("2"));
  const before = await sourceResourceVersion(shop);
  const denied = await deliver(shop, { ...hook, path: hook.path.replace("shop", "absent") }, "b");
  expect(denied).toStartWith("401");
  for (let count = 0; count < 100; count++) {
    expect(await deliver(shop, { ...hook, secret: "wrong" }, "b")).toBe(denied);
    expect(await deliver(shop, hook, "a")).toMatch(/^200.*already received/);
  }
  expect([await shop.levelEnvByService(), await sourceResourceVersion(shop)]).toEqual([{ web: "1" }, before]);
  for (let count = 0; count < 70; count++) await deliver(shop, hook, `c${count}`, "issues");
  const duplicateResponses = await Promise.all([deliver(shop, hook, "b"), deliver(shop, hook, "b")]);
  expect(duplicateResponses.map((text) => text.slice(0, 3)).sort()).toEqual(["200", "202"]);
  await cluster.sleep(40_000);
  expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  expect(await shop.mustRun("source show shop")).toMatch(/Webhook: +push accepted \(github/);

  const rotated = await enableWebhook(shop, " --rotate");
  expect(await deliver(shop, hook, "d")).toBe(denied);
  const burst = await Promise.all(Array.from({ length: 70 }, (_, index) => deliver(shop, rotated, `e${index}`)));
  expect(new Set(burst.map((text) => text.slice(0, 3)))).toEqual(new Set(["202", "429"]));
  await shop.mustRun("source webhook shop --disable");
  expect(await deliver(shop, rotated, "f")).toBe(denied);
  expect(await deliver(shop, { ...hook, secret: "none" }, "f")).toBe(denied);
});

scenario(
  "a delivery that arrives during a deploy is not lost, and its commit supersedes the commit being deployed",
  async (shop, cluster) => {
    const hook = await addSource(shop);
    const provider = await connectProvider(shop);
    const filesWithSlowJob = (level: string) =>
      composeFile(
        service("step", { restart: "no", command: "sim sleep 20000 exit 0" }),
        service("web", {
          environment: { PROJECT: "shop", SERVICE: "web", LEVEL: level },
          depends_on: { step: { condition: "service_completed_successfully" } },
        }),
      );
    await push(shop, filesWithSlowJob("2"));
    await deliver(shop, hook, "a");
    await cluster.sleep(5000);
    expect((await shop.gitSource("shop")).status.applying).toBeDefined();
    await push(shop, filesWithSlowJob("3"));
    await deliver(shop, hook, "b");
    await cluster.sleep(240_000);
    expect(await shop.levelEnvByService()).toEqual({ web: "3" });
    expect(provider.states()).toEqual(["success", "pending warning", "pending success"]);
  },
);

scenario("a delivery neither redeploys a rolled-back commit nor resumes a paused source", async (shop, cluster) => {
  const hook = await addSource(shop);
  const provider = await connectProvider(shop);
  const { revision } = await shop.gitSource("shop");
  await push(shop, filesOfVersion("2", crashing));
  await deliver(shop, hook, "a");
  await cluster.sleep(300_000);
  const outcomes = await shop.releaseOutcomes();
  await deliver(shop, hook, "b");
  await cluster.sleep(30_000);
  expect(await shop.gitSource("shop")).toMatchObject({ revision, status: { error: { reason: "RolledBack" } } });
  await shop.mustRun("source pause shop");
  await push(shop, filesOfVersion("3"));
  expect(await deliver(shop, hook, "c")).toMatch(/^200.*paused/);
  expect([await shop.levelEnvByService(), await shop.releaseOutcomes()]).toEqual([{ web: "1" }, outcomes]);
  expect(provider.states()).toEqual(["success", "pending failure"]);
  expect(JSON.stringify(provider.received)).not.toContain("private");
});

scenario(
  "if sending a commit status fails, the error is shown, the deploy succeeds, and the status is resent after a restart",
  async (shop, cluster) => {
    const hook = await addSource(shop);
    const provider = await connectProvider(shop);
    provider.httpStatus = 401;
    expect((await shop.run("source commit-status shop --token-file token --status-name other")).code).toBe(1);
    await push(shop, filesOfVersion("2"));
    await deliver(shop, hook, "a");
    await cluster.sleep(150_000);
    expect(await shop.gitSource("shop")).toMatchObject({ state: "Synced", commitStatus: { context: "wherry/shop" } });
    expect(await shop.mustRun("source show shop")).toMatch(/Report error:.*HTTP status 401/);
    provider.httpStatus = 201;
    await cluster.restartServer();
    await cluster.sleep(30_000);
    expect((await shop.gitSource("shop")).commitStatus?.error).toBeUndefined();
    await shop.mustRun(`source set shop --url ${await cluster.push("team/other", filesOfVersion("3"))}`);
    expect((await shop.gitSource("shop")).commitStatus?.error).toContain("URL has changed");
    expect(provider.states()).toEqual(["success", "success"]);
    await shop.mustRun("source commit-status shop --disable");
    expect((await shop.gitSource("shop")).commitStatus).toBeUndefined();
  },
);

scenario("a user who may only read and sync a source cannot see or change its secrets", async (shop, cluster) => {
  const hook = await addSource(shop);
  await connectProvider(shop);
  const rules = [{ apiGroups: ["wherry"], resources: ["sources"], verbs: ["get", "list", "patch"] }];
  await cluster.post("/apis/rbac.authorization.k8s.io/v1/namespaces/shop/roles", { metadata: { name: "sync" }, rules });
  await shop.mustRun("create rolebinding sync -n shop --role sync --user reader");
  for (const command of [
    "webhook shop",
    "webhook shop --disable",
    "commit-status shop --token-file token",
    "commit-status shop --disable",
  ]) {
    expect((await shop.run(`source ${command} --as reader`)).stderr).toContain("cannot update");
    expect((await shop.run(`source ${command} --as stranger`)).stderr).toContain("there is no source");
  }
  const shown = await shop.mustRun("source show shop -o json --as reader");
  for (const secret of [hook.secret, hook.path, "private-token"]) expect(shown).not.toContain(secret);
});

scenario("a delivery cancels an older build, and does not repeat a failed one", async (shop, cluster) => {
  const hook = await addSource(shop);
  const provider = await connectProvider(shop);
  const pushBuild = async (step: string) => {
    await push(shop, {
      ...filesOfVersion("2", { image: undefined, build: "." }),
      Dockerfile: `FROM ${image}\nRUN ${step}`,
    });
    await deliver(shop, hook, step);
    await cluster.sleep(20_000);
  };
  await pushBuild("hang");
  await pushBuild("exit 1");
  await deliver(shop, hook, "again");
  await cluster.sleep(20_000);
  expect(cluster.node.builder.builds).toHaveLength(2);
  await pushBuild("sleep 30");
  // Pausing the source cancels the build. No newer commit exists, so this commit must not get the status "warning".
  await shop.mustRun("source pause shop");
  await cluster.sleep(5000);
  await shop.mustRun("source resume shop");
  await cluster.sleep(150_000);
  expect(provider.states()).toEqual(["success", "pending warning", "pending failure", "pending success"]);
});

scenario("a crashing version is still rolled back if the next commit changes no workload", async (shop, cluster) => {
  const hook = await addSource(shop);
  const provider = await connectProvider(shop);
  const files = filesOfVersion("2", { command: "sim sleep 30000 exit 1" });
  await push(shop, files);
  await deliver(shop, hook, "a");
  await cluster.sleep(15_000);
  await push(shop, { ...files, "README.md": "text" });
  await deliver(shop, hook, "b");
  await cluster.sleep(600_000);
  expect(provider.states()).toEqual(["success", "pending warning", "pending failure"]);
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
});

const interventions: Record<string, (shop: Shop) => Promise<unknown>> = {
  "its rollout is undone": (shop) => shop.mustRun("rollout undo deployment/web -n shop"),
  "its app is stopped": (shop) => shop.mustRun("scale deployment/web -n shop --replicas 0"),
  "a rollback, a server restart and an invalid commit": async (shop) => {
    await shop.mustRun("rollback shop");
    await shop.cluster.restartServer();
    await push(shop, { "compose.yaml": "[" });
    await shop.run("source resume shop");
  },
};
for (const [title, intervene] of Object.entries(interventions))
  scenario(`a crashing commit stays failed after ${title}`, async (shop, cluster) => {
    const hook = await addSource(shop);
    await shop.mustRun("source set shop --no-auto-rollback");
    const provider = await connectProvider(shop);
    await push(shop, filesOfVersion("2", crashing));
    await deliver(shop, hook, "a");
    await cluster.sleep(120_000);
    const [failedRelease] = await shop.releaseOutcomes();
    await intervene(shop);
    await cluster.sleep(180_000);
    expect(provider.states()[1]).toBe("pending failure");
    expect(await shop.releaseOutcomes()).toContain(failedRelease ?? "");
  });

scenario(
  "on GitLab, a commit's final status is sent to the same pipeline as its running status",
  async (shop, cluster) => {
    const hook = await addSource(shop);
    await shop.mustRun("source set shop --ref main");
    const provider = await connectProvider(shop, "gitlab");
    await push(shop, filesOfVersion("2"));
    await deliver(shop, hook, "a");
    await cluster.sleep(10_000);
    await cluster.restartServer();
    await cluster.sleep(150_000);
    expect(provider.received.slice(-2).map(({ body }) => JSON.parse(body))).toMatchObject([
      { state: "running", ref: "main" },
      { state: "success", pipeline_id: 7 },
    ]);
  },
);

scenario("a superseded commit's status is sent later if the token temporarily has no access", async (shop, cluster) => {
  const hook = await addSource(shop);
  const provider = await connectProvider(shop);
  for (const level of ["2", "3"]) {
    await push(shop, filesOfVersion(level));
    await deliver(shop, hook, level);
    await cluster.sleep(10_000);
    provider.httpStatus = 404;
  }
  provider.httpStatus = 201;
  await cluster.sleep(150_000);
  expect(provider.states()[1]).toBe("pending warning");
});
