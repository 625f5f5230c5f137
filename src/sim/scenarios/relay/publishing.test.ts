/** Tests what passes through the relay, by the state that a server sends to its proxy. */
import { expect } from "bun:test";
import { agentsGroup } from "../../../api/rbac/node_authorizer.ts";
import { checkVersionSupportsFormats } from "../../../client/stored_formats.ts";
import { codeOfLink, parseCode } from "../../../cluster/access/codes.ts";
import { whyRelayWouldBeLost } from "../../../cluster/upgrade/relay_protocol.ts";
import { pauseRelay } from "../../../server/relay/record.ts";
import { serverAddressesPath } from "../../../wherry_api/cluster/server_addresses.ts";
import { RelayInfo, relayPath } from "../../../wherry_api/networking/relay.ts";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { Job } from "../access/people.test_support.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { enrol } from "./enrol.test_support.ts";

async function relayState(cluster: SimCluster) {
  await cluster.sleep(500);
  return cluster.node.proxy.state?.publicRelay;
}

/** The domains and ports that the proxy lets through. */
async function passing(cluster: SimCluster) {
  const { domains = [], ports = [] } = (await relayState(cluster)) ?? {};
  return [...domains, ...ports.map(({ port }) => port)];
}

/** Collects what the proxy is sent from now on. */
function recordRelayStates({ node: { proxy } }: SimCluster): unknown[] {
  const states: unknown[] = [];
  const apply = proxy.apply.bind(proxy);
  proxy.apply = (state) => {
    // The standby ends by itself, and drops no link.
    states.push(state.publicRelay && { ...state.publicRelay, isStandby: undefined });
    return apply(state);
  };
  return states;
}

async function listed(shop: Shop) {
  const { domains, ports } = RelayInfo.parse(JSON.parse(await shop.mustRun(`get --raw ${relayPath}`))).published;
  return [...domains.map(({ domain }) => domain), ...ports.map(({ port }) => port)];
}

async function refusal(shop: Shop, line: string): Promise<string> {
  const { code, stdout, stderr } = await shop.run(line);
  expect(code, `${line}: ${stdout}${stderr}`).not.toBe(0);
  return stderr;
}

const web = (fields = {}) => service("web", { expose: [80], ...fields });

scenario("a domain passes the relay only from its publication until it leaves with its app", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(web()));
  const first = "deploy --host a.test --host +b.test --tls internal";
  expect(await refusal(shop, `${first} --relay`)).toContain("wherry setup root@ADDRESS --role relay");
  await enrol(cluster);
  expect(await shop.mustRun(`${first} --relay --dry-run`)).toContain("would let the internet reach a.test, b.test");
  expect(await refusal(shop, `${first} --relay c.test`)).toContain("c.test cannot pass the relay");
  expect(await cluster.containers("shop")).toEqual([]);

  expect(await shop.mustRun(`${first} --relay`)).toContain("through the relay at relay.test: a.test, b.test");
  expect(await passing(cluster)).toEqual(["a.test", "b.test"]);
  await shop.mustRun("deploy --name shop --saved-files --relay b.test-");
  expect(await passing(cluster)).toEqual(["a.test"]);

  // Another deploy and a rollback leave the list alone, even if they drop the domain.
  const dropped = await shop.mustRun("deploy --host a.test-");
  expect(dropped).toContain("the internet cannot reach a.test through the relay");
  expect(dropped).toContain("the relay does not pass b.test. To publish, deploy with: --relay b.test");
  expect((await shop.run("status -o json")).stdout).toContain("PublishedNotServed");
  expect([await passing(cluster), await listed(shop)]).toEqual([[], ["a.test"]]);
  expect((await shop.run("relay status")).stdout).toMatch(/a\.test +shop +not passed/);
  await shop.mustRun("rollback shop");
  expect(await passing(cluster)).toEqual(["a.test"]);

  expect(await shop.mustRun("deploy --name shop --saved-files --allow-from 198.51.100.7")).toContain(
    "only an allow-list protects a.test",
  );
  await shop.mustRun("fork shop copy --no-data");
  expect([await passing(cluster), await listed(shop)]).toEqual([["a.test"], ["a.test"]]);
  expect(await shop.mustRun("status shop -n copy")).not.toContain("relay");
  await shop.mustRun("delete namespace copy");

  await shop.mustRun("compose down");
  await shop.mustRun("deploy --host a.test --tls internal");
  expect([await passing(cluster), await listed(shop)]).toEqual([[], []]);
  await shop.mustRun("deploy --name shop --saved-files --relay --allow relay:a.test");
  expect(await passing(cluster)).toEqual(["a.test"]);
  const again = "deploy --name shop --saved-files --relay a.test";
  expect(await shop.mustRun("remove shop --yes")).toContain(`To deploy it again, run: wherry ${again}\n`);
  await cluster.sleep(5000);
  await shop.mustRun(`${again} --allow relay:a.test`);
  expect(await passing(cluster)).toEqual(["a.test"]);
  await shop.mustRun("delete namespace shop");
  expect(await listed(shop)).toEqual([]);
});

