import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "node:tls";
import { ingressRoutes } from "../../../../ingress/ingress_routes.ts";
import { clusterOf, stored } from "../../../../ingress/objects.test_support.ts";
import type { Secret } from "../../../../kinds/core/secret.ts";
import { address } from "../ingress_proxy.test_support.ts";
import { ClientTrusts } from "../tls/client_trust.ts";
import { AccessBench, annotated, type Texts } from "./access.test_support.ts";

const directory = mkdtempSync(join(tmpdir(), "wherry-client-certificates-"));
const read = (name: string) => readFileSync(join(directory, name), "utf8");
const openssl = (...args: string[]) => execFileSync("openssl", args, { cwd: directory, stdio: "pipe" }).toString();

function issue(name: string, subject: string, issuer?: string, extension = "basicConstraints=CA:FALSE"): void {
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", `${name}.key`];
  const signer = issuer === undefined ? [] : ["-CA", `${issuer}.crt`, "-CAkey", `${issuer}.key`];
  const content = ["-utf8", "-subj", subject, "-addext", extension, "-config", "openssl.cnf"];
  openssl("req", "-x509", ...key, ...signer, ...content, "-out", `${name}.crt`);
}

beforeAll(() => {
  const config = "[req]\ndistinguished_name=dn\n[dn]\n[ca]\ndefault_ca=it\n[it]\ndatabase=index\ndefault_md=sha256\n";
  writeFileSync(join(directory, "openssl.cnf"), config);
  writeFileSync(join(directory, "index"), "");
  const ca = "basicConstraints=critical,CA:TRUE";
  issue("root", "/O=Shop/CN=Root", undefined, ca);
  issue("first", "/CN=First", "root", ca);
  issue("second", "/CN=Second", "first", ca);
  issue("ann", "/C=DE/O=Müller, Söhne+OU=A\\+B/CN=ann", "root");
  issue("bob", "/CN=bob", "root");
  issue("server", "/CN=server", "root", "extendedKeyUsage=serverAuth");
  issue("depth1", "/CN=one", "first");
  issue("depth2", "/CN=two", "second");
  issue("stranger", "/CN=ann");
  const signer = ["-config", "openssl.cnf", "-cert", "root.crt", "-keyfile", "root.key"];
  openssl("ca", ...signer, "-revoke", "bob.crt");
  openssl("ca", ...signer, "-gencrl", "-crldays", "1", "-out", "root.crl");
});
afterAll(() => rmSync(directory, { recursive: true }));

let bench: AccessBench;
beforeEach(() => {
  bench = new AccessBench();
  bench.secrets.set("ca", { "ca.crt": `\uFEFF${read("root.crt").replaceAll("\n", "\r\n")}` });
});
afterEach(() => bench.close());

const settings = { "auth-tls-secret": "shop/ca" };

