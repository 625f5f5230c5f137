/** Tests the names, the advice and the findings of a relay. No relay runs in the simulator, so it is always down. */
import { expect } from "bun:test";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { enrol } from "./enrol.test_support.ts";

scenario("a dead relay is one finding, and fails no deploy and no app", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { expose: [80] })));
  expect(await shop.mustRun("deploy --host auto")).not.toMatch(/relay/i);
  expect((await shop.run("status")).stdout).not.toContain("Relay");
  await enrol(cluster);
  expect((await shop.run("deploy --relay")).stderr).toContain("use: --host auto --relay");

  const host = "shop.relay.ip-203-0-113-9.sslip.io";
  const output = await shop.mustRun("deploy --host auto --relay");
  expect(output).toContain(`https://${host}\n`);
  expect(output).toContain("from Wherry's own CA until a public one arrives");
  expect(output).toContain(`also while the internet is down:\n  ${host} A 192.0.2.7\n`);
  expect(output).toContain("To trust the certificate");
  expect(output).toContain("visitors cannot get through yet, because no server has a link");
  for (const flags of ["--host auto", "--host auto --relay"])
    expect(await shop.mustRun(`deploy ${flags}`)).not.toMatch(
      /keeps its name|local DNS|To trust|was extended|does not pass/,
    );

  cluster.node.dnsRecords.set("shop.example.com", ["203.0.113.9"]);
  const second = await shop.mustRun("deploy --host +shop.example.com --relay");
  expect(second).toContain("shop.example.com waits for the relay");
  expect(second).toContain("DNS record: shop.example.com A 203.0.113.9");
  expect(second).not.toContain("Behind NAT");

  await cluster.sleep(180_000);
  const appStatus = await shop.mustRun("status shop");
  expect(appStatus).toMatch(/Health: +healthy/);
  expect(appStatus).toContain("https://shop.example.com (public through the relay)");
  const { wording } = JSON.parse(await shop.mustRun("get --raw /wherry/v1/relay/names?namespace=shop"));
  const mark = "Public through the relay";
  const advice = expect.stringContaining("203.0.113.9 with an A record");
  expect(wording).toEqual({ [host]: { mark }, "shop.example.com": { mark, advice } });
  const status = JSON.parse((await shop.run("status -o json")).stdout);
  expect(status.appProblems).toEqual([]);
  expect(status.relayProblems).toMatchObject([{ id: "RelayFails", severity: "high" }]);
  expect(await shop.mustRun("get --raw /wherry/v1/overview-findings")).toContain("RelayFails");

  expect(await shop.mustRun("deploy --no-relay")).toContain(`the relay does not pass ${host}.`);
  expect(await shop.mustRun("status shop")).toContain(`https://${host} (not through the relay)`);

  await shop.mustRun("relay remove --yes");
  expect((await shop.run("status")).stdout).not.toContain("Relay");
});

const nameAt = (last: number) => `shop.relay.ip-203-0-113-${last}.sslip.io`;

async function replaceRelay(cluster: SimCluster, key: string, last: number): Promise<void> {
  await enrol(cluster, { key, replaces: true, ip: `203.0.113.${last}` });
  await cluster.sleep(2000);
}

/** The commands that `relay status` advises, without "wherry". */
async function advised(shop: Shop): Promise<string[]> {
  const { stdout } = await shop.run("relay status");
  return [...stdout.matchAll(/"wherry (.*?)"/g)].map(([, line = ""]) => line);
}

scenario("the name at a replaced relay is reported, and the advised command moves it", async (shop, cluster) => {
  const services = [service("web", { expose: [80] }), service("admin", { expose: [81] })];
  await cluster.writeProjectFiles(projectDir, composeFile(...services));
  await enrol(cluster);
  await shop.mustRun(`deploy --host web=a.test --host +admin=auto --relay auto --password ${nameAt(9)}=a:secret-words`);
  const expectMoved = async (last: number, hosts: readonly string[]) => {
    await shop.mustRun((await advised(shop))[0] ?? "");
    await cluster.sleep(500);
    expect(cluster.node.proxy.state?.publicRelay?.domains).toEqual([nameAt(last)]);
    const { items } = JSON.parse(await shop.mustRun("get ingress -n shop -o json"));
    const texts: string[] = items.map((one: unknown) => JSON.stringify(one));
    expect(texts.find((text) => text.includes(`"host":"${nameAt(last)}"`))).toMatch(/auth-type.*"name":"admin/);
    const shown: string[] = (await shop.run("status shop")).stdout.match(/(?<= https:\/\/)\S+(?= \()/g) ?? [];
    expect(shown.sort()).toEqual([...hosts]);
    expect((await shop.run("status -o json")).stdout).not.toMatch(/RelayNameOutdated|PublishedNotServed/);
  };

  await replaceRelay(cluster, "B", 10);
  expect((await shop.run("relay status")).stdout).toMatch(/sslip\.io +shop +leads to a former relay/);
  expect((await shop.run("status -o json")).stdout).toContain("RelayNameOutdated");
  expect((await shop.run("status shop")).stdout).toContain(`${nameAt(9)} (leads to a former relay`);
  expect(await shop.mustRun("deploy")).toContain("which is no longer the relay's address");
  await expectMoved(10, ["a.test", nameAt(10)]);

  // The automatic name becomes the main domain.
  await shop.mustRun("deploy --host a.test-");
  await replaceRelay(cluster, "C", 11);
  await expectMoved(11, [nameAt(11)]);
});

scenario("the advised commands move the name of a Git source's app to a new relay", async (shop, cluster) => {
  await enrol(cluster);
  await cluster.writeProjectFiles(projectDir, { README: "" });
  const url = await cluster.push("shop", composeFile(service("web", { expose: [80] })));
  await shop.mustRun(`source add ${url} --name shop --host ${nameAt(9)}`);
  await shop.mustRun("deploy --name shop --saved-files --relay");
  await replaceRelay(cluster, "B", 10);
  for (const line of (await advised(shop)).slice(1)) await shop.mustRun(line);
  await cluster.sleep(500);
  expect(cluster.node.proxy.state?.publicRelay?.domains).toEqual([nameAt(10)]);
});
