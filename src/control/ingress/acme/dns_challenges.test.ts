import { expect, setDefaultTimeout, test } from "bun:test";
import { challengePath } from "../../../ingress/managed_tls.ts";
import { type DnsZone, parseDnsZones } from "../../../wherry_api/networking/dns_zones.ts";
import { CertificateCluster, certificateFor } from "../certificates.test_support.ts";
import { secretText } from "../secret_data.ts";
import { AccountKey } from "./account_key.ts";
import { startTestCa } from "./ca.test_support.ts";
import { explainLegoFailure, type Lego } from "./dns_challenges.ts";
import { zoneForChallenge } from "./host_check.ts";

setDefaultTimeout(60_000);

const wildcard = "*.example.com";
const zoneSettings = (token: string, provider = "hetzner") => ({ provider, credentials: { API_TOKEN: token } });

/** Starts a cluster whose lego accepts only the token "right-token". */
async function setUp({ hasLego = true } = {}) {
  const cluster = new CertificateCluster();
  const records = new Map<string, string>();
  const runs: string[] = [];
  const validatedHosts: string[] = [];
  const ca = await startTestCa(async (host, token) => {
    validatedHosts.push(host);
    return token.startsWith("dns-") ? records.get(host) : cluster.responseTo(host, challengePath + token);
  });
  const lego: Lego = async ({ zone, host, token, accountKeyPem }, action) => {
    runs.push(`${zone.provider} ${host}`);
    const { API_TOKEN } = zone.credentials;
    if (API_TOKEN !== "right-token") return { output: `[INFO] obtaining\n401: ${API_TOKEN} is unknown` };
    records.set(host, new AccountKey(accountKeyPem).keyAuthorization(token));
    await action().finally(() => records.delete(host));
    return "published";
  };
  await cluster.addNode();
  cluster.startController({ directoryUrl: ca.directoryUrl, lego: hasLego ? lego : undefined });
  return {
    cluster,
    ca,
    runs,
    validatedHosts,
    async [Symbol.asyncDispose]() {
      cluster[Symbol.dispose]();
      await ca[Symbol.asyncDispose]();
    },
  };
}

test.concurrent("one certificate mixes a wildcard, two DNS providers and HTTP-01", async () => {
  await using fixture = await setUp();
  const { cluster, runs } = fixture;
  await cluster.setDnsZone("example.com", zoneSettings("right-token"));
  await cluster.setDnsZone("example.net", zoneSettings("right-token", "desec"));
  cluster.dns.set("example.com", ["10.0.0.1"]).set("example.net", []);
  await cluster.addIngress("web", [wildcard, "www.example.com", "example.com", "example.net", "example.org"]);
  const { names } = await cluster.waitForCertificate("web");
  expect(names).toEqual([wildcard, "example.com", "example.net", "example.org"]);
  expect(runs).toEqual([`hetzner ${wildcard}`, "hetzner example.com", "desec example.net"]);
});

test.concurrent("a wrong token keeps the old certificate and reveals nothing, and a right one renews it", async () => {
  await using fixture = await setUp();
  const { cluster } = fixture;
  const old = await certificateFor([wildcard], 80);
  await cluster.setDnsZone("example.com", zoneSettings("wrong-token"));
  await cluster.addSecret("web", old, { labels: { "wherry.io/tls": "auto" } });
  await cluster.addIngress("web", [wildcard]);
  const event = await cluster.waitForEvent("web CertificateFailed");
  expect(event).toContain("the provider hetzner did not create its TXT record. Check the zone's credentials");
  expect(event).not.toContain("is unknown");
  expect(await cluster.waitForEvent("wherry-dns-zones")).toEndWith(`${wildcard}: 401: $API_TOKEN is unknown`);
  expect(cluster.events.join()).not.toContain("wrong-token");
  expect([secretText(cluster.secret("web"), "tls.crt"), fixture.validatedHosts]).toEqual([old.certificatePem, []]);
  await cluster.setDnsZone("example.com", zoneSettings("right-token"));
  await cluster.waitForCertificate("web", old.certificatePem);
});