/** Sends a request over TLS, with forged ssl-client-* headers and the certificate of `user`. */
function send(user?: string, { host = "app.test", servername = host, path = "/" }: Partial<Texts> = {}) {
  const identity = user === undefined ? {} : { cert: read(`${user}.crt`), key: read(`${user}.key`) };
  const socket = connect({ host: address, port: bench.securePort, servername, rejectUnauthorized: false, ...identity });
  const forged = "ssl-client-verify: forged\r\nssl_client-subject_dn: forged\r\nSSL-Client-Cert: forged";
  socket.write(`GET ${path} HTTP/1.1\r\nhost: ${host}\r\n${forged}\r\nconnection: close\r\n\r\n`);
  return new Promise<{ status: number; head: string; received: Texts }>((resolve, reject) => {
    let text = "";
    socket.on("data", (chunk: Buffer) => {
      text += chunk;
    });
    socket.on("error", reject).on("close", () => {
      const [head = "", body = ""] = text.split("\r\n\r\n");
      resolve({ status: Number(head.split(" ")[1]), head, received: body.startsWith("{") ? JSON.parse(body) : {} });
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
  "mode %s with a valid certificate, no certificate, another CA's, and a server certificate",
  async (mode, statuses) => {
    await bench.serve(annotated("web", { ...settings, "auth-tls-verify-client": mode }));
    const responses = await Promise.all(["ann", undefined, "stranger", "server"].map((user) => send(user)));
    expect(responses.map(({ status }) => status)).toEqual(statuses);
    expect(JSON.stringify(responses)).not.toContain("forged");
    const [, none, stranger] = responses.map(({ received }) => received["ssl-client-verify"]);
    if (statuses[1] === 200) expect(none).toBe("NONE");
    if (mode === "optional_no_ca") expect(stranger).toBe("FAILED:self-signed certificate");
  },
);

test("the backend and the authentication service get the certificate's names as OpenSSL prints them", async () => {
  let seen: Texts = {};
  const service = bench.backend(({ headers }) => {
    seen = Object.fromEntries(headers);
    return new Response();
  });
  bench.services.set("auth", [service]);
  const authSettings = { "auth-url": "http://auth.shop.svc/", "auth-tls-pass-certificate-to-upstream": "true" };
  expect(await bench.serve(annotated("web", { ...settings, ...authSettings }))).toEqual([]);
  const subject = openssl("x509", "-in", "ann.crt", "-noout", "-subject", "-nameopt", "RFC2253");
  for (const headers of [(await send("ann")).received, seen])
    expect(headers).toMatchObject({
      "ssl-client-verify": "SUCCESS",
      "ssl-client-subject-dn": subject.trim().replace("subject=", ""),
      "ssl-client-issuer-dn": "CN=Root,O=Shop",
      "ssl-client-cert": encodeURIComponent(read("ann.crt")),
    });
});

test("auth-tls-match-cn admits only matching subjects", async () => {
  await bench.serve(
    annotated("web", { ...settings, "auth-tls-verify-client": "optional", "auth-tls-match-cn": "CN=(ann|cy)," }),
  );
  expect(await statusesOf("ann", "bob", undefined, "stranger")).toEqual([200, 403, 403, 400]);
});

test("auth-tls-error-page redirects", async () => {
  await bench.serve(annotated("web", { ...settings, "auth-tls-error-page": "https://help.test/certificate" }));
  expect((await send()).head).toMatch(/ 302 .*location: https:\/\/help.test\/certificate/is);
});

test("a revoked certificate is rejected", async () => {
  await bench.serve(annotated("web", settings));
  expect(await statusesOf("ann", "bob")).toEqual([200, 200]);
  bench.secrets.set("ca", { "ca.crt": read("root.crt"), "ca.crl": read("root.crl") });
  await bench.serve(annotated("web", settings));
  expect(await statusesOf("ann", "bob")).toEqual([200, 400]);
});

test("auth-tls-verify-depth limits the intermediate CAs", async () => {
  bench.secrets.set("ca", { "ca.crt": read("root.crt") + read("first.crt") + read("second.crt") });
  await bench.serve(annotated("web", settings));
  expect(await statusesOf("ann", "depth1", "depth2")).toEqual([200, 200, 400]);
  await bench.serve(annotated("web", { ...settings, "auth-tls-verify-depth": "2" }));
  expect(await statusesOf("depth2")).toEqual([200]);
});

test("neither plain HTTP nor a handshake for another host bypasses the check", async () => {
  bench.secrets.set("other", { "ca.crt": read("stranger.crt") });
  await bench.serve(
    annotated("web", settings),
    annotated("open", {}, { host: "open.test" }),
    annotated("other", { "auth-tls-secret": "other" }, { host: "other.test" }),
  );
  expect(await bench.status()).toBe(403);
  expect((await send(undefined, { host: "open.test" })).status).toBe(200);
  for (const servername of ["open.test", "other.test", "unknown.test"])
    expect((await send("stranger", { servername })).status).toBe(421);
});

test("the requirement covers every Ingress of the host, and a missing CA closes them all", async () => {
  const ingresses = [annotated("open", {}), annotated("admin", settings, { path: "/admin" })];
  await bench.serve(...ingresses);
  expect([...(await statusesOf("ann", undefined)), await bench.status()]).toEqual([200, 400, 403]);
  bench.secrets.delete("ca");
  const events = await bench.serve(...ingresses);
  expect([...(await statusesOf("ann", undefined)), await bench.status()]).toEqual([503, 503, 503]);
  expect(events.filter((event) => event.startsWith("NotServed"))).toHaveLength(2);
});

test("the routes of a protected wildcard stay protected under a more specific host", async () => {
  await bench.serve(
    annotated("protected", settings, { host: "*.test", path: "/admin" }),
    annotated("sibling", {}, { host: "*.test", path: "/sibling" }),
    annotated("exact", {}, { path: "/own" }),
  );
  const statuses = await Promise.all(
    ["/sibling", "/own"].map(async (path) => (await send(undefined, { path })).status),
  );
  expect(statuses).toEqual([400, 200]);
});

test("cert-manager's HTTP-01 solver stays reachable", async () => {
  const path = "/.well-known/acme-challenge/token";
  bench.services.set("cm-acme-http-solver-a", bench.services.get("app") ?? []);
  await bench.serve(annotated("web", settings), annotated("solver", {}, { path, to: "cm-acme-http-solver-a" }));
  expect([await bench.status({}, path), await bench.status({}, `${path}-other`)]).toEqual([200, 403]);
});

test.each(["team.test", "*.team.test"])("the CA of the shared host %s does not replace a guest's CA", (host) => {
  const inNamespace = (namespace: string, ingress: ReturnType<typeof annotated>) => ({
    ...ingress,
    metadata: { ...ingress.metadata, namespace },
  });
  const secret = (namespace: string, ca: string) =>
    stored<Secret>({ metadata: { namespace, name: "ca" }, data: { "ca.crt": btoa(read(ca)) } });
  const shared = inNamespace("team", annotated("shared", { "auth-tls-secret": "ca" }, { host, path: "/team" }));
  const annotations = { ...shared.metadata.annotations, "wherry.io/share-hosts-with": "*" };
  const ingresses = [
    inNamespace("shop", annotated("guard", { "auth-tls-secret": "ca" }, { host: "", path: "/a" })),
    inNamespace("shop", annotated("guarded", {}, { host: "", path: "/b" })),
    { ...shared, metadata: { ...shared.metadata, annotations } },
  ];
  const secrets = [secret("shop", "root.crt"), secret("team", "stranger.crt")];
  const { secure } = ingressRoutes(clusterOf(ingresses, { secrets }), 0);
  const route = secure.find(({ name }) => name === host)?.routes.find(({ key }) => key.includes("/guarded/"));
  const cas = route?.filters?.flatMap((filter) => (filter.type === "clientCertificate" ? filter.ca : []));
  expect(cas).toEqual([read("stranger.crt"), read("root.crt")]);
});

test("another namespace's later CA does not lock out the clients of an Ingress without a host", () => {
  const tenant = (namespace: string, ca: string, path: string) => {
    const ingress = annotated("web", { "auth-tls-secret": "ca" }, { host: "", path });
    const secret = stored<Secret>({ metadata: { namespace, name: "ca" }, data: { "ca.crt": btoa(read(ca)) } });
    return { ingress: { ...ingress, metadata: { ...ingress.metadata, namespace } }, secret };
  };
  const tenants = [tenant("shop", "root.crt", "/a"), tenant("team", "stranger.crt", "/longer")];
  const [ingresses, secrets] = [tenants.map((one) => one.ingress), tenants.map((one) => one.secret)];
  const { secure, findings } = ingressRoutes(clusterOf(ingresses, { secrets }), 0);
  expect(new ClientTrusts([{ port: 443, tls: true, hosts: secure }]).for("any.test")?.ca).toBe(read("root.crt"));
  expect(findings).toMatchObject([
    { reason: "ClientCertificateConflict", ingress: { metadata: { namespace: "team" } } },
  ]);
});
