/**
 * Tests that an app's saved domain and variables match the running app, whether it was last deployed by the CLI, the
 * web console or a Git source.
 */
import { expect } from "bun:test";
import { checkout, composeFile, scenario, service } from "../shop.test_support.ts";

const environment = { PROJECT: "shop", SERVICE: "web", LEVEL: "$LEVEL" };
const files = composeFile(service("web", { expose: [80], environment }));

scenario("the CLI keeps a removed source's domain, and does not restore older variables", async (shop, cluster) => {
  await cluster.checkOut(checkout, files);
  await shop.must("deploy --host old.example.com -e LEVEL=1");
  const url = await cluster.push("app", files);
  await shop.must(`source add ${url} --host new.example.com -e LEVEL=2 --allow owner:project:shop`);
  await shop.must("source remove app");
  expect(await shop.run("deploy")).toMatchObject({ code: 1, stderr: expect.stringContaining("blank:web:LEVEL") });
  await shop.must("deploy -e LEVEL=2");
  expect(await shop.must("get ingress -n shop")).toContain("new.example.com");
});

scenario("compose up keeps the domain of a project that only a source has deployed", async (shop, cluster) => {
  await shop.must(`source add ${await cluster.push("app", files)} --host shop.example.com`);
  await shop.must("source remove app");
  await cluster.checkOut(checkout, files);
  await shop.must("compose up -d");
  expect(await shop.must("get ingress -n shop")).toContain("shop.example.com");
});

scenario("settings stay undone after a rollback to a release without settings", async (shop, cluster) => {
  await cluster.checkOut(checkout, { ...files, ".env": "LEVEL=1" });
  await shop.must("compose up -d");
  await shop.must("deploy --name shop --host shop.example.com -e LEVEL=2");
  await shop.must("rollback shop");
  for (const command of ["compose up -d web", "deploy"]) {
    await shop.must(command);
    expect(await shop.levels()).toEqual({ web: "1" });
    expect(await shop.must("get ingress -n shop")).not.toContain("shop.example.com");
  }
});

scenario("a service that is added in the console does not take over the domain", async (shop) => {
  await shop.deploy(composeFile(service("web")), { host: "shop.example.com", port: 80 });
  const { data } = JSON.parse(await shop.must("get secret wherry-deploy-shop -n shop -o json"));
  const savedRequest = JSON.parse(atob(data["request.json"]));
  await shop.deploy(composeFile(service("web"), service("admin", { expose: [80] })), savedRequest);
  expect(await shop.must("get ingress -n shop -o name")).toMatch(/^\S+web-routes\s*$/);
});
