/**
 * Tests rollouts and rollbacks through the web console's deploy API. A hazard is a risky change that the user must
 * confirm by listing its ID in `allow`. The environment variable LEVEL shows which version is running.
 */
import { expect } from "bun:test";
import { deployPath, type PreviewResponse, type RollbackPreview } from "../../../apps/deploy/protocol/protocol.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const id = { type: "compose", namespace: "shop", name: "shop" };
const files = (level: string, extraFields: object = {}) =>
  composeFile(service("web", { environment: { PROJECT: "shop", SERVICE: "web", LEVEL: level }, ...extraFields }));
const post = ({ cluster }: Shop, action: string, body: object) => cluster.post(`${deployPath}/${action}`, body);
const previewRollback = async (shop: Shop, releaseNumber: number): Promise<RollbackPreview> =>
  JSON.parse(await post(shop, "preview-rollback", { id, number: releaseNumber }));

scenario("a rollback is rejected if its preview is out of date or a hazard is unconfirmed", async (shop) => {
  await shop.deploy(files("1"));
  await shop.deploy(files("2"));
  const stale = await previewRollback(shop, 1);
  await shop.deploy(files("3"));
  expect(await post(shop, "rollback", { id, number: 1, digest: stale.preview?.digest })).toContain("out of date");
  await shop.deploy(files("4", { volumes: ["./data:/data"] }));
  expect(await post(shop, "rollback", { id, number: 1 })).toContain('"hazards":[');
  expect(await shop.levelEnvByService()).toEqual({ web: "4" });
  const allow = (await previewRollback(shop, 1)).preview?.hazards.map((hazard) => hazard.id);
  expect(await post(shop, "rollback", { id, number: 1, allow })).toContain('"isOk":true');
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  expect(await post(shop, "release-log", { id, number: 1 })).toContain("Deployment web created");
  expect((await previewRollback(shop, 9)).problem).toContain("has no release 9");
});

scenario("a rollback pauses the app's Git source, but previewing a rollback does not", async (shop, cluster) => {
  await shop.mustRun(`source add ${await cluster.push("app", files("$LEVEL"))} -e LEVEL=1`);
  await shop.mustRun("source set app -e LEVEL=2");
  const { preview, source } = await previewRollback(shop, 1);
  expect([source, (await shop.gitSource("app")).state]).toEqual(["app", "Synced"]);
  expect(await post(shop, "rollback", { id, number: 1, digest: preview?.digest })).toContain('"isOk":true');
  expect([await shop.levelEnvByService(), (await shop.gitSource("app")).state]).toEqual([{ web: "1" }, "Paused"]);
});

scenario("a service gets no startup probe if its port was only guessed from the image name", async (shop) => {
  const previewOf = (fields: object) => {
    const text = composeFile(service("metrics", fields))["compose.yaml"];
    return post(shop, "preview", { files: [{ path: "compose.yaml", text }] });
  };
  expect(await previewOf({ expose: [9187] })).toContain("startupProbe");
  expect(await previewOf({ image: "postgres-exporter:1" })).not.toContain("startupProbe");
});

scenario("a preview says what happens to each service, and a dry run says the same", async (shop, cluster) => {
  const project = (level: string, ...others: object[]) => {
    const environment = { LEVEL: level };
    const services = [
      service("web", { environment, expose: [80] }),
      service("worker", { environment }),
      service("db", { environment, volumes: ["./db:/data"] }),
      service("cache"),
    ];
    return composeFile(...services, ...others);
  };
  const outcomesOf = async (texts: Record<string, string>, options: object = {}) => {
    const request = { files: Object.entries(texts).map(([path, text]) => ({ path, text })), ...options };
    const { preview }: PreviewResponse = JSON.parse(await post(shop, "preview", request));
    return Object.fromEntries(preview?.services?.map(({ name, text }) => [name, text]) ?? []);
  };
  const first = project("1", service("old", { volumes: ["./old:/data"] }));
  await shop.deploy(first);
  const second = project("2", service("added"));
  const expected = {
    web: "updates without downtime",
    worker: "restarts",
    db: "restarts; keeps its data",
    cache: "unchanged",
    added: "new",
    old: "not in the files; keeps running",
  };
  expect(await outcomesOf(second)).toEqual(expected);
  expect((await outcomesOf(second, { prune: true })).old).toBe("removed; its data stays");
  expect((await outcomesOf(first, { schedules: { "web/tidy": "@daily true" } })).web).toBe("changes without a restart");
  expect((await outcomesOf(first, { recreate: true })).cache).toBe("restarts");
  const moved = { "compose.yaml": second["compose.yaml"].replace("./db:", "./other:") };
  expect((await outcomesOf(moved)).db).toBe("restarts; may not keep its data");
  await cluster.writeProjectFiles(projectDir, second);
  const { stdout, stderr } = await shop.run("deploy --name shop --dry-run");
  for (const line of Object.entries(expected)) expect(stderr).toContain(`${line.join(": ")}\n`);
  // A script gets only the objects, and no content of a file.
  expect(stdout).toMatch(/^([A-Z]\w+ \S+: \w+\n)+$/);
  expect(stderr).not.toContain("compose.yaml: changed");
  await shop.mustRun("compose -p shop stop cache");
  expect((await outcomesOf(first)).cache).toBe("starts");
});
