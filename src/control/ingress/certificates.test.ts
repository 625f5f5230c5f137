import { expect, setDefaultTimeout, test } from "bun:test";
import type { Clock } from "../../env/clock.ts";
import { realClock } from "../../env/real/clock.ts";
import { challengePath, challengeSecret } from "../../ingress/managed_tls.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { internalCaConfigMap } from "../../wherry_api/networking/tls_annotation.ts";
import { isBackoffActive, nextBackoff } from "./acme/account_store.ts";
import { startTestCa } from "./acme/ca.test_support.ts";
import { certificateId } from "./acme/renewal_info.ts";
import { CertificateCluster, certificateFor, dayMs, nodeAddress, pki } from "./certificates.test_support.ts";
import { issueFromInternalCa, wasIssuedAhead } from "./internal_ca.ts";
import { mergeIntoSecret, secretText } from "./secret_data.ts";

setDefaultTimeout(60_000);

const host = "shop.example.com";
const otherHost = "www.example.com";
const managedMetadata = { labels: { "wherry.io/tls": "auto" } };

/** Starts a cluster and a test CA. Add a host to the returned `failingHosts` set to make its validation fail. */
async function setUp({ hasNode = true } = {}) {
  const cluster = new CertificateCluster();
  const failingHosts = new Set<string>();
  const startCa = () =>
    startTestCa(async (name, token) => (failingHosts.has(name) ? "" : cluster.responseTo(name, challengePath + token)));
  const ca = await startCa();
  if (hasNode) await cluster.addNode();
  cluster.startController({ directoryUrl: ca.directoryUrl });
  return {
    cluster,
    ca,
    failingHosts,
    startCa,
    orders: () => ca.calls.filter((call) => call.startsWith("newOrder")).map((call) => call.slice("newOrder ".length)),
    async [Symbol.asyncDispose]() {
      cluster[Symbol.dispose]();
      await ca[Symbol.asyncDispose]();
    },
  };
}

test.concurrent("issues a certificate for an annotated Ingress, and reissues it if the Secret is deleted", async () => {
  await using fixture = await setUp();
  const { cluster, ca } = fixture;
  await cluster.addIngress("web", [host]);
  expect(await cluster.waitForEvent("web")).toBe(`web CertificateMade: for ${host}`);
  const { pem, names } = await cluster.waitForCertificate("web");
  expect([names, cluster.secret("web")?.type]).toEqual([[host], "kubernetes.io/tls"]);
  expect(ca.calls).toEqual(["newAccount 201", `newOrder ${host}`]);
  expect(Object.keys((await cluster.client.get(secretKind, challengeSecret)).data ?? {})).toEqual([]);
  await cluster.client.delete(secretKind, { namespace: "default", name: "web-tls" });
  expect((await cluster.waitForCertificate("web", pem)).names).toEqual([host]);
});

test.concurrent("renews a certificate when a third of its lifetime remains", async () => {
  await using fixture = await setUp();
  const old = await certificateFor([host], 61);
  await fixture.cluster.addSecret("web", old, managedMetadata);
  await fixture.cluster.addIngress("web", [host]);
  const { pem } = await fixture.cluster.waitForCertificate("web", old.certificatePem);
  await fixture.cluster.waitUntil(() => fixture.cluster.servedCertificate === pem.trim());
  expect(fixture.orders()).toEqual([host]);
});

test.concurrent.each([400, -0.25, -30])("reissues an internal certificate if the clock jumps %d days", async (days) => {
  using cluster = new CertificateCluster();
  let offsetMs = 0;
  const clock: Clock = {
    ...realClock,
    now: () => realClock.now() + offsetMs,
    // A certificate is issued at most once a minute.
    monotonicMs: () => realClock.monotonicMs() + (offsetMs === 0 ? 0 : 60_000),
    // Short waits pass quickly, and the wait for the next renewal does not.
    schedule: (delayMs, callback) => realClock.schedule(delayMs > 60_000 ? delayMs : delayMs / 100, callback),
  };
  cluster.startController({ directoryUrl: "https://ca.invalid" }, clock);
  await cluster.addIngress("web", [host], "internal");
  const old = await cluster.waitForCertificate("web");
  // The controller checks a new certificate once more after a second.
  await Bun.sleep(1200);
  offsetMs = days * dayMs;
  const { notBefore, notAfter } = await pki.inspect((await cluster.waitForCertificate("web", old.pem)).pem);
  expect([notBefore < clock.now(), clock.now() < notAfter]).toEqual([true, true]);
  // The clock may be the wrong one now, so the new certificate is valid whenever the old one was.
  expect(notAfter).toBeGreaterThanOrEqual((await pki.inspect(old.pem)).notAfter);
});

