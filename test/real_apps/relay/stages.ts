/** From bare hosts to a public site, and then each event under traffic. */
import assert from "node:assert/strict";
import { eventually } from "../../e2e/support/command.ts";
import { laterExecutable, laterRelease } from "../../e2e/support/later_version.ts";
import type { SystemdHost } from "../../e2e/support/systemd_host.ts";
import { domain, type Hosts, relayAddress, sudoPassword, visitorAddress } from "./hosts.ts";
import { underTraffic } from "./traffic.ts";

const site = `https://${domain}`;
const officeDomain = "office.example.com";
const officePort = 8081;
const yes = { "(yes/no)": "yes" };
const maxRecoverySeconds = 5;

async function setUpAtHome(hosts: Hosts, host: SystemdHost, flags = ""): Promise<void> {
  const output = await hosts.type(`wherry setup admin@${host.address} ${flags}`, {
    "Password for sudo": sudoPassword,
    ...yes,
  });
  assert(!output.includes(sudoPassword), "the terminal has shown the password");
}

/** The hosts reach no registry. */
const loadImage = (host: SystemdHost) => host.run("docker load --input /shared/busybox.tar");

async function untilBothServersHaveLinks({ relay }: Hosts): Promise<void> {
  const connected = "journalctl -b -o cat -u wherry-relay | grep -o 'a server has connected.*' | sort -u | wc -l";
  await eventually("the links of both servers", async () => Number(await relay.run(connected)) === 2, 120_000);
}

async function untilUpgraded(server: SystemdHost): Promise<void> {
  // The link belongs to the proxy, which is replaced after the node has started.
  const isUpgraded = () => server.run(`grep 'proxy started.*version=${laterRelease}' /var/lib/wherry/proxy/proxy.log`);
  await eventually(`the new version on ${server.name}`, isUpgraded, 120_000);
}

/** No visit may fail, and the connections to the domain and to the port must stay open. */
async function withoutDrops(hosts: Hosts, event: () => Promise<unknown>): Promise<void> {
  const origins = [site, `http://${officeDomain}:${officePort}`];
  const connections = await Promise.all(origins.map((origin) => hosts.visitor.connect(origin)));
  try {
    const { failures } = await underTraffic(hosts, () => event().then(() => undefined));
    for (const connection of connections) await connection.expectData();
    console.log("  the long-lived connections are still open");
    assert.equal(failures, 0, "visits have failed");
  } finally {
    for (const connection of connections) connection.close();
  }
}

