/** Tests that `wherry deploy` and `wherry compose up` notice a version that does not serve, and keep the domain. */
import { expect } from "bun:test";
import { checkout, composeFile, image, scenario, service } from "../shop.test_support.ts";

const project = (command: string, fields: object) => ({
  ...composeFile(service("web", { image: undefined, build: ".", restart: undefined, command, ...fields })),
  Dockerfile: "FROM base",
});
const ports = ["8080:80"];

for (const [title, fields, runningCount] of [
  ["a volume", { ports, volumes: ["/data"] }, 0],
  ["only an exposed port", { expose: [80] }, 1],
  ["a pulled image", { ports, image, build: undefined }, 0],
] as const)
  scenario(`deploy fails if a server with ${title} exits with 0`, async (shop, cluster) => {
    await cluster.checkOut(checkout, project("sim", fields));
    await shop.must("deploy");
    await cluster.checkOut(checkout, project("sim exit 0", fields));
    expect((await shop.run("deploy --timeout 10s")).stderr).toContain("has exited with 0");
    await cluster.sleep(90_000);
    expect(await shop.outcomes()).toEqual(["2 failed", "1 deployed"]);
    expect(await shop.containerIds()).toHaveLength(runningCount);
    await shop.must("rollback shop");
  });

scenario("a crashing version with a new domain is rolled back within a minute and a half", async (shop, cluster) => {
  await cluster.checkOut(checkout, project("sim", { ports }));
  await shop.must("deploy --host old.example.com");
  await cluster.checkOut(checkout, project("sim exit 1", { ports }));
  const deploying = shop.run("deploy --host new.example.com");
  await cluster.sleep(90_000);
  expect(await shop.must("get ingress -n shop")).toContain("old.example.com");
  expect((await deploying).stderr).toContain("Rolled back");
});

scenario("up --wait fails if the new pod exits beside the old one", async (shop, cluster) => {
  for (const code of [1, 0]) {
    await cluster.checkOut(checkout, project("sim", { ports }));
    await shop.must("compose up --wait");
    await cluster.checkOut(checkout, project(`sim exit ${code}`, { ports }));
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
