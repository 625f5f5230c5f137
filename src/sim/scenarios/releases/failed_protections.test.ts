/** Tests which passwords and allow-lists are in force after a deploy whose release command has failed. */
import { expect } from "bun:test";
import { deployPath, type SavedApp } from "../../../apps/deploy/protocol/protocol.ts";
import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { projectDir, type Shop, scenario } from "../shop.test_support.ts";

const files = { Dockerfile: "FROM base\nENV PROJECT=shop SERVICE=web\nEXPOSE 80\n" };
const firstDeploy = "deploy --name shop --host shop.example.com --tls internal";
const deployExiting = (code: number) => `deploy --name shop --release-command ["sim","exit","${code}"]`;

const namesIn = (value: unknown) =>
  (JSON.stringify(value).match(/auth-secret|(ann|zed)(?=:)|10\.\d\.0\.0/g) ?? []).sort();

async function liveProtections(shop: Shop) {
  const { items } = JSON.parse(await shop.mustRun("get ingress,secret -n shop -o json"));
  return namesIn(
    items.map(({ metadata, data }: AnyObject) => [
      Object.entries(metadata?.annotations ?? {}).filter(([key]) => key.startsWith("nginx.")),
      metadata?.name?.endsWith("-users") && atob(String(fieldOf(data, "auth"))),
    ]),
  );
}

scenario("a deploy that fails admits no other visitors", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun(`${firstDeploy} --host old.example.com --password ann:first-password --allow-from 10.1.0.0/16`);
  for (const change of [
    "--password zed:other-password --allow-from 10.2.0.0/16",
    "--no-password --host old.example.com-",
  ]) {
    await shop.run(`${deployExiting(1)} ${change}`);
    expect([change, await liveProtections(shop)]).toEqual([change, ["10.1.0.0", "ann", "auth-secret"]]);
  }
  await shop.mustRun(`${deployExiting(0)} --password zed:other-password`);
  expect(await liveProtections(shop)).toEqual(["10.2.0.0", "auth-secret", "zed"]);
  expect(await shop.releaseOutcomes()).toEqual(["4 deployed", "3 failed", "2 failed", "1 deployed"]);
});

scenario("a protection that a failed deploy has added is shown as in force", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun(firstDeploy);
  for (const change of ["--password ann:first-password --allow-from 10.1.0.0/16", "--no-password"]) {
    await shop.run(`${deployExiting(1)} ${change}`);
    const saved: SavedApp = JSON.parse(await cluster.post(`${deployPath}/saved`, { namespace: "shop", name: "shop" }));
    expect(await liveProtections(shop)).toEqual(["10.1.0.0", "ann", "auth-secret"]);
    expect(namesIn(saved.inForce?.settings)).toEqual(["10.1.0.0", "ann"]);
  }
  expect(await shop.mustRun("releases shop")).toMatch(
    /^2 .*the password, the allow-list|^2 .*allow-list, the password/m,
  );
});
