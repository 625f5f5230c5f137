/** Tests the apps that run an image without a file of their own. */
import { expect } from "bun:test";
import { imageAppFiles } from "../../../wherry_api/deploy/image_app.ts";
import { composeFile, image, projectDir, type Shop, savedRequest, scenario, service } from "../shop.test_support.ts";

const identity = "-e PROJECT=shop -e SERVICE=web";
const field = async (shop: Shop, object: string, path: string) =>
  (await shop.run(`get ${object} -n shop -o jsonpath={${path}}`)).stdout;
const webImage = (shop: Shop) => field(shop, "deployment/web", ".spec.template.spec.containers[0].image");

async function failureOf(shop: Shop, line: string): Promise<string> {
  const { code, stderr } = await shop.run(line);
  expect(code, stderr).not.toBe(0);
  return stderr;
}

scenario("an image is an app with settings and releases, whatever the directory holds", async (shop, cluster) => {
  for (const name of ["postgres:17-trixie", "other:2"]) cluster.node.docker.addRegistryImage(name);
  cluster.node.docker.programs.set("pg_isready", () => ["sim", "exit", "0"]);
  await cluster.writeProjectFiles(projectDir, { ...composeFile(service("stray")), ".env": "LEVEL=9" });
  const settings = `--host shop.example.com --port 80 --with postgres -v data:/data --release-command ["sim","exit","0"]`;
  await shop.mustRun(`deploy --image ${image} --name shop ${identity} -e LEVEL=1 ${settings}`);
  expect(await field(shop, "deployments", ".items[*].metadata.name")).toBe("postgres web");
  expect(await field(shop, "job/release", ".spec.template.spec.containers[0].image")).toBe(image);
  expect(await shop.mustRun(`deploy --image ${image} --name shop`)).toContain("up to date");
  expect(await shop.mustRun("deploy --name shop --print-compose")).toContain(`image: ${image}`);
  await shop.mustRun("deploy --name shop -e LEVEL=2");
  expect(await shop.levelEnvByService()).toMatchObject({ web: "2" });
  const request = { ...(await savedRequest(cluster)), ...imageAppFiles("other:2") };
  const { preview } = JSON.parse(await cluster.post("/wherry/v1/deploy/preview", request));
  expect(preview.edits).toEqual([
    { action: "changed", lines: expect.arrayContaining([{ sign: "+", text: "Image: other:2" }]) },
  ]);
  await failureOf(shop, "deploy --image missing:3 --name shop");
  expect(await webImage(shop)).toBe(image);
  await shop.mustRun("deploy --image other:2 --name shop");
  expect([await webImage(shop), await field(shop, "ingress", "..host")]).toEqual(["other:2", "shop.example.com"]);
  await shop.mustRun("env shop NEW=1");
  expect(await failureOf(shop, "env shop SERVICE_PASSWORD_POSTGRES=new")).toContain("--allow blank:postgres:password");
  await shop.mustRun("rollback shop 2");
  await shop.mustRun("deploy --name shop -e LEVEL=3");
  expect(await webImage(shop)).toBe(image);
  expect(await savedRequest(cluster)).toMatchObject({ ...imageAppFiles(image), databases: { postgres: "" } });
});

scenario(
  "an image takes over a Dockerfile app with its settings, and the directory takes it back",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, { Dockerfile: "FROM base\nARG A\nEXPOSE 80" });
    await shop.mustRun(`deploy ${identity} -e LEVEL=1 --build-arg A=1 -v data:/data`);
    await shop.mustRun(`deploy --image ${image} --name shop`);
    await shop.mustRun("deploy --name shop -e LEVEL=2");
    expect([await webImage(shop), await shop.levelEnvByService()]).toEqual([image, { web: "2" }]);
    await shop.mustRun("deploy . --name shop");
    expect(await webImage(shop)).not.toBe(image);
    expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  },
);

scenario("--image rejects what it cannot honour", async (shop) => {
  const deploy = (rest: string) => failureOf(shop, `deploy --image ${image} ${rest}`.trim());
  expect(await deploy("")).toContain("add --name APP");
  expect(await deploy(". --name shop")).toContain("cannot be combined with DIR");
  expect(await failureOf(shop, "deploy --image https://a/b --name shop")).toContain("is not an image's name");
  expect(await deploy("--name shop --build-arg A=1")).toContain("--build-arg has no effect");
  expect(await deploy("--name shop -v ./site:/www")).toContain("has no directory");
  await shop.deploy(composeFile(service("web")));
  expect(await deploy("--name shop")).toContain("shop is deployed from a Compose file");
});

scenario("--image deploys a tag that was pushed again, and a change of a setting does not", async (shop, cluster) => {
  const { docker } = cluster.node;
  const tag = "registry.example.com/shop:main";
  const push = (digit: string) => docker.movedTags.set(tag, `sha256:${digit.repeat(64)}`);
  const running = () => field(shop, "pods", ".items[*].status.containerStatuses[0].imageID");
  docker.addRegistryImage(tag);
  await cluster.writeProjectFiles(projectDir, { "notes.txt": "" });
  push("1");
  await shop.mustRun(`deploy --image ${tag} --name shop --update-order stop-first ${identity}`);
  push("2");
  await shop.mustRun("env shop LEVEL=2");
  expect(await running()).toEndWith("1111");
  await shop.mustRun(`deploy --image ${tag} --name shop`);
  expect(await running()).toEndWith("2222");
  expect(await field(shop, "deployment/web", ".spec.strategy.type")).toBe("Recreate");
  await shop.mustRun("remove shop --yes");
  await shop.mustRun("deploy --name shop");
  expect(await running()).toEndWith("2222");
});
