/** Tests what a pod's status and events report about its image. */
import { expect } from "bun:test";
import { composeFile, image, projectDir, type Shop, scenario, service } from "./shop.test_support.ts";

const imageIds = (shop: Shop, namespace: string) =>
  shop.mustRun(`get pods -n ${namespace} -o jsonpath={.items[*].status.containerStatuses[*].imageID}`);

scenario("imageID is Docker's image ID for a Compose service, and a digest for other pods", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("db")));
  await shop.mustRun("compose up -d");
  await shop.mustRun(`run plain -n default --image ${image}`);
  await cluster.sleep(5000);
  const { id, digests } = cluster.node.docker.image(image) ?? {};
  expect([await imageIds(shop, "shop"), await imageIds(shop, "default")]).toEqual([
    `docker://${id}`,
    `${digests?.[0]}`,
  ]);
});

scenario("a pod gets an event if its image is built for another architecture", async (shop, cluster) => {
  for (const architecture of ["amd64", "arm64"]) {
    cluster.node.docker.addImage(`${architecture}:1`, { architecture });
    await shop.mustRun(`run ${architecture} -n default --image ${architecture}:1`);
  }
  await cluster.sleep(5000);
  const getEventsCommand =
    "get events -n default --field-selector reason=ImagePlatformMismatch -o jsonpath={.items[*].message}";
  expect(await shop.mustRun(getEventsCommand)).toBe(
    "This container needs emulation: the image arm64:1 is built for linux/arm64, but the node's architecture is linux/amd64. Build or pull it with --platform linux/amd64",
  );
});
