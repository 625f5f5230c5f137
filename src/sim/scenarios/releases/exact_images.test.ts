/** Tests that an app runs the images of its release, whatever happens to their tags. */
import { expect, spyOn } from "bun:test";
import { imagePullLabel } from "../../../wherry_api/deploy/compose_label.ts";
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
  const [first, containers] = [await runningId(shop), await shop.containerIds()];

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