test.concurrent("keeps an internal certificate while the clock is unset", async () => {
  using cluster = new CertificateCluster();
  const { notBefore } = await pki.inspect((await issueFromInternalCa(cluster.client, pki, [host], 0)).certificatePem);
  const isReplacedAt = (nowMs: number) => wasIssuedAhead(cluster.client, pki, { notBeforeMs: notBefore }, nowMs);
  expect(await Promise.all([0, notBefore - 1, notBefore].map(isReplacedAt))).toEqual([false, true, false]);
  const builtLater = { ...pki, builtAtMs: notBefore };
  expect(await wasIssuedAhead(cluster.client, builtLater, { notBeforeMs: notBefore }, notBefore - dayMs)).toBe(false);
});

test("ignores a back-off that a clock which was ahead has stored", () => {
  const backoff = nextBackoff(undefined, { kind: "refused", message: "", retryAfterMs: 30 * dayMs }, [], 400 * dayMs);
  expect([400 * dayMs, 0].map((nowMs) => isBackoffActive(backoff, [], nowMs))).toEqual([true, false]);
});

test.concurrent("postpones the DNS check until a node is serving Ingresses", async () => {
  await using fixture = await setUp({ hasNode: false });
  const { cluster, ca } = fixture;
  cluster.dns.set(host, ["203.0.113.9"]);
  cluster.otherServers.set("203.0.113.9", 404);
  await cluster.addIngress("web", [host]);
  await cluster.addIngress("inner", ["inner.home.arpa"], "internal");
  expect(await cluster.waitForEvent("inner")).toContain(
    "trust the CA in ConfigMap kube-public/wherry-internal-authority",
  );
  await cluster.addNode();
  expect(await cluster.waitForEvent("web")).toBe(
    `web CertificateWaits: ${host} resolves to 203.0.113.9, but this cluster is at ${nodeAddress}: change its A record`,
  );
  expect(ca.calls).toEqual([]);
});

test.concurrent("a failed host's back-off survives a leader change, and is reset by the retry annotation", async () => {
  await using fixture = await setUp();
  const { cluster, ca, failingHosts } = fixture;
  failingHosts.add(host);
  await cluster.addIngress("web", [host]);
  expect(await cluster.waitForEvent("web CertificateRefused")).toMatch(
    /validation of shop.* failed: .*wherry.io\/tls-retry/,
  );
  await cluster.client.delete(ingressKind, { namespace: "default", name: "web" });
  await cluster.addIngress("web", [otherHost]);
  expect((await cluster.waitForCertificate("web")).names).toEqual([otherHost]);

  failingHosts.clear();
  cluster.startController({ directoryUrl: ca.directoryUrl });
  await cluster.addIngress("renamed", [host]);
  await cluster.waitForEvent("renamed CertificateRefused");
  expect(fixture.orders()).toEqual([host, otherHost]);
  const patch = { metadata: { annotations: { "wherry.io/tls-retry": "1" } } };
  await cluster.client.patch(
    ingressKind,
    { namespace: "default", name: "renamed" },
    "application/merge-patch+json",
    patch,
  );
  expect((await cluster.waitForCertificate("renamed")).names).toEqual([host]);
});

