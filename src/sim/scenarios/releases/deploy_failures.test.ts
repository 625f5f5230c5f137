/**
 * Tests that `wherry deploy` and `wherry compose up` detect a broken version of an app, and that the app's domain keeps
 * working.
 */
import { expect } from "bun:test";
import { composeFile, image, projectDir, scenario, service } from "../shop.test_support.ts";

const projectFiles = (command: string, fields: object) => ({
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
    await cluster.writeProjectFiles(projectDir, projectFiles("sim", fields));
    await shop.mustRun("deploy -f compose.yaml");
    await cluster.writeProjectFiles(projectDir, projectFiles("sim exit 0", fields));
    expect((await shop.run("deploy --timeout 10s")).stderr).toContain("has exited with 0");
    await cluster.sleep(90_000);
    expect(await shop.releaseOutcomes()).toEqual(["3 deployed", "2 failed", "1 deployed"]);
    expect(await shop.containerIds()).toHaveLength(1);
  });

scenario("the old domain is kept if a version with a new domain crashes", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, projectFiles("sim", { ports }));
  await shop.mustRun("deploy --host old.example.com");
  await cluster.writeProjectFiles(projectDir, projectFiles("sim exit 1", { ports }));
  const deploying = shop.run("deploy --host new.example.com");
  await cluster.sleep(20_000);
  expect(await shop.mustRun("get ingress -n shop")).toContain("old.example.com");
  expect((await deploying).stderr).toContain("Rolled back");
  await cluster.writeProjectFiles(projectDir, projectFiles("sim", { ports }));
  await shop.mustRun("deploy --host new.example.com");
  expect(await shop.mustRun("get ingress -n shop -o jsonpath={..rules[*].host}")).toBe("new.example.com");
});

scenario("`compose up --wait` fails if the new pod exits while the old pod is still running", async (shop, cluster) => {
  const fields = { ports, deploy: { update_config: { order: "start-first" } } };
  for (const code of [1, 0]) {
    await cluster.writeProjectFiles(projectDir, projectFiles("sim", fields));
    await shop.mustRun("compose up --wait");
    await cluster.writeProjectFiles(projectDir, projectFiles(`sim exit ${code}`, fields));
    expect((await shop.run("compose up --wait --wait-timeout 60")).stderr).toContain(`web exited (${code})`);
  }
});

scenario("`compose up` rebuilds an image if no node has it", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, projectFiles("sim", {}));
  await shop.mustRun("compose up -d");
  const built = await shop.mustRun("get deployment web -n shop -o jsonpath={.spec.template.spec.containers[0].image}");
  await shop.mustRun("compose down");
  await cluster.sleep(5000);
  expect(cluster.node.docker.removeImage(built.trim())).toBe(true);
  await shop.mustRun("compose up --wait");
});

scenario(
  "the image restored by a rollback is still used after `compose down` and `compose up`",
  async (shop, cluster) => {
    const deployedImage = () => shop.mustRun("get deployment web -n shop -o jsonpath={..containers[0].image}");
    await cluster.writeProjectFiles(projectDir, projectFiles("sim", {}));
    await shop.mustRun("compose up -d");
    const first = await deployedImage();
    await cluster.writeProjectFiles(projectDir, {
      ...projectFiles("sim", {}),
      Dockerfile: "FROM base\nLABEL version=2",
    });
    await shop.mustRun("compose up -d --build");
    expect(await deployedImage()).not.toBe(first);
    for (const line of ["rollback shop", "compose down", "compose up -d"]) await shop.mustRun(line);
    expect(await deployedImage()).toBe(first);
  },
);

scenario("a rollback to a release that `compose up` created keeps that release's pod", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, projectFiles("sim", { ports }));
  await shop.mustRun("compose up --wait");
  const containerIds = await shop.containerIds();
  await cluster.writeProjectFiles(projectDir, {
    ...projectFiles("sim exit 1", { ports }),
    Dockerfile: "FROM base\nLABEL version=2",
  });
  expect((await shop.run("deploy --name shop --timeout 20s")).stderr).toContain("Rolled back");
  expect(await shop.containerIds()).toEqual(containerIds);
  for (const line of ["compose up -d --build", "rollback shop"]) await shop.mustRun(line);
  expect(await shop.containerIds()).toEqual(containerIds);
});

scenario("activating another Compose profile does not move the domain to another service", async (shop, cluster) => {
  const inProfile = (name: string) => service(name, { expose: [80], profiles: [name] });
  await cluster.writeProjectFiles(projectDir, composeFile(inProfile("web"), inProfile("admin")));
  await shop.mustRun("deploy --profile web --host shop.example.com");
  for (const line of ["compose --profile admin up -d", "compose --profile * up -d", "deploy"]) {
    await shop.run(line);
    expect(await shop.mustRun("get ingress -n shop -o jsonpath={.items[*].metadata.name}")).toBe("web-routes");
    await shop.mustRun(line);
  }
});

scenario(
  "a force-recreated service is watched for failures (`onTrial`), even though its definition is unchanged",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, composeFile(service("web")));
    await shop.mustRun("compose up -d");
    await shop.mustRun("compose up -d --force-recreate");
    const { items } = JSON.parse(await shop.mustRun("releases shop -o json"));
    expect(items[0]).toMatchObject({ number: 2, onTrial: [{ name: "web" }] });
  },
);

scenario("`expose --host` reuses the Service of a Compose service, also without --tls", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { ports })));
  await shop.mustRun("compose up -d");
  await shop.mustRun("expose deployment web --host shop.example.com -n shop");
  expect(await cluster.respondingService({ host: "shop.example.com" })).toBe("shop/web");
});
