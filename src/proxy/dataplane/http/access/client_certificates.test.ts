import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:tls";
import { ingressRoutes } from "../../../../ingress/ingress_routes.ts";
import { clusterOf, stored } from "../../../../ingress/objects.test_support.ts";
import { withSharedCas } from "../../../../ingress/shared_cas.ts";
import type { Secret } from "../../../../kinds/core/secret.ts";
import { derTags, readDer, writeDer } from "../../../../lib/der.ts";
import { address } from "../ingress_proxy.test_support.ts";
import { caExtension as ca, TestPki } from "../tls/pki.test_support.ts";
import { childrenOf } from "../tls/x509_fields.ts";
import { AccessFixture, annotatedIngress, type StringMap } from "./access.test_support.ts";

const pki = new TestPki();
const { issue, openssl, read } = pki;

beforeAll(() => {
  // The arguments are the name, the subject, the issuer (undefined for self-signed) and the extensions.
  issue("root", "/O=Shop/CN=Root", undefined, ca);
  issue("first", "/CN=First", "root", ca);
  issue("second", "/CN=Second", "first", ca);
  issue("ann", "/C=DE/O=Müller, Söhne+OU=A\\+B/CN=ann", "root");
  issue("bob", "/CN=bob", "root");
  issue("server", "/CN=server", "root", "extendedKeyUsage=serverAuth");
  issue("depth1", "/CN=one", "first");
  issue("depth2", "/CN=two", "second");
  issue("stranger", "/CN=ann");
  issue("foreignServer", "/CN=server", undefined, "extendedKeyUsage=serverAuth");
  pki.write("root.crl", pki.revocationList("root", ["bob"]));
  // "rival" is another tenant's CA with the same subject as "root". It issues eve's certificate, which claims to be
  // ann.
  issue("rival", "/O=Shop/CN=Root", undefined, ca);
  issue("eve", "/CN=ann", "rival");
  // The client "withChain" sends its intermediate CA along with its own certificate.
  pki.write("withChain.key", read("depth1.key"));
  pki.write("withChain.crt", read("depth1.crt") + read("first.crt"));
}, 30_000);
afterAll(() => pki.remove());

let fixture: AccessFixture;
beforeEach(() => {
  fixture = new AccessFixture();
  fixture.secrets.set("ca", { "ca.crt": `\uFEFF${read("root.crt").replaceAll("\n", "\r\n")}` });
});
afterEach(() => fixture.close());

type TestIngress = ReturnType<typeof annotatedIngress>;
const inNamespace = (namespace: string, ingress: TestIngress): TestIngress => ({
  ...ingress,
  metadata: { ...ingress.metadata, namespace },
});

const shopCaSettings = { "auth-tls-secret": "shop/ca" };

/** Sends a request over TLS, with forged ssl-client-* headers and the certificate of `user`. */
function send(user?: string, { host = "app.test", servername = host, path = "/" }: Partial<StringMap> = {}) {
  const identity = user === undefined ? {} : { cert: read(`${user}.crt`), key: read(`${user}.key`) };
  const socket = connect({
    host: address,
    port: fixture.securePort,
    servername,
    rejectUnauthorized: false,
    ...identity,
  });
  const forged = ["ssl-client-verify", "ssl_client-subject_dn", "ssl.client.issuer.dn", "SSL-Client-Cert"]
    .map((name) => `${name}: forged`)
    .join("\r\n");
  socket.write(`GET ${path} HTTP/1.1\r\nhost: ${host}\r\n${forged}\r\nconnection: close\r\n\r\n`);
  return new Promise<{ status: number; head: string; backendHeaders: StringMap }>((resolve, reject) => {
    let text = "";
    socket.on("data", (chunk: Buffer) => {
      text += chunk;
    });
    socket.on("error", reject).on("close", () => {
      const [head = "", body = ""] = text.split("\r\n\r\n");
      resolve({
        status: Number(head.split(" ")[1]),
        head,
        backendHeaders: body.startsWith("{") ? JSON.parse(body) : {},
      });
    });
  });
}
const statusesOf = (...users: (string | undefined)[]) =>
  Promise.all(users.map(async (user) => (await send(user)).status));