test.concurrent("backs off until Retry-After on a rate limit, but only briefly on a CA error", async () => {
  await using fixture = await setUp();
  const { cluster, ca } = fixture;
  const minutesUntilRetry = (event: string) =>
    (Date.parse(/attempt at (\S+);/.exec(event)?.[1] ?? "") - Date.now()) / 60_000;
  ca.ordersToFailWith503 = 3;
  await cluster.addIngress("busy", [otherHost]);
  expect(minutesUntilRetry(await cluster.waitForEvent("busy CertificateFailed"))).toBeLessThan(1);
  ca.rejectWith = { type: "rateLimited", detail: "too many certificates", retryAfter: "7200" };
  await cluster.addIngress("web", [host]);
  const event = await cluster.waitForEvent("web CertificateRefused");
  expect(event).toContain("too many certificates");
  expect(minutesUntilRetry(event)).toBeWithin(119, 121);
});

test.concurrent("a stalled order does not delay other certificates", async () => {
  await using fixture = await setUp();
  fixture.ca.stalledHosts.add(host);
  await fixture.cluster.addIngress("lost", [host]);
  await fixture.cluster.waitUntil(() => fixture.orders().length > 0);
  await fixture.cluster.addIngress("later", [otherHost]);
  await fixture.cluster.addIngress("inner", ["inner.home.arpa"], "internal");
  await Promise.all([fixture.cluster.waitForCertificate("later"), fixture.cluster.waitForCertificate("inner")]);
  expect(fixture.cluster.events.filter((event) => event.startsWith("lost"))).toEqual([]);
});

test.concurrent("a failing host does not block the other hosts of the same Secret", async () => {
  await using fixture = await setUp();
  const { cluster } = fixture;
  const hosts = [host, "gone.example.com", otherHost];
  const old = await certificateFor(hosts, 70);
  cluster.dns.set("gone.example.com", []);
  fixture.failingHosts.add(otherHost);
  await cluster.addSecret("web", old, managedMetadata);
  await cluster.addIngress("web", hosts);
  expect((await cluster.waitForCertificate("web", old.certificatePem)).names).toEqual([host]);
  expect(fixture.orders()).toEqual([`${host},${otherHost}`, host]);
  expect(await cluster.waitForEvent("web CertificateWaits")).toContain("gone.example.com has no address in DNS");
});

test.concurrent("takes over a user's Secret only shortly before its certificate expires", async () => {
  await using fixture = await setUp();
  const { cluster } = fixture;
  const expiring = await certificateFor([host], 89);
  await cluster.addSecret("expiring", expiring);
  await cluster.addSecret("fresh", await certificateFor([host], 1));
  await cluster.addSecret("shared", await certificateFor(["*.example.com"], 89));
  for (const name of ["expiring", "fresh", "shared"]) await cluster.addIngress(name, [host]);
  await cluster.waitForCertificate("expiring", expiring.certificatePem);
  const previous = ["previous.crt", "previous.key"].map((key) => secretText(cluster.secret("expiring"), key));
  expect(previous).toEqual([expiring.certificatePem, expiring.privateKeyPem]);
  expect(await cluster.waitForEvent("fresh")).toContain("CertificateKept: Secret fresh-tls was not issued by Wherry");
  expect(await cluster.waitForEvent("shared")).toContain(
    "is also valid for *.example.com, so Wherry does not renew it",
  );
  expect(fixture.orders()).toEqual([host]);
});

test.concurrent("certificates are reissued when the CA changes", async () => {
  await using fixture = await setUp();
  await using production = await fixture.startCa();
  await fixture.cluster.addIngress("web", [host]);
  const staging = await fixture.cluster.waitForCertificate("web");
  fixture.cluster.startController({ directoryUrl: production.directoryUrl });
  const { pem } = await fixture.cluster.waitForCertificate("web", staging.pem);
  expect(await pki.isIssuedBy(pem, production.caPem)).toBe(true);
});

