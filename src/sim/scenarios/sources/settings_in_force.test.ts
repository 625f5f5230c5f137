/** Tests what the server tells the console about the saved settings that do not run. */
import { expect } from "bun:test";
import type { Preview } from "../../../apps/check/preview.ts";
import { deployPath, type PreviewResponse, type SavedApp } from "../../../apps/deploy/protocol/protocol.ts";
import { sourcesPath } from "../../../apps/sources/definition/sources_path.ts";
import { projectDir, type Shop, savedRequest, scenario } from "../shop.test_support.ts";

const files = { Dockerfile: "FROM base\nENV PROJECT=shop SERVICE=web\nEXPOSE 80\n" };
const crash = '["sim","exit","1"]';

const inForceOfSource = async (shop: Shop): Promise<SavedApp["inForce"]> =>
  JSON.parse(await shop.mustRun(`get --raw ${sourcesPath}/shop?inForce`)).inForce;

const savedLinesOf = (preview: Preview | undefined) =>
  preview?.savedEdits?.flatMap(({ lines }) => lines.map(({ sign, text }) => sign + text));

scenario(
  "a Git app keeps a password that is sent without its hash, and previews what it has only saved",
  async (shop, cluster) => {
    const patch = (body: object) => cluster.post(`${sourcesPath}/shop`, body, "PATCH");
    const line = (user: string) => `${user}:$2b$10$${user.charAt(0).repeat(53)}`;
    await shop.mustRun(
      `source add ${await cluster.push("shop", files)} --host shop.example.com --tls internal -e KEPT=1`,
    );
    await patch({ passwords: { "*": line("ada") } });
    await patch({ passwords: { "*": `ada:\n${line("bob")}` } });
    await shop.mustRun("source sync shop");
    await shop.mustRun("source pause shop");
    await patch({ variables: { COLOR: "green" }, startCommand: "sim serve" });
    const preview = JSON.parse(await patch({ variables: { OTHER: "1" }, dryRun: true }));
    expect(savedLinesOf(preview)?.sort()).toEqual([
      "+Start command: sim serve",
      "+Variable: COLOR=***",
      "-Variable: COLOR=***",
    ]);
    await patch({ passwords: { "*": line("eve") } });
    expect((await inForceOfSource(shop))?.settings.passwords).toEqual({ "*": `${line("ada")}\n${line("bob")}` });
  },
);

scenario("a Git app's start command is not in force after its rollback", async (shop, cluster) => {
  await shop.mustRun(`source add ${await cluster.push("shop", files)} -e LEVEL=1`);
  expect(await inForceOfSource(shop)).toMatchObject({ undeployedVariables: [] });
  await cluster.post(`${sourcesPath}/shop`, { variables: { LEVEL: "2" }, startCommand: "sim exit 1" }, "PATCH");
  await cluster.sleep(70_000);
  expect(await shop.releaseOutcomes()).toEqual(["3 deployed", "2 failed", "1 deployed"]);
  const inForce = await inForceOfSource(shop);
  expect([inForce?.settings.startCommand, inForce?.undeployedVariables]).toEqual([undefined, ["LEVEL"]]);
});

scenario(
  "a new password for the same user differs from the one in force while the build fails",
  async (shop, cluster) => {
    const setPassword = (hash: string) => {
      const body = { passwords: { "*": `ada:$2b$10$${hash.repeat(53)}` } };
      return cluster.post(`${sourcesPath}/shop`, body, "PATCH");
    };
    await shop.mustRun(`source add ${await cluster.push("shop", files)} --host shop.example.com --tls internal`);
    await setPassword("A");
    await shop.mustRun("source sync shop");
    const shown = (await shop.gitSource("shop")).spec.passwords;
    expect((await inForceOfSource(shop))?.settings.passwords).toEqual(shown);
    await cluster.push("shop", { Dockerfile: `${files.Dockerfile}RUN exit 1` });
    await setPassword("B");
    await cluster.sleep(30_000);
    expect((await inForceOfSource(shop))?.settings.passwords).toEqual({ "*": expect.stringContaining("AAAA") });
  },
);

scenario("the saved variables of a deploy whose release command has failed are not in force", async (shop, cluster) => {
  const read = async (): Promise<SavedApp> =>
    JSON.parse(await cluster.post(`${deployPath}/saved`, { namespace: "shop", name: "shop" }));
  await cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun("deploy --name shop -e LEVEL=1");
  expect((await read()).inForce).toBeUndefined();
  await shop.run(`deploy --name shop -e LEVEL=2 --release-command ${crash}`);
  const { request, inForce } = await read();
  expect(await shop.levelEnvByService()).toMatchObject({ web: "1" });
  expect([request?.variables?.LEVEL, inForce?.undeployedVariables]).toEqual(["2", ["LEVEL"]]);
  const edit = { ...request, releaseCommand: undefined, variables: { ...request?.variables, OTHER: "1" } };
  const { preview }: PreviewResponse = JSON.parse(await cluster.post(`${deployPath}/preview`, edit));
  expect(savedLinesOf(preview)).toEqual(["-Variable: LEVEL=***", "+Variable: LEVEL=***"]);
});

scenario("nothing is in force after a first deploy that has stopped halfway", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, files);
  await shop.run(`deploy --name shop -e LEVEL=1 --release-command ${crash}`);
  const { inForce }: SavedApp = JSON.parse(
    await cluster.post(`${deployPath}/saved`, { namespace: "shop", name: "shop" }),
  );
  expect([inForce?.settings.releaseCommand, inForce?.undeployedVariables]).toEqual([undefined, ["LEVEL"]]);
});

scenario("a variable that only the build uses is not in force until it has been built", async (shop, cluster) => {
  const compose = `services: { web: { build: { context: ., args: { TOKEN: "\${TOKEN}", KEPT: "\${KEPT}" } } } }`;
  await shop.mustRun(
    `source add ${await cluster.push("shop", { ...files, "compose.yaml": compose })} -e TOKEN=1 -e KEPT=1`,
  );
  await shop.mustRun("source pause shop");
  await cluster.sleep(2000);
  await cluster.post(`${sourcesPath}/shop`, { variables: { TOKEN: "2" } }, "PATCH");
  expect((await inForceOfSource(shop))?.undeployedVariables).toEqual(["TOKEN"]);
  await shop.mustRun("source resume shop");
  await cluster.sleep(30_000);
  expect((await inForceOfSource(shop))?.undeployedVariables).toEqual([]);
});

scenario("removing a saved variable on purpose is no hazard", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun("deploy --name shop -e LEVEL=1");
  const request = { ...(await savedRequest(cluster)), variables: {} };
  const { preview }: PreviewResponse = JSON.parse(await cluster.post(`${deployPath}/preview`, request));
  expect(preview?.hazards).toEqual([]);
});
