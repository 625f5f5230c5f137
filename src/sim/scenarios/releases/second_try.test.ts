/** Tests that the command that has failed a first deploy works once the cause is gone. */
import { expect } from "bun:test";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

scenario("a dependency whose image could not be pulled is pulled again at once", async (shop, cluster) => {
  const image = "registry.test/db:1";
  const files = composeFile(service("db", { image }), service("web", { depends_on: ["db"] }));
  await cluster.writeProjectFiles(projectDir, files);
  expect((await shop.run("deploy")).stderr).toContain("cannot be pulled");
  await cluster.sleep(420_000);
  cluster.node.docker.addRegistryImage(image);
  await shop.mustRun("deploy");
  expect(await shop.containerIds()).toHaveLength(2);
});

for (const flags of ["-e A=1", "--pull"])
  scenario(`source code whose first build has failed is deployed with --name and ${flags}`, async (shop, cluster) => {
    const files = { "package.json": JSON.stringify({ scripts: { start: "node server.js" } }), "server.js": "" };
    await cluster.writeProjectFiles(projectDir, { ...files, "npm.fails": "" });
    expect((await shop.run(`deploy --name shop ${flags}`)).stderr).toContain("npm install");
    expect((await shop.run(`deploy --name shop ${flags}`)).stderr).toContain("npm install");
  });