test.concurrent("reissues a certificate from an older Wherry release only if the CA does not recognize it", async () => {
  await using fixture = await setUp();
  const { cluster, ca } = fixture;
  const known = await certificateFor([host], 1);
  const unknown = await certificateFor([otherHost], 1);
  ca.renewalInfo = (id) => (id === certificateId(unknown.certificatePem) ? 404 : new Date("2100-01-01"));
  await cluster.addSecret("known", known, managedMetadata);
  await cluster.addSecret("unknown", unknown, managedMetadata);
  await cluster.addIngress("known", [host]);
  await cluster.addIngress("unknown", [otherHost]);
  await cluster.waitForCertificate("unknown", unknown.certificatePem);
  await cluster.waitUntil(
    () => cluster.secret("known")?.metadata.annotations?.["wherry.io/acme-directory"] === ca.directoryUrl,
  );
  expect(fixture.orders()).toEqual([otherHost]);
});

test.concurrent("renews a certificate early, and only once, if the CA advises it", async () => {
  await using fixture = await setUp();
  const { cluster, ca } = fixture;
  const revoked = await certificateFor([host], 1);
  ca.renewalInfo = () => new Date(0);
  await cluster.addSecret("web", revoked, {
    ...managedMetadata,
    annotations: { "wherry.io/acme-directory": ca.directoryUrl },
  });
  await cluster.addIngress("web", [host]);
  await cluster.waitForCertificate("web", revoked.certificatePem);
  ca.renewalInfo = (id) =>
    id === certificateId(secretText(cluster.secret("web"), "tls.crt") ?? "") ? new Date(0) : 503;
  await cluster.addIngress("later", [otherHost]);
  await cluster.waitForCertificate("later");
  expect(fixture.orders()).toEqual([`${host} replaces ${certificateId(revoked.certificatePem)}`, otherHost]);
});

test.concurrent("orders a certificate unless the host's AAAA record points to another server", async () => {
  await using fixture = await setUp();
  const { cluster } = fixture;
  cluster.otherServers.set("[2001:db8::1]", "node").set("[2001:db8::2]", 404);
  cluster.dns.set("only.example.com", ["2001:db8::1"]);
  cluster.dns.set("wrong.example.com", [nodeAddress, "2001:db8::2"]);
  cluster.dns.set("silent.example.com", [nodeAddress, "2001:db8::3"]);
  for (const name of ["only", "wrong", "silent"]) await cluster.addIngress(name, [`${name}.example.com`]);
  await Promise.all([cluster.waitForCertificate("only"), cluster.waitForCertificate("silent")]);
  expect(await cluster.waitForEvent("wrong")).toContain(
    "the AAAA record of wrong.example.com (2001:db8::2) points to another server",
  );
  expect(await cluster.waitForEvent("silent CertificateCheckAAAA")).toContain("(2001:db8::3) is not reachable");
  expect(fixture.orders().sort()).toEqual(["only.example.com", "silent.example.com"]);
});

test.concurrent("orders a certificate at a floating address that the node cannot reach", async () => {
  await using fixture = await setUp();
  fixture.cluster.dns.set(host, ["203.0.113.9"]);
  await fixture.cluster.addIngress("web", [host]);
  await fixture.cluster.waitForCertificate("web");
});

test.concurrent.each([
  ["is silent", undefined],
  ["redirects", 301],
  ["forbids the request", 403],
])("orders once for a wrong address that %s, and again when the record is corrected", async (_, status) => {
  await using fixture = await setUp();
  const { cluster, ca, failingHosts } = fixture;
  if (status !== undefined) cluster.otherServers.set("203.0.113.9", status);
  failingHosts.add(host);
  let address = "203.0.113.9";
  let lookups = 0;
  const resolveHost = async () => {
    lookups++;
    return [address];
  };
  // Only the wait for the next DNS check is shortened.
  const schedule: Clock["schedule"] = (delayMs, callback) =>
    realClock.schedule(delayMs > 59_000 && delayMs <= 60_000 ? 50 : delayMs, callback);
  cluster.startController({ directoryUrl: ca.directoryUrl, resolveHost }, { ...realClock, schedule });
  await cluster.addIngress("web", [host]);
  expect(await cluster.waitForEvent("web CertificateRefused")).toContain(
    `resolves to 203.0.113.9, but this cluster is at ${nodeAddress}: change its A record`,
  );
  await cluster.waitUntil(() => lookups > 3);
  expect(fixture.orders()).toEqual([host]);
  failingHosts.clear();
  address = nodeAddress;
  await cluster.waitForCertificate("web");
});