test.each([
  ["on", [200, 400, 400, 400]],
  ["optional", [200, 200, 400, 400]],
  ["optional_no_ca", [200, 200, 200, 400]],
  ["off", [200, 200, 200, 200]],
  ["yes", [200, 400, 400, 400]],
])(
  "auth-tls-verify-client=%s returns the expected statuses for a valid, missing, untrusted and server-only certificate",
  async (mode, statuses) => {
    await fixture.serve(annotatedIngress("web", { ...shopCaSettings, "auth-tls-verify-client": mode }));
    const responses = await Promise.all(["ann", undefined, "stranger", "server"].map((user) => send(user)));
    expect(responses.map(({ status }) => status)).toEqual(statuses);
    expect(JSON.stringify(responses)).not.toContain("forged");
    const [, none, stranger] = responses.map(({ backendHeaders }) => backendHeaders["ssl-client-verify"]);
    if (statuses[1] === 200) expect(none).toBe("NONE");
    if (mode === "optional_no_ca") expect(stranger).toBe("FAILED:self-signed certificate");
  },
);

test("the backend and the authentication service get the certificate's names as OpenSSL prints them", async () => {
  let authServiceHeaders: StringMap = {};
  const service = fixture.startBackend(({ headers }) => {
    authServiceHeaders = Object.fromEntries(headers);
    return new Response();
  });
  fixture.services.set("auth", [service]);
  const authSettings = { "auth-url": "http://auth.shop.svc/", "auth-tls-pass-certificate-to-upstream": "true" };
  expect(await fixture.serve(annotatedIngress("web", { ...shopCaSettings, ...authSettings }))).toEqual([]);
  const subject = openssl("x509", "-in", "ann.crt", "-noout", "-subject", "-nameopt", "RFC2253");
  for (const headers of [(await send("ann")).backendHeaders, authServiceHeaders])
    expect(headers).toMatchObject({
      "ssl-client-verify": "SUCCESS",
      "ssl-client-subject-dn": subject.trim().replace("subject=", ""),
      "ssl-client-issuer-dn": "CN=Root,O=Shop",
      "ssl-client-cert": encodeURIComponent(read("ann.crt")),
    });
});

test("optional_no_ca does not check the purpose of a certificate from an unknown CA", async () => {
  await fixture.serve(annotatedIngress("web", { ...shopCaSettings, "auth-tls-verify-client": "optional_no_ca" }));
  expect(await statusesOf("foreignServer")).toEqual([200]);
});

test("auth-tls-match-cn admits only matching subjects", async () => {
  await fixture.serve(
    annotatedIngress("web", {
      ...shopCaSettings,
      "auth-tls-verify-client": "optional",
      "auth-tls-match-cn": "CN=(ann|cy),",
    }),
  );
  expect(await statusesOf("ann", "bob", undefined, "stranger")).toEqual([200, 403, 403, 400]);
});

test("auth-tls-error-page redirects", async () => {
  await fixture.serve(
    annotatedIngress("web", { ...shopCaSettings, "auth-tls-error-page": "https://help.test/certificate" }),
  );
  expect((await send()).head).toMatch(/ 302 .*location: https:\/\/help.test\/certificate/is);
});

test("a revoked certificate is rejected", async () => {
  await fixture.serve(annotatedIngress("web", shopCaSettings));
  expect(await statusesOf("ann", "bob")).toEqual([200, 200]);
  fixture.secrets.set("ca", { "ca.crt": read("root.crt"), "ca.crl": read("root.crl") });
  await fixture.serve(annotatedIngress("web", shopCaSettings));
  expect(await statusesOf("ann", "bob")).toEqual([200, 400]);
});

