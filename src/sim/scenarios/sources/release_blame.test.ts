/** Tests whom and what a Git app's failed release names. */
import { expect } from "bun:test";
import { sourcesPath } from "../../../apps/sources/definition/sources_path.ts";
import { Job } from "../access/people.test_support.ts";
import { scenario } from "../shop.test_support.ts";

const files = { Dockerfile: "FROM base\nENV PROJECT=shop SERVICE=web\nEXPOSE 80\n" };

scenario("a setting that crashes a Git app is blamed, and not the commit", async (shop, cluster) => {
  await shop.mustRun(`source add ${await cluster.push("shop", files)} -e LEVEL=1`);
  await cluster.post(`${sourcesPath}/shop`, { variables: { LEVEL: "2" }, startCommand: "sim exit 1" }, "PATCH");
  await cluster.sleep(70_000);
  expect((await shop.gitSource("shop")).status.error?.message).toMatch(/Change LEVEL, the command of web back/);
  expect((await shop.run("status shop")).stdout).toContain("does not run its new settings: the change of LEVEL");
});

scenario("a failed build names the edit that started it", async (shop, cluster) => {
  await shop.mustRun(
    `source add ${await cluster.push("shop", files)} -e LEVEL=1 --host shop.example.com --tls internal`,
  );
  await cluster.push("shop", { Dockerfile: `${files.Dockerfile}RUN exit 1` });
  await cluster.sleep(70_000);
  const edit = { variables: { LEVEL: "2" }, passwords: { "*": `ada:$2b$10$${"A".repeat(53)}` }, keepUser: true };
  const colleague = await Job.invite(shop, "github --app shop --role deploy");
  expect((await colleague.send({ method: "PATCH", path: `${sourcesPath}/shop`, body: edit })).status).toBe(200);
  await cluster.sleep(30_000);
  expect(await shop.mustRun("releases shop")).toMatch(
    /^3 +failed .* github\S* .*build failed: .*; changed the password, LEVEL\n2 +failed [^;]*\n1 /m,
  );
  expect((await shop.run("why shop/web")).stdout).toMatch(/github\S* started release 3, which failed to build/);
});
