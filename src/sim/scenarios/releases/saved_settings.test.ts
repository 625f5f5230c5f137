/**
 * Tests that an app's saved domain and variables match the running app, whether it was last deployed by the CLI, the
 * web console or a Git source.
 */
import { expect } from "bun:test";
import { composeFile, projectDir, savedRequest, scenario, service } from "../shop.test_support.ts";

const environment = { PROJECT: "shop", SERVICE: "web", LEVEL: "$LEVEL" };
const files = composeFile(service("web", { expose: [80], environment }));

scenario(
  "after a Git source is removed, `wherry deploy` keeps the source's domain, and does not reuse the variables that were saved before the source was added",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, files);
    await shop.mustRun("deploy --host old.example.com -e LEVEL=1");
    const url = await cluster.push("app", files);
    await shop.mustRun(`source add ${url} --host new.example.com -e LEVEL=2 --allow owner:project:shop`);
    await shop.mustRun("source remove app");
    expect(await shop.run("deploy")).toMatchObject({ code: 1, stderr: expect.stringContaining("blank:web:LEVEL") });
    await shop.mustRun("deploy -e LEVEL=2");
    expect(await shop.mustRun("get ingress -n shop")).toContain("new.example.com");
  },
);

scenario("`compose up` keeps the domain that a removed Git source had set", async (shop, cluster) => {
  await shop.mustRun(`source add ${await cluster.push("app", files)} --host shop.example.com`);
  await shop.mustRun("source remove app");
  await cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun("compose up -d");
  expect(await shop.mustRun("get ingress -n shop")).toContain("shop.example.com");
});

scenario(
  "after a rollback removes the domain and variables, later deploys do not bring them back (slow)",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, { ...files, ".env": "LEVEL=1" });
    await shop.mustRun("compose up -d");
    await shop.mustRun("deploy --name shop --host shop.example.com -e LEVEL=2");
    await shop.mustRun("rollback shop");
    for (const command of ["compose up -d web", "deploy"]) {
      await shop.mustRun(command);
      expect(await shop.levelEnvByService()).toEqual({ web: "1" });
      expect(await shop.mustRun("get ingress -n shop")).not.toContain("shop.example.com");
    }
  },
);

scenario("a service that is added in the console does not take over the domain (slow)", async (shop, cluster) => {
  await shop.deploy(composeFile(service("web")), { host: "shop.example.com", port: 80 });
  const { host, port } = await savedRequest(cluster);
  await shop.deploy(composeFile(service("web"), service("admin", { expose: [80] })), { host, port });
  expect(await shop.mustRun("get ingress -n shop -o name")).toMatch(/^\S+web-routes\s*$/);
});