test("auth-tls-verify-depth limits the intermediate CAs", async () => {
  fixture.secrets.set("ca", { "ca.crt": read("root.crt") + read("first.crt") + read("second.crt") });
  await fixture.serve(annotatedIngress("web", shopCaSettings));
  expect(await statusesOf("ann", "depth1", "depth2")).toEqual([200, 200, 400]);
  await fixture.serve(annotatedIngress("web", { ...shopCaSettings, "auth-tls-verify-depth": "2" }));
  expect(await statusesOf("depth2")).toEqual([200]);
});

test("neither plain HTTP nor a handshake for another host bypasses the check", async () => {
  fixture.secrets.set("other", { "ca.crt": read("stranger.crt") });
  await fixture.serve(
    annotatedIngress("web", shopCaSettings),
    annotatedIngress("open", {}, { host: "open.test" }),
    annotatedIngress("other", { "auth-tls-secret": "other" }, { host: "other.test" }),
  );
  expect(await fixture.fetchStatus()).toBe(403);
  expect((await send(undefined, { host: "open.test" })).status).toBe(200);
  for (const servername of ["open.test", "other.test", "unknown.test"])
    expect((await send("stranger", { servername })).status).toBe(421);
});

test("one Ingress's certificate requirement applies to all Ingresses of the host, even if its CA is missing", async () => {
  const ingresses = [annotatedIngress("open", {}), annotatedIngress("admin", shopCaSettings, { path: "/admin" })];
  await fixture.serve(...ingresses);
  expect([...(await statusesOf("ann", undefined)), await fixture.fetchStatus()]).toEqual([200, 400, 403]);
  fixture.secrets.delete("ca");
  const events = await fixture.serve(...ingresses);
  expect([...(await statusesOf("ann", undefined)), await fixture.fetchStatus()]).toEqual([503, 503, 503]);
  expect(events.filter((event) => event.startsWith("NotServed"))).toHaveLength(2);
});

test("a route on a protected wildcard host still requires a certificate if an unprotected Ingress defines the request's exact host", async () => {
  await fixture.serve(
    annotatedIngress("protected", shopCaSettings, { host: "*.test", path: "/admin" }),
    annotatedIngress("sibling", {}, { host: "*.test", path: "/sibling" }),
    annotatedIngress("exact", {}, { path: "/own" }),
  );
  const statuses = await Promise.all(
    ["/sibling", "/own"].map(async (path) => (await send(undefined, { path })).status),
  );
  expect(statuses).toEqual([400, 200]);
});

test("cert-manager's HTTP-01 solver stays reachable", async () => {
  const path = "/.well-known/acme-challenge/token";
  fixture.services.set("cm-acme-http-solver-a", fixture.services.get("app") ?? []);
  await fixture.serve(
    annotatedIngress("web", shopCaSettings),
    annotatedIngress("solver", {}, { path, to: "cm-acme-http-solver-a" }),
  );
  expect([await fixture.fetchStatus({}, path), await fixture.fetchStatus({}, `${path}-other`)]).toEqual([200, 403]);
});

test.each(["team.test", "*.team.test"])(
  "a route keeps its own CA check when another namespace shares the host %s with a different CA",
  (host) => {
    const secret = (namespace: string, ca: string) =>
      stored<Secret>({ metadata: { namespace, name: "ca" }, data: { "ca.crt": btoa(read(ca)) } });
    const shared = inNamespace(
      "team",
      annotatedIngress("shared", { "auth-tls-secret": "ca" }, { host, path: "/team" }),
    );
    const annotations = { ...shared.metadata.annotations, "wherry.io/share-hosts-with": "*" };
    const ingresses = [
      inNamespace("shop", annotatedIngress("guard", { "auth-tls-secret": "ca" }, { host: "", path: "/a" })),
      inNamespace("shop", annotatedIngress("guarded", {}, { host: "", path: "/b" })),
      { ...shared, metadata: { ...shared.metadata, annotations } },
    ];
    const secrets = [secret("shop", "root.crt"), secret("team", "stranger.crt")];
    const { httpsHosts } = ingressRoutes(clusterOf(ingresses, { secrets }), 0);
    const route = httpsHosts.find(({ name }) => name === host)?.routes.find(({ key }) => key.includes("/guarded/"));
    const cas = route?.filters?.flatMap((filter) => (filter.type === "clientCertificate" ? filter.ca : []));
    expect(cas).toEqual([read("stranger.crt"), read("root.crt")]);
  },
);

