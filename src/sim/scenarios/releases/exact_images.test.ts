/** Tests that an app runs the images of its release, whatever happens to their tags. */
import { expect, spyOn } from "bun:test";
import { imagePullLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { isExactName } from "../../../wherry_api/deploy/exact_images.ts";
import { composeFile, image, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const runningId = async (shop: Shop, selector = "app.kubernetes.io/name=web") =>
  (await shop.mustRun(`get pods -n shop -l ${selector} -o jsonpath={..containerStatuses[0].imageID}`)).replace(
    "docker://",
    "",
  );

scenario("only a deploy follows a moved tag, and only if the owner has moved it", async (shop, cluster) => {
  const { docker } = cluster.node;
  const file = composeFile(service("web", { volumes: ["data:/data"] }))["compose.yaml"];
  await cluster.writeProjectFiles(projectDir, { "compose.yaml": `${file}\nvolumes: {data: {}}` });
  await shop.mustRun("compose up -d");
  await cluster.sleep(2000);
  const first = await runningId(shop);
  const containers = await shop.containerIds();

  // A plain pod pulls the registry's new image, and so moves the node's tag.
  const pulled = `sha256:${"2".repeat(64)}`;
  docker.movedTags.set(image, pulled);
  await shop.mustRun(`run plain -n shop --image ${image} --image-pull-policy Always`);
  await cluster.sleep(6000);
  expect(await runningId(shop, "run=plain")).toEndWith(pulled);
  await shop.mustRun("delete pod plain -n shop");
  await shop.mustRun("compose up -d");
  expect(await shop.containerIds()).toEqual(containers);
  for (const command of ["compose down", "compose up -d"]) await shop.mustRun(command);
  expect(await runningId(shop)).toBe(first);

  docker.moveTag(image);
  await shop.mustRun("delete pods --all -n shop");
  await cluster.sleep(5000);
  expect(await runningId(shop)).toBe(first);
  expect(await shop.mustRun("compose up --dry-run")).toContain("Deployment web: change");
  expect((await shop.run("compose up -d")).stderr).toContain("Service web Recreated");
  expect(await runningId(shop)).toBe(docker.image(image)?.id ?? "");
  await shop.mustRun("rollback shop");
  expect(await runningId(shop)).toBe(first);
  expect(await shop.mustRun("compose ps")).toContain(image);
});

scenario("a pod that only pulls an image asks the registry once", async (shop, cluster) => {
  const name = "registry.example.com/web:latest";
  cluster.node.docker.addRegistryImage(name);
  const pull = spyOn(cluster.node.docker, "pull");
  await shop.mustRun(`run pull -n default --image ${name} --labels ${imagePullLabel}=strict`);
  await cluster.sleep(20_000);
  expect(pull).toHaveBeenCalledTimes(1);
});

scenario("--pull does not replace a restored image with the node's local tag", async (shop, cluster) => {
  const { docker } = cluster.node;
  docker.addImage("local:1");
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { image: "local:1" })));
  await shop.mustRun("deploy");
  await shop.mustRun("backup schedule @yearly --to /mnt/backups");
  await cluster.sleep(40_000);
  const saved = await runningId(shop);
  docker.moveTag("local:1");
  await shop.mustRun("restore /mnt/backups -n shop --in-place");
  await shop.mustRun("deploy --pull");
  expect(await runningId(shop)).toBe(saved);
});

scenario(
  "an image for another CPU is refused before any change, unless the service is emulated",
  async (shop, cluster) => {
    const { docker } = cluster.node;
    const deploy = async (fields: object, flags = "") => {
      await cluster.writeProjectFiles(projectDir, composeFile(service("web", fields)));
      return shop.run(`deploy${flags}`);
    };
    const publish = (tag: string, digit: string, architecture: string) => {
      docker.addRegistryImage(tag);
      docker.movedTags.set(tag, `sha256:${digit.repeat(64)}`);
      docker.registryPlatforms.set(tag, { architecture });
    };
    const one = "registry.example.com/web:1";
    const two = "registry.example.com/web:2";
    const three = "registry.example.com/web:3";
    publish(one, "1", "amd64");
    expect((await deploy({ image: one })).code).toBe(0);
    const containers = await shop.containerIds();

    publish(one, "2", "arm64");
    publish(two, "3", "arm64");
    const refusals = [await deploy({ image: one }, " --pull"), await deploy({ image: two, platform: "linux/amd64" })];
    // A change of a variable does not follow the tag that the refused pull has moved, but one that the owner has.
    expect((await deploy({ image: one })).code).toBe(0);
    docker.moveTag(one);
    refusals.push(await deploy({ image: one }));
    for (const { code, stderr } of refusals) {
      expect(stderr).toMatch(
        /nothing was changed, because .* is built for linux\/arm64, but web runs on .* linux\/amd64/,
      );
      expect(code).toBe(1);
    }
    expect(await shop.containerIds()).toEqual(containers);

    expect((await deploy({ image: two, platform: "linux/arm64/v8" })).code).toBe(0);
    publish(three, "4", "arm64");
    expect((await deploy({ image: three })).code).toBe(0);
    publish(three, "5", "arm64");
    expect((await deploy({ image: three }, " --pull")).code).toBe(0);
    expect(await runningId(shop)).toBe(`sha256:${"5".repeat(64)}`);
  },
);

scenario("if a tag has left its registry, --pull says how to update the other services", async (shop, cluster) => {
  const { docker } = cluster.node;
  const gone = "registry.example.com/gone:1";
  docker.addImage(gone, { isPulled: true });
  const write = (fields: object) =>
    cluster.writeProjectFiles(projectDir, composeFile(service("web"), service("old", { image: gone, ...fields })));
  await write({});
  await shop.mustRun("deploy");
  docker.movedTags.set(image, `sha256:${"2".repeat(64)}`);
  expect((await shop.run("deploy --pull")).stderr).toContain('set "pull_policy: never" for old');
  await write({ pull_policy: "never" });
  await shop.mustRun("deploy --pull");
  expect(await runningId(shop)).toBe(`sha256:${"2".repeat(64)}`);
});

scenario("an image that an earlier release has named by its ID is found, and is not new", async (shop, cluster) => {
  const { docker } = cluster.node;
  await cluster.writeProjectFiles(projectDir, composeFile(service("web")));
  // The simulated images have no content digest, as an empty inspection had none.
  await shop.mustRun("deploy");
  const id = await runningId(shop);
  const containers = await shop.containerIds();
  const inspect = docker.image.bind(docker);
  spyOn(docker, "image").mockImplementation((name) => {
    const found = inspect(name);
    return found && { ...found, content: "c".repeat(64), architecture: "amd64" };
  });
  for (const command of ["deploy", "deploy --pull"]) await shop.mustRun(command);
  expect(await shop.containerIds()).toEqual(containers);
  for (const tag of inspect(id)?.tags.filter(isExactName) ?? []) docker.removeImage(tag);
  await shop.mustRun("delete pods --all -n shop");
  await cluster.sleep(5000);
  expect(await runningId(shop)).toBe(id);
});