test.concurrent("orders a first certificate behind a proxy, whether it passes the check on or blocks it", async () => {
  await using fixture = await setUp();
  const { cluster } = fixture;
  cluster.otherServers.set("203.0.113.1", "node").set("203.0.113.2", 403);
  cluster.dns.set(host, ["203.0.113.1"]).set(otherHost, ["203.0.113.2"]);
  await cluster.addIngress("open", [host]);
  await cluster.addIngress("guarded", [otherHost]);
  await cluster.waitForCertificate("open");
  await cluster.waitForCertificate("guarded");
});

test.concurrent("orders a first certificate behind a proxy that redirects to HTTPS", async () => {
  await using fixture = await setUp();
  const { cluster } = fixture;
  cluster.otherServers.set("203.0.113.2", 301);
  cluster.dns.set(host, ["203.0.113.2"]);
  await cluster.addIngress("web", [host]);
  await cluster.waitForCertificate("web");
});

test.concurrent("renews a certificate after its host has moved behind a proxy that blocks the check", async () => {
  await using fixture = await setUp();
  const { cluster } = fixture;
  cluster.otherServers.set("203.0.113.2", 403);
  cluster.dns.set(host, ["203.0.113.2"]);
  const old = await certificateFor([host], 61);
  await cluster.addSecret("web", old, managedMetadata);
  await cluster.addIngress("web", [host]);
  await cluster.waitForCertificate("web", old.certificatePem);
});

test.concurrent("does not reissue an internal certificate at once if its Secret stays unusable", async () => {
  using cluster = new CertificateCluster();
  let issuedCount = 0;
  const issue = async () => ({ certificatePem: `unusable ${++issuedCount}`, privateKeyPem: "unusable" });
  cluster.startController({ directoryUrl: "https://ca.invalid", pki: { ...pki, issue } });
  await cluster.addIngress("web", [host], "internal");
  await cluster.waitUntil(() => issuedCount > 1 || cluster.events.some((event) => event.includes("has just stored")));
  expect(issuedCount).toBe(1);
  await cluster.client.delete(secretKind, { namespace: "default", name: "web-tls" });
  await cluster.waitUntil(() => issuedCount === 2);
});

test.concurrent("publishes the new internal CA after its Secret is re-created", async () => {
  using cluster = new CertificateCluster();
  const { client } = cluster;
  await issueFromInternalCa(client, pki, [host], 0);
  await client.delete(secretKind, { namespace: "kube-system", name: "wherry-internal-authority" });
  const { certificatePem } = await issueFromInternalCa(client, pki, [host], 0);
  expect(certificatePem).toEndWith((await client.get(configMapKind, internalCaConfigMap)).data?.["ca.crt"] ?? "no CA");
});

test.concurrent("does not overwrite the published CA bundle if it already contains the internal CA", async () => {
  using cluster = new CertificateCluster();
  const { client } = cluster;
  await issueFromInternalCa(client, pki, [host], 0);
  const published = await client.get(configMapKind, internalCaConfigMap);
  const data = { "ca.crt": (await pki.createCa("Earlier", 1)).certificatePem + published.data?.["ca.crt"] };
  await client.patch(configMapKind, internalCaConfigMap, "application/merge-patch+json", { data });
  await issueFromInternalCa(client, pki, [host], 0);
  expect((await client.get(configMapKind, internalCaConfigMap)).data).toEqual({ ...published.data, ...data });
});

test.concurrent("does not publish an internal CA that cannot issue certificates", async () => {
  using cluster = new CertificateCluster();
  const { client } = cluster;
  await issueFromInternalCa(client, pki, [host], 0);
  const { data } = await client.get(configMapKind, internalCaConfigMap);
  await mergeIntoSecret(client, { namespace: "kube-system", name: "wherry-internal-authority" }, { "tls.crt": "typo" });
  await expect(issueFromInternalCa(client, pki, [host], 0)).rejects.toThrow();
  expect((await client.get(configMapKind, internalCaConfigMap)).data).toEqual(data);
});
