/**
 * Tests how the web console's deploy API builds images from uploaded files. The console first requests a preview, and
 * then deploys with the preview's digest. A hazard is a risky change that the user must confirm by listing its ID in
 * `allow`. IDs that start with "blank:" mean that a saved value would be lost.
 */

import { expect } from "bun:test";
import { type DeployRequest, deployPath, type PreviewResponse } from "../../../apps/deploy/protocol/protocol.ts";
import { composeFile, projectDir, type Shop, savedRequest, scenario, service } from "../shop.test_support.ts";

const appRequest = (step: string, level = "1"): DeployRequest => ({
  name: "shop",
  variables: { LEVEL: level },
  files: [{ path: "Dockerfile", text: `FROM base\nENV PROJECT=shop SERVICE=web\nEXPOSE 80\n${step}` }],
});
const post = ({ cluster }: Shop, action: string, body: object) => cluster.post(`${deployPath}/${action}`, body);
const preview = async (shop: Shop, request: DeployRequest): Promise<PreviewResponse> =>
  JSON.parse(await post(shop, "preview", request));
const deploy = async (shop: Shop, request: DeployRequest) =>
  post(shop, "apply", { ...request, digest: (await preview(shop, request)).preview?.digest });
const successMarker = '"isOk":true';

scenario("changing a variable does not rebuild the image, even after a rollback", async (shop, cluster) => {
  const { builds } = cluster.node.builder;
  expect(await preview(shop, appRequest("RUN echo one"))).toMatchObject({
    isDockerfileApp: true,
    servicesToBuild: ["web"],
  });
  expect(builds).toHaveLength(0);
  expect(await deploy(shop, appRequest("RUN echo one"))).toMatch(/"type":"build".*one.*"isOk":true/s);
  const { changes = [] } = (await preview(shop, appRequest("RUN echo one"))).preview ?? {};
  expect(new Set(changes.map(({ action }) => action))).toEqual(new Set(["unchanged"]));
  expect(await deploy(shop, appRequest("RUN echo one", "2"))).toContain(successMarker);
  expect(builds).toHaveLength(1);
  expect(await deploy(shop, appRequest("RUN echo two", "2"))).toContain(successMarker);
  await shop.mustRun("rollback shop");
  expect(await deploy(shop, appRequest("RUN echo one", "3"))).toContain(successMarker);
  await cluster.sleep(30_000);
  expect([builds.length, await shop.levelEnvByService()]).toEqual([2, { web: "3" }]);
  expect(await deploy(shop, { ...appRequest("RUN echo one", "3"), recreate: true })).toContain(successMarker);
  expect(builds).toHaveLength(3);
});

scenario(
  "a failed build is recorded as a failed release, and changes neither the app nor its saved files",
  async (shop, cluster) => {
    await deploy(shop, appRequest(""));
    const before = [await shop.containerIds(), await savedRequest(cluster)];
    expect(await deploy(shop, appRequest("RUN exit 1"))).toMatch(/cannot build web.*"isOk":false/s);
    expect([await shop.containerIds(), await savedRequest(cluster)]).toEqual(before);
    expect(await shop.releaseOutcomes()).toEqual(["2 failed", "1 deployed"]);
    const id = { type: "compose", namespace: "shop", name: "shop" };
    expect(await post(shop, "release-log", { id, number: 2 })).toContain("exit 1");
  },
);

scenario("a built image that crashes is rolled back", async (shop) => {
  await deploy(shop, appRequest(""));
  const events = await deploy(shop, appRequest("CMD sim print oops exit 1", "2"));
  expect(events).toMatch(/oops.*Rolled back .* release 1.*"isOk":false/s);
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
});

scenario(
  "a deploy is rejected if its preview is out of date, either before or after the build",
  async (shop, cluster) => {
    await deploy(shop, appRequest(""));
    const digest = (await preview(shop, appRequest("RUN sleep 60"))).preview?.digest;
    expect(await post(shop, "apply", { ...appRequest("RUN echo other"), digest })).toContain("out of date");
    expect(cluster.node.builder.builds).toHaveLength(1);
    const slowDeploy = post(shop, "apply", { ...appRequest("RUN sleep 60"), digest });
    await cluster.sleep(5000);
    expect(await deploy(shop, appRequest("", "2"))).toContain(successMarker);
    expect(await slowDeploy).toMatch(/"type":"build".*out of date/s);
    expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  },
);

