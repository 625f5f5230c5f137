/**
 * Tests that `wherry deploy` and `wherry compose up` detect a broken version of an app, and that the app's domain keeps
 * working.
 */
import { expect } from "bun:test";
import { checkout, composeFile, image, scenario, service } from "../shop.test_support.ts";

const project = (command: string, fields: object) => ({
  ...composeFile(service("web", { image: undefined, build: ".", restart: undefined, command, ...fields })),
  Dockerfile: "FROM base",
});
const ports = ["8080:80"];

for (const [title, fields] of [
  ["a volume", { ports, volumes: ["/data"] }],
  ["a volume and only an exposed port", { expose: [80], volumes: ["/data"] }],
  ["only an exposed port", { expose: [80] }],
  ["a pulled image", { ports, image, build: undefined }],
] as const)
  scenario(`deploy rolls back if a server with ${title} exits with 0`, async (shop, cluster) => {
    await cluster.checkOut(checkout, project("sim", fields));
    await shop.must("deploy");
    await cluster.checkOut(checkout, project("sim exit 0", fields));
    expect((await shop.run("deploy --timeout 10s")).stderr).toContain("has exited with 0");
    await cluster.sleep(90_000);
    expect(await shop.outcomes()).toEqual(["3 deployed", "2 failed", "1 deployed"]);
    expect(await shop.containerIds()).toHaveLength(1);
  });

scenario("a crashing version with a new domain leaves the old domain open", async (shop, cluster) => {
  await cluster.checkOut(checkout, project("sim", { ports }));
  await shop.must("deploy --host old.example.com");
  await cluster.checkOut(checkout, project("sim exit 1", { ports }));
  const deploying = shop.run("deploy --host new.example.com");
  await cluster.sleep(20_000);
  expect(await shop.must("get ingress -n shop")).toContain("old.example.com");
  expect((await deploying).stderr).toContain("Rolled back");
  await cluster.checkOut(checkout, project("sim", { ports }));
  await shop.must("deploy --host new.example.com");
  expect(await shop.must("get ingress -n shop -o jsonpath={..rules[*].host}")).toBe("new.example.com");
});

scenario("up --wait fails if the new pod exits beside the old one", async (shop, cluster) => {
  const fields = { ports, deploy: { update_config: { order: "start-first" } } };
  for (const code of [1, 0]) {
    await cluster.checkOut(checkout, project("sim", fields));
    await shop.must("compose up --wait");
    await cluster.checkOut(checkout, project(`sim exit ${code}`, fields));
    expect((await shop.run("compose up --wait --wait-timeout 60")).stderr).toContain(`web exited (${code})`);
  }
});

scenario("up builds an image again if no node has it", async (shop, cluster) => {
  await cluster.checkOut(checkout, project("sim", {}));
  await shop.must("compose up -d");
  const built = await shop.must("get deployment web -n shop -o jsonpath={.spec.template.spec.containers[0].image}");
  await shop.must("compose down");
  await cluster.sleep(5000);
  expect(cluster.node.engine.removeImage(built.trim())).toBe(true);
  await shop.must("compose up --wait");
});

scenario("up after a rollback and down runs the restored image", async (shop, cluster) => {
  const deployedImage = () => shop.must("get deployment web -n shop -o jsonpath={..containers[0].image}");
  await cluster.checkOut(checkout, project("sim", {}));
  await shop.must("compose up -d");
  const first = await deployedImage();
  await cluster.checkOut(checkout, { ...project("sim", {}), Dockerfile: "FROM base\nLABEL version=2" });
  await shop.must("compose up -d --build");
  expect(await deployedImage()).not.toBe(first);
  for (const line of ["rollback shop", "compose down", "compose up -d"]) await shop.must(line);
  expect(await deployedImage()).toBe(first);
});

scenario("the rollback of a failed deploy keeps the pod that up started without a probe", async (shop, cluster) => {
  await cluster.checkOut(checkout, project("sim", { ports }));
  await shop.must("compose up --wait");
  const containerIds = await shop.containerIds();
  await cluster.checkOut(checkout, { ...project("sim exit 1", { ports }), Dockerfile: "FROM base\nLABEL version=2" });
  expect((await shop.run("deploy --name shop --timeout 20s")).stderr).toContain("Rolled back");
  expect(await shop.containerIds()).toEqual(containerIds);
  for (const line of ["compose up -d --build", "rollback shop"]) await shop.must(line);
  expect(await shop.must("get deployment web -n shop -o jsonpath={..startupProbe}")).toBe("");
});

scenario("other profiles do not move the domain to another service", async (shop, cluster) => {
  const inProfile = (name: string) => service(name, { expose: [80], profiles: [name] });
  await cluster.checkOut(checkout, composeFile(inProfile("web"), inProfile("admin")));
  await shop.must("deploy --profile web --host shop.example.com");
  for (const line of ["compose --profile admin up -d", "compose --profile * up -d", "deploy"]) {
    await shop.run(line);
    expect(await shop.must("get ingress -n shop -o jsonpath={.items[*].metadata.name}")).toBe("web-routes");
    await shop.must(line);
  }
});

scenario("a service that is only re-created is on trial", async (shop, cluster) => {
  await cluster.checkOut(checkout, composeFile(service("web")));
  await shop.must("compose up -d");
  await shop.must("compose up -d --force-recreate");
  const { items } = JSON.parse(await shop.must("releases shop -o json"));
  expect(items[0]).toMatchObject({ number: 2, onTrial: [{ name: "web" }] });
});
