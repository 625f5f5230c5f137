/**
 * Tests the certificate controller against Pebble, Let's Encrypt's test CA. Skipped unless PEBBLE_DIR names a directory
 * with the binaries from `go install github.com/letsencrypt/pebble/v2/cmd/...@v2.10.3`.
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { CertificateCluster, pki } from "../certificates.test_support.ts";
import { binaryDir, startPebble } from "./pebble.test_support.ts";

setDefaultTimeout(120_000);

const pebbleTest = test.skipIf(binaryDir === "");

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
  const before = await pki.inspect(issued.pem);
  const after = await pki.inspect(renewed.pem);
  expect(after.notBefore).toBeLessThan(before.notAfter);
});
