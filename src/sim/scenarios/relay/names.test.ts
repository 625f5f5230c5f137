/** Tests the names, the advice and the findings of a relay. No relay runs in the simulator, so it is always down. */
import { expect } from "bun:test";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";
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
  const status = JSON.parse((await shop.run("status -o json")).stdout);
  expect(status.appProblems).toEqual([]);
  expect(status.relayProblems).toMatchObject([{ id: "RelayFails", severity: "high" }]);
  expect(await shop.mustRun("get --raw /wherry/v1/overview-findings")).toContain("RelayFails");

  expect(await shop.mustRun("deploy --no-relay")).toContain(`the relay does not pass ${host}.`);
  expect(await shop.mustRun("status shop")).toContain(`https://${host} (not through the relay)`);

  await shop.mustRun("relay remove --yes");
  expect((await shop.run("status")).stdout).not.toContain("Relay");
});