const sameNamespaceCaSettings = { "auth-tls-secret": "ca" };

function sharedWithAll(ingress: TestIngress): TestIngress {
  const annotations = { ...ingress.metadata.annotations, "wherry.io/share-hosts-with": "*" };
  return { ...ingress, metadata: { ...ingress.metadata, annotations } };
}

/**
 * Serves two tenants' Ingresses: first /team in the namespace "team", then /shop in the namespace "shop". All three
 * options are hostnames:
 * - `team` and `shop`: the host of that tenant's Ingress, or "" for no host.
 * - `owned`: an optional host that a third namespace owns and shares with all namespaces.
 */
function serveTenants(teamSecret: StringMap, { owned = "", team = "", shop = "" }: Partial<StringMap> = {}) {
  fixture.secrets.set("team/ca", teamSecret);
  const hostOwnerIngresses =
    owned === "" ? [] : [sharedWithAll(inNamespace("owner", annotatedIngress("web", {}, { host: owned })))];
  return fixture.serve(
    ...hostOwnerIngresses.map((ingress) => ({ ...ingress, spec: { rules: [{ host: owned }] } })),
    inNamespace("team", annotatedIngress("web", sameNamespaceCaSettings, { host: team, path: "/team" })),
    annotatedIngress("web", sameNamespaceCaSettings, { host: shop, path: "/shop" }),
  );
}
const statusesAt = (path: string, ...users: (string | undefined)[]) =>
  Promise.all(users.map(async (user) => (await send(user, { path })).status));

test.each([
  { owned: "", team: "", shop: "" },
  { owned: "app.test", team: "app.test", shop: "app.test" },
  { owned: "*.test", team: "*.test", shop: "*.test" },
  { owned: "app.test", team: "app.test", shop: "" },
  { owned: "app.test", team: "app.test", shop: "*.test" },
  { owned: "app.test", team: "", shop: "app.test" },
])("each namespace's routes admit only its own clients, with the hosts %j", async (hosts) => {
  await serveTenants({ "ca.crt": read("rival.crt") }, hosts);
  expect(await statusesAt("/shop", "ann", "withChain", "eve", undefined)).toEqual([200, 200, 400, 400]);
  expect(await statusesAt("/team", "ann", "withChain", "eve", undefined)).toEqual([400, 400, 200, 400]);
});

test("another namespace's Secret does not change which clients a route admits", async () => {
  const crossSigned = ["-key", "root.key", "-subj", "/O=Shop/CN=Root", "-CA", "first.crt", "-CAkey", "first.key"];
  const cycle = read("first.crt") + openssl("req", "-x509", ...crossSigned, "-addext", ca, "-config", "openssl.cnf");
  for (const secret of [
    { "ca.crt": read("root.crt"), "ca.crl": pki.revocationList("root", ["ann"]) },
    { "ca.crt": read("rival.crt"), "ca.crl": "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----" },
    { "ca.crt": read("rival.crt").repeat(1000) },
    { "ca.crt": read("eve.crt") },
    { "ca.crt": cycle },
    {},
  ]) {
    await serveTenants(secret);
    expect(await statusesAt("/shop", "ann", "withChain", "eve", undefined)).toEqual([200, 200, 400, 400]);
  }
});

/**
 * Returns a CA certificate whose subject and issuer consist of one attribute, with the given OID and DER tag. The
 * certificate's signature is invalid, but the signature of a root CA is not checked.
 */