scenario("the user can confirm a hazard that is detected only after the build", async (shop) => {
  await deploy(shop, appRequest("VOLUME /data"));
  const request = { ...appRequest(""), digest: (await preview(shop, appRequest(""))).preview?.digest };
  const id = /"hazards":.*?"id":"([^"]+)"/.exec(await post(shop, "apply", request))?.[1];
  expect(id).toBeDefined();
  expect(await post(shop, "apply", { ...request, allow: [id] })).toContain(successMarker);
});

scenario("only the Compose service whose context has changed is built", async (shop) => {
  const text = "name: shop\nservices: {web: {build: web}, worker: {build: worker}}";
  const project = (step: string) => [
    { path: "compose.yaml", text },
    { path: "web/Dockerfile", text: `FROM base\n${step}` },
    { path: "worker/Dockerfile", text: "FROM base" },
  ];
  expect((await preview(shop, { files: project("").slice(0, 2) })).problem).toContain("cannot build worker");
  expect(await deploy(shop, { files: project("") })).toContain(successMarker);
  expect((await preview(shop, { files: project("RUN echo new") })).servicesToBuild).toEqual(["web"]);
});

scenario("a domain adds an Ingress with the chosen TLS mode", async (shop) => {
  const response = await preview(shop, { ...appRequest(""), host: "shop.example.com", tls: "internal" });
  const ingress = JSON.stringify(response.preview?.changes.find(({ object }) => object.kind === "Ingress"));
  for (const text of ["shop.example.com", "internal"]) expect(ingress).toContain(text);
});

scenario(
  "deploying a pasted Dockerfile requires confirmation if it would remove a variable from the app",
  async (shop, cluster) => {
    const request = { ...appRequest(""), variables: {} };
    await cluster.writeProjectFiles(projectDir, { Dockerfile: request.files[0]?.text ?? "" });
    await shop.mustRun("deploy --name shop -e LEVEL=1");
    expect(await deploy(shop, request)).toContain('"id":"blank:web:LEVEL"');
    expect(await deploy(shop, { ...request, allow: ["blank:web:LEVEL"] })).toContain(successMarker);
    expect((await preview(shop, request)).preview?.hazards).toEqual([]);
  },
);

scenario("wherry deploy keeps the domain and the variables that the console has changed", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { Dockerfile: appRequest("").files[0]?.text ?? "" });
  await shop.mustRun("deploy --name shop -e LEVEL=1");
  expect(await deploy(shop, { ...appRequest("", "2"), host: "new.example.com" })).toContain(successMarker);
  await shop.mustRun("deploy --name shop");
  expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  expect(await shop.mustRun("get ingress -n shop")).toContain("new.example.com");
});

scenario(
  "a domain set in the console is not silently removed by `compose up` or a new Git source",
  async (shop, cluster) => {
    const files = composeFile(service("web", { expose: [80] }));
    const request = { files: [{ path: "compose.yaml", text: files["compose.yaml"] }], host: "shop.example.com" };
    expect(await deploy(shop, request)).toContain(successMarker);
    await cluster.writeProjectFiles(projectDir, files);
    await shop.mustRun("compose up -d");
    expect(await shop.mustRun("get ingress -n shop")).toContain("shop.example.com");
    const outcome = await shop.mustRun(`source add ${await cluster.push("app", files)}`).catch(String);
    expect(outcome).toContain("blank:settings:shop");
  },
);

for (const host of [undefined, "shop.example.com"])
  scenario(`an uploaded .env replaces a saved variable only if confirmed (domain: ${host ?? "none"})`, async (shop) => {
    const environment = { PROJECT: "shop", SERVICE: "web", LEVEL: "$LEVEL" };
    const files = { ...composeFile(service("web", { expose: [80], environment })), ".env": "LEVEL=1" };
    const request = { host, files: Object.entries(files).map(([path, text]) => ({ path, text })) };
    expect(await deploy(shop, { ...request, variables: { LEVEL: "2" } })).toContain(successMarker);
    expect(await deploy(shop, request)).toContain('"id":"blank:.env:LEVEL"');
    expect(await deploy(shop, { ...request, allow: ["blank:.env:LEVEL"] })).toContain(successMarker);
    expect((await preview(shop, request)).preview?.hazards).toEqual([]);
  });