scenario("ports and allow-lists are asked about once, and a failed deploy publishes nothing", async (shop, cluster) => {
  const ports = ["1883:1883", "53:53/udp", "127.0.0.1:9000:9000"];
  await cluster.writeProjectFiles(projectDir, composeFile(web(), service("broker", { ports })));
  await enrol(cluster);
  const deploy = "deploy --host web=a.test --tls internal --allow-from 198.51.100.7";
  const refused = await refusal(shop, `${deploy} --relay 53 --relay 9000 --relay 22`);
  for (const cause of ["it is UDP", "without a host address", "needs it for SSH"]) expect(refused).toContain(cause);
  const answers = "--allow relay:1883 --allow relay:a.test";
  expect(await refusal(shop, `${deploy} --relay 1883 --relay`)).toContain(answers);
  expect(await shop.mustRun(`${deploy} --relay 1883 --relay ${answers}`)).toContain("relay: 203.0.113.9:1883");
  expect(await shop.mustRun("status shop")).toContain("203.0.113.9:1883 (public through the relay)");
  await shop.mustRun("deploy --name shop --saved-files --relay 1883 --relay");
  const patch = JSON.stringify({ spec: { loadBalancerSourceRanges: ["198.51.100.0/24"] } });
  await shop.mustRun(`patch service broker-published -n shop -p ${patch}`);
  expect((await relayState(cluster))?.ports).toMatchObject([{ port: 1883, allowLists: [["198.51.100.0/24"]] }]);

  await shop.mustRun("stop shop");
  expect((await shop.run("relay status")).stdout).not.toContain("not passed");
  await shop.mustRun("start shop");
  await cluster.writeProjectFiles(projectDir, composeFile(web(), service("broker", { ports: ["1884:1883"] })));
  expect(await shop.mustRun("deploy")).toContain("the internet cannot reach port 1883 through the relay");
  expect(await shop.mustRun("status shop")).toContain("port 1883: published, but the app no longer serves");
  expect((await shop.run("relay status")).stdout).toMatch(/port 1883 +shop +not passed/);

  await cluster.writeProjectFiles(projectDir, composeFile(web({ command: "sim sleep 1000 exit 1" })));
  expect(await refusal(shop, "deploy --host +web=new.test --password a:secret-words --relay --relay 1883-")).toContain(
    "the relay does not pass new.test, because the deploy has failed",
  );
  expect(await listed(shop)).toEqual(["a.test"]);
  await shop.mustRun("deploy --name shop --saved-files --no-relay");
  expect(await listed(shop)).toEqual([]);

  // This release serves at first, and its rollback brings back one that nobody has published.
  await cluster.sleep(120_000);
  const states = recordRelayStates(cluster);
  await cluster.writeProjectFiles(
    projectDir,
    composeFile(web({ command: "sim sleep 30000 exit 1", expose: [80, 81] })),
  );
  const late = await refusal(
    shop,
    "deploy --drop-failed-flags --host +web:80=late.test --relay --relay a.test --allow relay:a.test --allow relay:late.test",
  );
  expect(late).toMatch(/the app serves.*the relay does not pass late\.test, a\.test.*Rolled back/s);
  expect(JSON.stringify(states)).not.toMatch(/(late|a)\.test/);
  expect(await listed(shop)).toEqual([]);
});