function caWithName(oid: readonly number[], valueTag: number): string {
  const attribute = writeDer(derTags.sequence, writeDer(derTags.oid, oid), writeDer(valueTag, [0x31]));
  const name = writeDer(derTags.sequence, writeDer(0x31, attribute));
  const [signed, ...signature] = childrenOf(readDer(new X509Certificate(read("rival.crt")).raw)?.[0]);
  const fields = childrenOf(signed).map(({ encoded }, at) => (at === 3 || at === 5 ? name : encoded));
  const parts = [writeDer(derTags.sequence, ...fields), ...signature.map(({ encoded }) => encoded)];
  return new X509Certificate(writeDer(derTags.sequence, ...parts)).toString();
}

test("the handshake omits CA names that OpenSSL or Java cannot parse", async () => {
  const cas = [0x02, 0x04, 0x1a, 0x80].map((tag) => caWithName([0x55, 4, 3], tag));
  await serveTenants({ "ca.crt": cas.join("") + caWithName([0x55, ...Array(5000).fill(1)], 0x0c) + read("first.crt") });
  const client = ["openssl", "s_client", "-connect", `${address}:${fixture.securePort}`, "-servername", "app.test"];
  const output = await new Response(Bun.spawn(client, { stderr: "ignore" }).stdout).text();
  const names = /CA names\n(.*?)\nRequested/s.exec(output)?.[1]?.replaceAll(" ", "").split("\n");
  expect(names?.sort()).toEqual(["CN=First", "O=Shop,CN=Root"]);
});

test("enforces large CA bundles and revocation lists, also after they change", async () => {
  const largeSecret = { "ca.crt": read("root.crt").repeat(10), "ca.crl": pki.revocationList("root", []).repeat(20) };
  fixture.secrets.set("ca", largeSecret);
  await fixture.serve(annotatedIngress("web", shopCaSettings));
  expect(await statusesOf("ann", "bob", "eve")).toEqual([200, 200, 400]);
  fixture.secrets.set("ca", { ...largeSecret, "ca.crl": read("root.crl").repeat(20) });
  await fixture.serve(annotatedIngress("web", shopCaSettings));
  expect(await statusesOf("ann", "bob", "eve")).toEqual([200, 400, 400]);
});

test("parses a CA Secret once, and stores one copy of it for all routes", () => {
  const data = { "ca.crt": btoa(read("root.crt").repeat(200)), "ca.crl": btoa(read("root.crl").repeat(200)) };
  let reads = 0;
  const secret = {
    ...stored<Secret>({ metadata: { namespace: "shop", name: "ca" } }),
    get data() {
      reads++;
      return data;
    },
  };
  const ingresses = Array.from({ length: 20 }, (_, at) =>
    annotatedIngress(`web${at}`, sameNamespaceCaSettings, { path: `/${at}` }),
  );
  const { httpsHosts: hosts } = ingressRoutes(clusterOf(ingresses, { secrets: [secret] }), 0);
  const state = withSharedCas({ listeners: [{ port: 443, tls: true, hosts }], certificates: [] });
  expect(reads).toBe(1);
  expect(JSON.stringify(state).length).toBeLessThan(JSON.stringify(data).length);
});

test("a revoked certificate stays rejected even if another namespace trusts the same CA without the revocation list", async () => {
  fixture.secrets.set("ca", { "ca.crt": read("root.crt"), "ca.crl": read("root.crl") });
  await serveTenants({ "ca.crt": read("root.crt") });
  expect([...(await statusesAt("/shop", "ann", "bob")), ...(await statusesAt("/team", "bob"))]).toEqual([
    200, 400, 200,
  ]);
});

const tlsOptionsOf = (user: string) => ({
  servername: "app.test",
  rejectUnauthorized: false,
  cert: read(`${user}.crt`),
  key: read(`${user}.key`),
});

test("each request of an HTTP/2 connection is checked against its own route's CA", async () => {
  await serveTenants({ "ca.crt": read("rival.crt") });
  const session = connectHttp2(`https://${address}:${fixture.securePort}`, tlsOptionsOf("eve"));
  const statuses: number[] = [];
  for (const path of ["/team", "/shop", "/team"]) {
    const [headers] = await once(session.request({ ":path": path, ":authority": "app.test" }).end(), "response");
    statuses.push(headers[":status"]);
  }
  session.destroy();
  expect(statuses).toEqual([200, 400, 200]);
});

