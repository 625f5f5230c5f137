/**
 * Tests the certificate controller against Pebble, Let's Encrypt's test CA. Skipped unless PEBBLE_DIR names a directory
 * with the binaries from `go install github.com/letsencrypt/pebble/v2/cmd/...@v2.10.3`.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { spawn } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realHttpClient } from "../../../env/real/http/client.ts";
import { CertificateCluster, pki } from "../certificates.test_support.ts";

setDefaultTimeout(120_000);

const binaryDir = process.env.PEBBLE_DIR ?? "";
const pebbleTest = test.skipIf(binaryDir === "");

async function listen(server = createServer()): Promise<number> {
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return (server.address() as AddressInfo).port;
}

async function freeAddress(): Promise<string> {
  const server = createServer();
  const port = await listen(server);
  server.close();
  return `127.0.0.1:${port}`;
}

async function startPebble(cluster: CertificateCluster, config: object = {}) {
  const directory = mkdtempSync(join(tmpdir(), "wherry-pebble-"));
  const challengeServer = createServer(({ headers, url = "" }, response) =>
    response.end(cluster.responseTo(headers.host?.split(":")[0] ?? "", url)),
  );
  const [listenAddress, managementListenAddress, dnsAddress] = [
    await freeAddress(),
    await freeAddress(),
    await freeAddress(),
  ];
  const ca = await pki.createCa("Pebble HTTPS", 1);
  const serverPair = await pki.issue(ca, {
    commonName: "pebble",
    ipAddresses: ["127.0.0.1"],
    usages: ["server"],
    validDays: 1,
  });
  const writeTempFile = (name: string, text: string) => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };
  const pebbleConfig = {
    listenAddress,
    managementListenAddress,
    certificate: writeTempFile("tls.crt", serverPair.certificatePem),
    privateKey: writeTempFile("tls.key", serverPair.privateKeyPem),
    httpPort: await listen(challengeServer),
    retryAfter: { authz: 1, order: 1 },
    domainBlocklist: ["blocked.example.com"],
    ...config,
  };
  const disabledServerFlags = ["-http01", "-https01", "-tlsalpn01", "-doh", "-defaultIPv6"].map((flag) => `${flag}=`);
  const dnsServer = spawn(join(binaryDir, "pebble-challtestsrv"), [
    ...disabledServerFlags,
    "-dnsserver",
    dnsAddress,
    "-management",
    await freeAddress(),
  ]);
  const flags = [
    "-strict",
    "-config",
    writeTempFile("config.json", JSON.stringify({ pebble: pebbleConfig })),
    "-dnsserver",
    dnsAddress,
  ];
  const server = spawn(join(binaryDir, "pebble"), flags, {
    env: { PEBBLE_VA_NOSLEEP: "1", PEBBLE_WFE_NONCEREJECT: "20" },
  });
  let log = "";
  server.stdout.on("data", (chunk) => {
    log += chunk;
  });
  await cluster.waitUntil(() => log.includes("ACME directory available"));
  return {
    settings: { directoryUrl: `https://${listenAddress}/dir`, caPem: async () => ca.certificatePem },
    log: () => log,
    postToManagementApi: (path: string, body: object) =>
      realHttpClient.fetch(`https://${managementListenAddress}${path}`, {
        method: "POST",
        body: JSON.stringify(body),
        tls: { caPem: ca.certificatePem },
      }),
    [Symbol.dispose]() {
      for (const child of [server, dnsServer]) child.kill();
      challengeServer.close();
      rmSync(directory, { recursive: true });
    },
  };
}

pebbleTest("issues and renews certificates, and moves them to another CA (needs Pebble in PEBBLE_DIR)", async () => {
  using cluster = new CertificateCluster();
  using firstCa = await startPebble(cluster);
  await cluster.addNode();
  cluster.startController(firstCa.settings);
  await cluster.addIngress("web", ["a.example.com", "b.example.com", "blocked.example.com"]);
  await cluster.addIngress("long", [`${"l".repeat(60)}.example.com`]);
  const issued = await cluster.waitForCertificate("web");
  expect([...issued.names].sort()).toEqual(["a.example.com", "b.example.com"]);
  expect(await cluster.waitForEvent("web CertificateRefused")).toContain("blocked.example.com");
  const longHostCertificate = await cluster.waitForCertificate("long");

  const suggestedWindow = { start: "2020-01-01T00:00:00Z", end: "2020-01-02T00:00:00Z" };
  const renewalInfo = { Certificate: issued.pem, ARIResponse: JSON.stringify({ suggestedWindow }) };
  expect((await firstCa.postToManagementApi("/set-renewal-info/", renewalInfo)).status).toBe(200);
  cluster.startController(firstCa.settings);
  const renewed = await cluster.waitForCertificate("web", issued.pem);
  expect(firstCa.log()).toContain("is a replacement of");
  expect((await cluster.waitForCertificate("long")).pem).toBe(longHostCertificate.pem);

  using secondCa = await startPebble(cluster);
  cluster.startController(secondCa.settings);
  const moved = await cluster.waitForCertificate("web", renewed.pem);
  expect(new X509Certificate(moved.pem).issuer).not.toBe(new X509Certificate(renewed.pem).issuer);
});

pebbleTest("renews a short-lived certificate using external account binding (needs Pebble in PEBBLE_DIR)", async () => {
  const hmacKey = Buffer.alloc(48, 0xfb).toString("base64url");
  using cluster = new CertificateCluster();
  using pebble = await startPebble(cluster, {
    externalAccountBindingRequired: true,
    externalAccountMACKeys: { "kid-1": hmacKey },
    profiles: { default: { description: "short", validityPeriod: 20 } },
  });
  await cluster.addNode();
  cluster.startController(pebble.settings);
  await cluster.addIngress("web", ["shop.example.com"]);
  expect(await cluster.waitForEvent("web CertificateRefused")).toContain("--acme-eab-kid");
  cluster.startController({
    ...pebble.settings,
    email: "ops@example.com",
    externalAccount: { keyId: "kid-1", hmacKey },
  });
  const issued = await cluster.waitForCertificate("web");
  cluster.startController({
    ...pebble.settings,
    email: "new@example.com",
    externalAccount: { keyId: "kid-1", hmacKey },
  });
  const renewed = await cluster.waitForCertificate("web", issued.pem);
  const [before, after] = [await pki.inspect(issued.pem), await pki.inspect(renewed.pem)];
  expect(after.notBefore).toBeLessThan(before.notAfter);
});