scenario("the roster follows the servers, and the relay survives a restart", async (shop, cluster) => {
  await enrol(cluster);
  const { roster } = (await relayState(cluster)) ?? {};
  await enrol(cluster);
  await shop.mustRun("relay publish api");
  const published = await relayState(cluster);
  expect(published).toMatchObject({ roster, ports: [{ port: 6443, isApi: true }] });
  const addedNames = await cluster.node.disk.readFile(`${cluster.node.config.dataDir}/pki/added-names`);
  expect(new TextDecoder().decode(addedNames).split("\n")).toEqual(["203.0.113.9", "relay.test"]);

  const states = recordRelayStates(cluster);
  await cluster.restartServer();
  await cluster.sleep(5000);
  const expected = JSON.stringify({ ...published, isStandby: undefined });
  expect(new Set(states.map((one) => JSON.stringify(one)))).toEqual(new Set([expected]));

  expect(await shop.mustRun(`get --raw ${serverAddressesPath}`)).toContain("relay.test:6443");
  const link = (await shop.run("invite carl --role admin")).stdout.trim();
  expect(parseCode(codeOfLink(link) ?? "")?.location?.addresses).toContain("relay.test:6443");

  await pauseRelay(cluster.node.server.client);
  expect(await shop.mustRun(`get --raw ${serverAddressesPath}`)).not.toContain("relay.test");
  expect(await shop.mustRun("backup adopt")).toContain("as at the time of the backup: port 6443");
  const claim = (await relayState(cluster))?.roster.claim;

  await cluster.addServer();
  await cluster.sleep(10_000);
  const joined = (await relayState(cluster))?.roster;
  expect(joined?.servers).toHaveLength(2);
  await shop.mustRun("member remove s2");
  await cluster.sleep(5000);
  const left = (await relayState(cluster))?.roster;
  expect(left).toMatchObject({ claim, servers: roster?.servers });
  expect(left?.revision).toBeGreaterThan(joined?.revision ?? Infinity);

  expect(await enrol(cluster, { key: "B" })).toContain("already has a relay");
  await enrol(cluster, { key: "B", replaces: true });
  expect(await passing(cluster)).toEqual([6443]);

  expect(await whyRelayWouldBeLost(cluster.node.server.client, 1)).toBeUndefined();
  expect(await whyRelayWouldBeLost(cluster.node.server.client, 2)).toContain("does not speak");
  const downgrade = () => checkVersionSupportsFormats(cluster.node.server.client, "0.6.0").catch(String);
  expect(await downgrade()).toContain("wherry relay remove");
  await shop.mustRun("relay remove --yes");
  expect([await relayState(cluster), await downgrade()]).toEqual([undefined, undefined]);
  await enrol(cluster);
  expect((await relayState(cluster))?.clusterKey).not.toBe(published?.clusterKey);
  expect(await passing(cluster)).toEqual([]);

  await cluster.addAgent();
  const asAgent = `--as system:node:a1 --as-group system:nodes --as-group ${agentsGroup}`;
  const readKey = "get secret wherry-relay-key -n kube-system";
  await shop.mustRun(readKey);
  await shop.mustRun(`get node a1 ${asAgent}`);
  expect(await refusal(shop, `${readKey} ${asAgent}`)).toMatch(/forbidden/i);
});

scenario(
  "the console needs a confirmation without a CAA record, and leaves the list with its domain",
  async (shop, cluster) => {
    await enrol(cluster);
    expect(await refusal(shop, "relay publish console")).toContain("the console has no domain");
    // The simulator issues no certificate that the command would accept, but the route stays.
    await shop.run("console --host admin.test --tls internal");
    expect(await refusal(shop, "relay publish console")).toContain("--allow relay:admin.test");
    await shop.mustRun("relay publish console --allow relay:admin.test");
    expect(await passing(cluster)).toEqual(["admin.test"]);
    expect(await refusal(shop, "relay withdraw admn.test")).toContain("does not have admn.test");
    await shop.mustRun("relay withdraw console");
    expect(await passing(cluster)).toEqual([]);
    await shop.mustRun("relay publish console --allow relay:admin.test");
    await shop.mustRun("console --remove-host");
    expect([await passing(cluster), await listed(shop)]).toEqual([[], []]);
  },
);

scenario("only an administrator publishes a Git source's app, and a push changes nothing", async (shop, cluster) => {
  await enrol(cluster);
  await cluster.writeProjectFiles(projectDir, { README: "" });
  const url = await cluster.push("shop", composeFile(web()));
  await shop.mustRun(`source add ${url} --name shop --host a.test --tls internal`);
  const job = await Job.invite(shop, "ci --app shop --role deploy --force");
  await job.checkOut({ README: "" });
  const publish = "deploy --name shop --saved-files --relay";
  expect((await job.run(publish)).stderr).toContain("only an administrator");
  await shop.mustRun(publish);
  await cluster.push("shop", composeFile(web({ labels: { version: "2" } })));
  await shop.mustRun("source sync shop");
  expect(await passing(cluster)).toEqual(["a.test"]);
  expect(await shop.mustRun("remove shop --yes")).toContain("Withdrawn from the relay: a.test");
});