test.each([
  ["a revocation list is added", "ann", shopCaSettings, 200],
  ["its certificate is revoked", "bob", shopCaSettings, 400],
  ["the host gets its first CA", "ann", {}, 421],
])("an open connection is checked again and then closed if %s", async (_, user, initialSettings, status) => {
  await fixture.serve(annotatedIngress("web", initialSettings));
  const socket = connect({ host: address, port: fixture.securePort, ...tlsOptionsOf(user) });
  const session = connectHttp2(`https://${address}:${fixture.securePort}`, tlsOptionsOf(user));
  const fetchStatuses = async () => {
    socket.write("HEAD / HTTP/1.1\r\nhost: app.test\r\n\r\n");
    const stream = session.request({ ":path": "/", ":authority": "app.test" }).end().resume();
    const [[response], [headers]] = await Promise.all([once(socket, "data"), once(stream, "response")]);
    return [Number(String(response).split(" ")[1]), headers[":status"]];
  };
  expect(await fetchStatuses()).toEqual([200, 200]);
  fixture.secrets.set("ca", { "ca.crt": read("root.crt"), "ca.crl": read("root.crl") });
  await fixture.serve(annotatedIngress("web", shopCaSettings));
  const closed = Promise.all([once(socket, "close"), once(session, "goaway")]);
  expect(await fetchStatuses()).toEqual([status, status]);
  await closed;
  session.destroy();
});

test.each(["TLSv1.2", "TLSv1.3"] as const)("a resumed %s session is checked again", async (maxVersion) => {
  const sessions = new Map<string, Buffer>();
  const request = async (user: string, path: string) => {
    const options = { ...tlsOptionsOf(user), maxVersion, session: sessions.get(user) };
    const socket = connect({ host: address, port: fixture.securePort, ...options });
    socket.on("session", (session: Buffer) => sessions.set(user, session));
    socket.write(`GET ${path} HTTP/1.1\r\nhost: app.test\r\n\r\n`);
    const [response] = await once(socket, "data");
    const result = `${socket.isSessionReused() ? "resumed" : "new"} ${String(response).split(" ")[1]}`;
    socket.destroy();
    return result;
  };
  await serveTenants({ "ca.crt": read("rival.crt") });
  expect([await request("eve", "/team"), await request("eve", "/shop")]).toEqual(["new 200", "resumed 400"]);
  expect([await request("withChain", "/team"), await request("withChain", "/shop")]).toEqual([
    "new 400",
    "resumed 200",
  ]);
  expect(await request("bob", "/shop")).toBe("new 200");
  fixture.secrets.set("ca", { "ca.crt": read("root.crt"), "ca.crl": read("root.crl") });
  await serveTenants({ "ca.crt": read("rival.crt") });
  expect(await request("bob", "/shop")).toEndWith("400");
});

test("on a shared host, a certificate from another namespace's CA is not reported to the backend as verified", async () => {
  let authServiceVerifyHeader: string | null = null;
  const service = fixture.startBackend(({ headers }) => {
    authServiceVerifyHeader = headers.get("ssl-client-verify");
    return new Response();
  });
  fixture.services.set("auth", [service]);
  fixture.secrets.set("team/ca", { "ca.crt": read("rival.crt") });
  const lenientSettings = {
    ...sameNamespaceCaSettings,
    "auth-tls-verify-client": "optional_no_ca",
    "auth-url": "http://auth.shop.svc/",
  };
  await fixture.serve(
    sharedWithAll(inNamespace("team", annotatedIngress("web", sameNamespaceCaSettings, { path: "/team" }))),
    annotatedIngress("web", lenientSettings, { path: "/shop" }),
  );
  const { backendHeaders } = await send("eve", { path: "/shop" });
  expect([authServiceVerifyHeader, backendHeaders["ssl-client-verify"]]).toEqual(
    Array(2).fill("FAILED:unable to get local issuer certificate"),
  );
});