test.concurrent("a namespace that may not use a zone gets only what HTTP-01 proves, until it is allowed", async () => {
  await using fixture = await setUp();
  const { cluster } = fixture;
  await cluster.setDnsZone("example.com", { ...zoneSettings("right-token"), namespaces: ["other"] });
  await cluster.addIngress("web", [wildcard, "example.com"]);
  expect(await cluster.waitForEvent("web CertificateWaits")).toContain('"default" may not use its DNS zone');
  const first = await cluster.waitForCertificate("web");
  expect([first.names, fixture.runs]).toEqual([["example.com"], []]);
  await cluster.setDnsZone("example.com", zoneSettings("right-token"));
  expect((await cluster.waitForCertificate("web", first.pem)).names).toEqual([wildcard, "example.com"]);
});

test.concurrent("a host without an address says that its namespace may not use the zone", async () => {
  await using fixture = await setUp();
  const { cluster } = fixture;
  await cluster.setDnsZone("example.com", { ...zoneSettings("right-token"), namespaces: ["other"] });
  cluster.dns.set("example.com", []);
  await cluster.addIngress("web", ["example.com"]);
  expect(await cluster.waitForEvent("web CertificateWaits")).toMatch(/create an A record.*may not use its DNS zone/);
});

test.concurrent("a leader without lego says how to install it", async () => {
  await using fixture = await setUp({ hasLego: false });
  await fixture.cluster.setDnsZone("example.com", zoneSettings("right-token"));
  await fixture.cluster.addIngress("web", [wildcard]);
  expect(await fixture.cluster.waitForEvent("web CertificateFailed")).toContain("apt install lego");
});

const entry = (namespaces: string[], change = {}) =>
  btoa(JSON.stringify({ ...zoneSettings("t"), namespaces, ...change }));
const zones = parseDnsZones({
  "example.com": entry(["shop"]),
  "corp.example.com": entry(["office"]),
  "example.net": entry(["*"]),
  "damaged.a.example.net": btoa("{"),
  "program.a.example.net": entry(["*"], { provider: "exec" }),
  "preload.a.example.net": entry(["*"], { credentials: { LD_PRELOAD: "x.so" } }),
  "example.org": entry(["shop"]),
});

test.each([
  ["shop", "example.com", "zone example.com"],
  ["shop", "*.a.example.com", "zone example.com"],
  ["shop", "badexample.com", "must add its DNS zone"],
  ["shop", "example.com.test", "must add its DNS zone"],
  ["shop", "*.com", "must add its DNS zone"],
  ["office", "a.example.com", "may not use"],
  ["office", "*.corp.example.com", "zone corp.example.com"],
  ["shop", "a.corp.example.com", "may not use"],
  ["shop", "*.example.com", "may not use"],
  ["any", "*.b.example.net", "zone example.net"],
  ["any", "damaged.a.example.net", "may not use"],
  ["any", "program.a.example.net", "may not use"],
  ["any", "preload.a.example.net", "may not use"],
  ["shop", "*.example.net", "covers a domain of another namespace"],
  ["shop", "*.example.org", "zone example.org"],
])("the DNS challenge of namespace %s for %s: %s", (namespace, host, expected) => {
  const zone = zoneForChallenge(zones, { namespace, overlappingWildcards: ["*.example.net", "*.example.org"] }, host);
  expect(typeof zone === "string" ? zone : `zone ${zone.name}`).toContain(expected);
});

const secret = 's3cr3t/+"x';
const zone: DnsZone = {
  name: "example.com",
  ...zoneSettings(secret),
  namespaces: [],
  resolvers: [],
  propagationCheck: true,
};

test.each([
  [`bad token ${secret}`, "bad token $API_TOKEN"],
  [`error=${JSON.stringify(secret)}`, 'error="$API_TOKEN"'],
  [`GET /${encodeURIComponent(secret)}`, "GET /$API_TOKEN"],
  [`Basic ${btoa(secret)}`, "Basic $API_TOKEN"],
  ['Get "https://dns.test/update?signature=abc": EOF', 'Get "https://dns.test/update?...": EOF'],
])("lego's output %p is reported as %p", (output, expected) => {
  expect(explainLegoFailure({ output }, zone, wildcard).output).toBe(`${wildcard}: ${expected}`);
});

test.each([
  ["unrecognized DNS provider: hetzner", "Debian's package omits some providers"],
  ["propagation: time limit exceeded: last error: NS did not return the record", "did not appear in DNS in time"],
])("lego's output %p is explained", (output, expected) => {
  expect(explainLegoFailure({ output }, zone, wildcard).message).toContain(expected);
});