export const stages: Readonly<Record<string, (hosts: Hosts) => Promise<void>>> = {
  boot: (hosts) => hosts.create(),

  async "setup-server"(hosts) {
    await setUpAtHome(hosts, hosts.first);
    await loadImage(hosts.first);
  },

  async "setup-relay"(hosts) {
    await hosts.type(`wherry setup root@${relayAddress} --role relay`, yes);
    assert.notEqual((await hosts.relay.attempt("command -v docker dockerd")).code, 0, "the relay has Docker");
    const status = await hosts.relay.run("cat /proc/$(systemctl show -P MainPID wherry-relay)/status");
    assert.match(status, /^Uid:(\t[1-9]\d*){4}$/m);
    // The one capability is CAP_NET_BIND_SERVICE.
    assert.match(status, /^CapEff:\t0+400$/m);
  },

  async deploy(hosts) {
    const { visitor, internet } = hosts;
    await internet.point(domain, [relayAddress]);
    const output = await hosts.type(`cd shop && wherry deploy --host ${domain} --relay`);
    assert(output.includes(relayAddress), "the deploy does not name the relay");
    // The visitor trusts only Pebble, and Pebble reaches only the relay.
    await visitor.untilServed(site, 120_000);
    const { stdout } = await visitor.get(`${site}/cgi-bin/address`, "--header", "X-Forwarded-For: 192.168.1.5");
    assert.equal(stdout, `${visitorAddress}\n`);
    assert.equal(await visitor.statusOf(`http://${domain}`), "308");
  },

  async unpublished(hosts) {
    const { visitor, laptop, first } = hosts;
    const port = `http://${officeDomain}:${officePort}`;
    await hosts.type(
      `cd office && echo PORT=${officePort} >.env && wherry deploy --host ${officeDomain} --tls internal`,
    );
    assert.equal(await laptop.run(`curl -fsSk --connect-to ::${first.address}: https://${officeDomain}`), "open\n");
    assert.equal(await visitor.statusOf(`http://${officeDomain}`), "421");
    assert.equal(await visitor.statusOf(`https://${officeDomain}`, "--insecure"), "000");
    assert.equal(await visitor.statusOf(site, "--header", `Host: ${officeDomain}`), "421");
    assert.equal(await visitor.statusOf(port), "000");
    await hosts.type(`wherry deploy --name office --relay ${officePort} --allow relay:${officePort}`);
    await visitor.untilServed(port);
  },

  async modem(hosts) {
    const { router } = hosts;
    // After a short outage, the server still believes in its old link.
    for (const [outageSeconds, address] of [
      [0, "192.0.2.101"],
      [45, "192.0.2.102"],
    ] as const) {
      console.log(`  an outage of ${outageSeconds} s:`);
      const { recoverySeconds } = await underTraffic(hosts, async () => {
        await router.disconnect();
        await Bun.sleep(outageSeconds * 1000);
        await router.connect(address);
        return Date.now();
      });
      assert(recoverySeconds <= maxRecoverySeconds, `the link has not returned within ${maxRecoverySeconds} s`);
    }
  },

  async "relay-reboot"(hosts) {
    const { relay, publicNetwork } = hosts;
    await underTraffic(hosts, async () => {
      await relay.cutPower(publicNetwork);
      await relay.create(publicNetwork);
      const started = await relay.run("systemctl show --timestamp us+utc -P ExecMainStartTimestamp wherry-relay");
      return Date.parse(started);
    });
  },

  restart: (hosts) =>
    withoutDrops(hosts, async () => {
      await hosts.first.run("systemctl restart wherry");
      await eventually("the API", () => hosts.type("wherry relay status"), 120_000);
    }),

  async join(hosts) {
    await withoutDrops(hosts, async () => {
      await setUpAtHome(hosts, hosts.second, "--role server");
      await setUpAtHome(hosts, hosts.witness, "--role witness");
      await untilBothServersHaveLinks(hosts);
    });
    await loadImage(hosts.second);
    await hosts.type("cd shop && echo REPLICAS=2 >.env && wherry deploy");
    const pods = await hosts.type("wherry get pods --namespace shop --output wide");
    for (const { name } of [hosts.first, hosts.second]) assert.match(pods, new RegExp(`Running.*${name}`));
  },

  async "dead-server"(hosts) {
    const { first, homeNetwork } = hosts;
    await underTraffic(hosts, async () => {
      const deathMs = Date.now();
      await first.cutPower(homeNetwork);
      // The laptop has logged in at the dead server.
      await eventually("the API of the other server", () => hosts.type("wherry get nodes"), 120_000);
      return deathMs;
    });
    console.log("  its return:");
    const { failures } = await underTraffic(hosts, async () => {
      await first.create(homeNetwork);
      await hosts.type("wherry wait --for=condition=Ready node --all --timeout=180s");
      await hosts.visitor.untilServed(`http://${officeDomain}:${officePort}`, 180_000);
      return undefined;
    });
    assert.equal(failures, 0, "the server has taken visitors before it could serve them");
  },

  async upgrade(hosts) {
    hosts.sharePackages("later", await laterExecutable());
    await withoutDrops(hosts, async () => {
      for (const host of [hosts.witness, hosts.second, hosts.first]) {
        const unit = host === hosts.witness ? "wherry-witness" : "wherry";
        await host.run(`apt-get install --yes /shared/later/*.deb; systemctl restart ${unit}`);
        if (host !== hosts.witness) await untilUpgraded(host);
        const hasAllVoters = async () => (await hosts.type("wherry status || true")).includes("3 of 3 voting members");
        await eventually("all members", hasAllVoters, 120_000);
      }
      // An old proxy closes its link five seconds after its successor has started.
      await Bun.sleep(10_000);
    });
  },

  async "relay-upgrade"(hosts) {
    await underTraffic(hosts, async () => {
      await hosts.type(`wherry setup root@${relayAddress} --role relay --from /shared/later`, yes);
      return undefined;
    });
    assert((await hosts.type("wherry relay status")).includes(laterRelease), "the relay has its old version");
  },
};
