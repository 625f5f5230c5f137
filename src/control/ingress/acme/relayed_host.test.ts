import { expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { challengePath } from "../../../ingress/managed_tls.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { relayDomainOf } from "../../../wherry_api/networking/apps_domain.ts";
import { relayConfigMap } from "../../../wherry_api/networking/relay.ts";
import { nothingPublished, relayKeys } from "../../../wherry_api/networking/relay_config.ts";
import { CertificateCluster } from "../certificates.test_support.ts";
import { startTestCa } from "./ca.test_support.ts";

const relayIp = "203.0.113.9";
const relay = { address: relayIp, ips: [relayIp], publicKey: "", protocols: [1], version: "", claim: "" };

/** The relay is down at first. */
async function setUp() {
  const cluster = new CertificateCluster();
  const ca = await startTestCa(async (name, token) => cluster.responseTo(name, challengePath + token));
  await cluster.addNode();
  const data = { [relayKeys.relay]: JSON.stringify(relay) };
  await cluster.client.create(configMapKind, { metadata: { ...relayConfigMap }, data });
  cluster.startController({ directoryUrl: ca.directoryUrl });
  return {
    cluster,
    ca,
    async publish(...domains: string[]) {
      const published = { ...nothingPublished, domains: domains.map((domain) => ({ domain })) };
      const patch = { data: { [relayKeys.published]: JSON.stringify(published) } };
      await cluster.client.patch(configMapKind, relayConfigMap, "application/merge-patch+json", patch);
    },
    async [Symbol.asyncDispose]() {
      cluster[Symbol.dispose]();
      await ca[Symbol.asyncDispose]();
    },
  };
}

test.concurrent("the CA is not asked until the domain is published, and a challenge passes the relay", async () => {
  await using fixture = await setUp();
  const { cluster, ca } = fixture;
  cluster.dns.set("shop.example.com", [relayIp]);
  await cluster.addIngress("shop", ["shop.example.com"]);
  expect(await cluster.waitForEvent("shop CertificateWaits:")).toContain("resolves to the relay, but is not published");
  await fixture.publish("shop.example.com");
  await cluster.waitForEvent("shop CertificateWaitsForRelay:");
  expect(ca.calls).toEqual([]);
  cluster.otherServers.set(relayIp, "node");
  expect((await cluster.waitForCertificate("shop")).names).toEqual(["shop.example.com"]);
});

test.concurrent("advice names the relay only for its domains, and split DNS gets a certificate", async () => {
  await using fixture = await setUp();
  const { cluster } = fixture;
  cluster.otherServers.set(relayIp, "node").set("198.51.100.7", 404);
  const records = { absent: [], wrong: ["198.51.100.7"], split: ["192.168.1.20", "fd00::20"], direct: [] };
  await fixture.publish("absent.example.com", "wrong.example.com", "split.example.com");
  for (const [name, addresses] of Object.entries(records)) {
    cluster.dns.set(`${name}.example.com`, addresses);
    await cluster.addIngress(name, [`${name}.example.com`]);
  }
  expect(await cluster.waitForEvent("absent")).toContain(`create an A record that points to the relay (${relayIp})`);
  expect(await cluster.waitForEvent("wrong")).toContain(`but its relay is at ${relayIp}: change its A record`);
  expect(await cluster.waitForEvent("direct")).not.toContain(relayIp);
  expect(await cluster.waitForEvent("split")).toBe("split CertificateMade: for split.example.com");
});

test.concurrent("an automatic name has the internal CA, without a warning, until a public one succeeds", async () => {
  await using fixture = await setUp();
  const { cluster } = fixture;
  const host = `shop.${relayDomainOf(relayIp)}`;
  cluster.dns.set(host, [relayIp]);
  await fixture.publish(host);
  await cluster.addIngress("shop", [host]);
  const interim = await cluster.waitForCertificate("shop");
  expect(new X509Certificate(interim.pem).issuer).toBe("CN=Wherry internal");
  expect(await cluster.waitForEvent("shop CertificateInterim")).toContain("waits for the relay");
  cluster.otherServers.set(relayIp, "node");
  const { pem } = await cluster.waitForCertificate("shop", interim.pem);
  expect(new X509Certificate(pem).issuer).not.toBe("CN=Wherry internal");
  expect(cluster.events.filter((event) => !/CertificateMade|CertificateInterim/.test(event))).toEqual([]);
});
