import { expect, test } from "bun:test";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Client } from "../../client/client.ts";
import type { KeyPair } from "../../env/pki.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { caDomainsKey, parseCaDomains } from "../../wherry_api/networking/ca_domains.ts";
import { internalCaConfigMap } from "../../wherry_api/networking/tls_annotation.ts";
import { missingDomains } from "./ca_constraints.ts";
import { CertificateCluster, pki } from "./certificates.test_support.ts";
import { issueFromInternalCa } from "./internal_ca.ts";
import { mergeIntoSecret, readSecret, secretText } from "./secret_data.ts";

const caSecret = { namespace: "kube-system", name: "wherry-internal-authority" };
const issue = (client: Client, ...hosts: string[]) => issueFromInternalCa(client, pki, hosts, Date.UTC(2027, 0, 1));
const publishedData = async (client: Client) => (await client.get(configMapKind, internalCaConfigMap)).data ?? {};
const publishedCa = async (client: Client) => (await publishedData(client))["ca.crt"] ?? "";

async function storedCa(client: Client): Promise<KeyPair> {
  const secret = await readSecret(client, caSecret);
  return { certificatePem: secretText(secret, "tls.crt") ?? "", privateKeyPem: secretText(secret, "tls.key") ?? "" };
}

/** Returns OpenSSL's verdict on a server's chain, for a device that trusts `caPem`. */
function verify(caPem: string, { certificatePem }: KeyPair): string {
  using directory = mkdtempDisposableSync(join(tmpdir(), "wherry-ca-"));
  writeFileSync(join(directory.path, "ca"), caPem);
  writeFileSync(join(directory.path, "chain"), certificatePem);
  const command = "openssl verify -purpose sslserver -trusted ca -untrusted chain chain".split(" ");
  const { exitCode, stderr } = Bun.spawnSync(command, { cwd: directory.path });
  return exitCode === 0 ? "trusted" : String(stderr);
}

test("a new CA is trusted for the owner's domain and local names, but for no other site or address", async () => {
  using cluster = new CertificateCluster();
  const { client } = cluster;
  await issue(client, "shop.example.co.uk");
  const installed = await publishedCa(client);
  expect(verify(installed, await issue(client, "*.blog.example.co.uk", "nas.home.arpa"))).toBe("trusted");
  expect(await publishedCa(client)).toBe(installed);
  const forge = async (names: object) =>
    pki.issue(await storedCa(client), { commonName: "x", usages: ["server"], validDays: 1, ...names });
  expect(verify(installed, await forge({ dnsNames: ["bank.co.uk"] }))).toContain("permitted subtree violation");
  for (const address of ["192.168.1.1", "2001:db8::1"])
    expect(verify(installed, await forge({ ipAddresses: [address] }))).toContain("excluded subtree violation");
});

test("another domain extends the CA, and devices keep trusting the earlier domains", async () => {
  using cluster = new CertificateCluster();
  const { client } = cluster;
  const first = await issue(client, "a.example.com");
  const installed = await publishedCa(client);
  const other = (await pki.createCa("The owner's", 1)).certificatePem;
  const patch = { data: { "ca.crt": other + installed } };
  await client.patch(configMapKind, internalCaConfigMap, "application/merge-patch+json", patch);

  const later = await Promise.all([issue(client, "b.example.org"), issue(client, "c.example.net")]);
  const current = (await storedCa(client)).certificatePem;
  expect(await publishedCa(client)).toBe(other + current);
  for (const pair of [first, ...later]) expect(verify(current, pair)).toBe("trusted");
  expect(verify(installed, await issue(client, "renewed.example.com"))).toBe("trusted");
  expect(verify(installed, later[0])).toContain("permitted subtree violation");
  const added = parseCaDomains((await publishedData(client))[caDomainsKey])?.domains.filter(({ addedAt }) => addedAt);
  expect(added?.map(({ domain }) => domain).sort()).toEqual(["example.net", "example.org"]);
});

test("a CA of an earlier version or of the owner is never changed", async () => {
  using cluster = new CertificateCluster();
  const { client } = cluster;
  await issue(client, "a.example.com");
  const own = await pki.createCa("Wherry internal", 100);
  await mergeIntoSecret(client, caSecret, { "tls.crt": own.certificatePem, "tls.key": own.privateKeyPem });
  expect(verify(own.certificatePem, await issue(client, "b.example.org"))).toBe("trusted");
  expect(await storedCa(client)).toEqual(own);
  expect(await publishedData(client)).toEqual({ "ca.crt": own.certificatePem });
});

test("the controller repairs a certificate outside the constraints, and reports a public suffix", async () => {
  using cluster = new CertificateCluster();
  const { client } = cluster;
  await issue(client, "a.example.com");
  const names = { commonName: "x", dnsNames: ["b.example.org"], usages: ["server"], validDays: 90 } as const;
  const signedBefore = await pki.issue(await storedCa(client), names);
  await cluster.addSecret("web", signedBefore, { labels: { "wherry.io/tls": "internal" } });
  await cluster.addIngress("web", ["b.example.org"], "internal");
  await cluster.addIngress("wide", ["*.duckdns.org"], "internal");
  cluster.startController({ directoryUrl: "https://ca.invalid" });
  await cluster.waitForEvent("web CertificateMade");
  expect(verify(await publishedCa(client), signedBefore)).toBe("trusted");
  expect(await cluster.waitForEvent("wide CertificateFailed")).toContain("duckdns.org is a public suffix");
});

test("a constraint never covers other people's sites", async () => {
  const cases = {
    "shop.me.duckdns.org": "me.duckdns.org",
    "shop.relay.ip-203-0-113-9.sslip.io": "ip-203-0-113-9.sslip.io",
    "shop.192.168.1.5.nip.io": "shop.192.168.1.5.nip.io",
    nas: "nas",
  };
  for (const [host, domain] of Object.entries(cases)) expect(await missingDomains([], [host])).toEqual([domain]);
  for (const host of ["*.sslip.io", "*.co.uk", "com"])
    await expect(missingDomains([], [host])).rejects.toThrow("public suffix");
});
