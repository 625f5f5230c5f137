import { expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { realClock } from "../clock.ts";
import { realRandom } from "../random.ts";
import { realPki } from "./pki.ts";

const pki = realPki(realClock, realRandom);

test("an issued certificate has the requested fields and is signed by its CA", async () => {
  const ca = await pki.createCa("wherry-ca", 10);
  const before = realClock.now();
  const issued = await pki.issue(ca, {
    commonName: "system:node:n1",
    organizations: ["system:nodes", "others"],
    dnsNames: ["localhost", "n1"],
    ipAddresses: ["127.0.0.1", "2001:db8::7"],
    usages: ["server", "client"],
    validDays: 5,
  });
  const info = await pki.inspect(issued.certificatePem);
  expect(info).toMatchObject({
    commonName: "system:node:n1",
    organizations: ["system:nodes", "others"],
    dnsNames: ["localhost", "n1"],
  });
  expect(info.ipAddresses[0]).toBe("127.0.0.1");
  expect(new URL(`http://[${info.ipAddresses[1]}]`).hostname).toBe("[2001:db8::7]");
  expect(info.notBefore).toBeLessThan(before);
  expect(Math.round((info.notAfter - before) / 86_400_000)).toBe(5);
  const [certificate, signer] = [issued, ca].map((pair) => new X509Certificate(pair.certificatePem));
  if (!certificate || !signer) throw new Error("no certificates");
  expect(certificate.verify(signer.publicKey)).toBe(true);
  expect(signer.ca).toBe(true);
  expect(certificate.ca).toBe(false);
});

test("a peer identity has a self-signed certificate that never expires, and includes the hash of its public key", async () => {
  const identity = await pki.createPeerIdentity("n1");
  const info = await pki.inspect(identity.certificatePem);
  expect(info).toMatchObject({ commonName: "n1", notBefore: 0, publicKeySha256: identity.publicKeySha256 });
  expect(new Date(info.notAfter).toISOString()).toBe("9999-12-31T23:59:59.000Z");
  expect(identity.publicKeySha256).toMatch(/^[A-Za-z0-9+/]{43}=$/);
  const certificate = new X509Certificate(identity.certificatePem);
  expect(certificate.verify(certificate.publicKey)).toBe(true);
  expect(await pki.keyMatchesCertificate(identity)).toBe(true);
});

test("different keys have different hashes", async () => {
  const one = await pki.createCa("a", 1);
  const two = await pki.createCa("a", 1);
  const hash = async (pem: string) => (await pki.inspect(pem)).publicKeySha256;
  expect(await hash(one.certificatePem)).toBe(await hash(one.certificatePem));
  expect(await hash(one.certificatePem)).not.toBe(await hash(two.certificatePem));
});

test("a key matches only its own certificate, and invalid PEM matches nothing", async () => {
  const one = await pki.createCa("a", 1);
  const two = await pki.createCa("a", 1);
  expect(await pki.keyMatchesCertificate(one)).toBe(true);
  expect(await pki.keyMatchesCertificate({ ...one, privateKeyPem: two.privateKeyPem })).toBe(false);
  expect(await pki.keyMatchesCertificate({ ...one, privateKeyPem: "" })).toBe(false);
  expect(await pki.keyMatchesCertificate({ ...one, certificatePem: "invalid PEM" })).toBe(false);
});

test("a certificate is issued for a valid CSR, but a tampered CSR is rejected", async () => {
  await import("reflect-metadata");
  const x509 = await import("@peculiar/x509");
  const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const keys = await crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
  const request = await x509.Pkcs10CertificateRequestGenerator.create({
    name: "O=clerks, CN=jane",
    keys,
    signingAlgorithm: algorithm,
    extensions: [
      new x509.SubjectAlternativeNameExtension([
        { type: "dns", value: "jane.example" },
        { type: "email", value: "jane@example.com" },
      ]),
    ],
  });
  const pem = request.toString("pem");
  expect(await pki.readRequest(pem)).toEqual({
    commonName: "jane",
    organizations: ["clerks"],
    dnsNames: ["jane.example"],
    ipAddresses: [],
    otherNames: ["jane@example.com"],
  });
  const ca = await pki.createCa("wherry-ca", 10);
  const options = { usages: ["client" as const], keyEncipherment: false, validSeconds: 600 };
  const certificatePem = await pki.signRequest(ca, pem, options);
  const privateKey = await crypto.subtle.exportKey("pkcs8", keys.privateKey);
  const privateKeyPem = x509.PemConverter.encode(privateKey, "PRIVATE KEY");
  expect(await pki.keyMatchesCertificate({ certificatePem, privateKeyPem })).toBeTrue();
  const info = await pki.inspect(certificatePem);
  expect(info).toMatchObject({ commonName: "jane", organizations: ["clerks"], dnsNames: ["jane.example"] });
  expect(Math.round((info.notAfter - realClock.now()) / 60_000)).toBe(10);

  const bytes = new Uint8Array(request.rawData);
  // Tamper with the last letter of the common name.
  const at = Buffer.from(bytes).indexOf("jane") + 3;
  bytes[at] = "y".charCodeAt(0);
  await expect(pki.readRequest(x509.PemConverter.encode(bytes, "CERTIFICATE REQUEST"))).rejects.toThrow(
    "not signed by its own key",
  );
  await expect(pki.readRequest("nonsense")).rejects.toThrow();
});

test.each([
  // A VisibleString, which only some parsers decode.
  ["1a0e", "system:masters"],
  // A UTF8String that contains "#" and the hex-encoded DER of "system:masters".
  ["0c21", "#0c0e73797374656d3a6d617374657273"],
])("rejects a CSR if its organisation would be re-encoded as a different value (%s)", async (derHeaderHex, text) => {
  await import("reflect-metadata");
  const x509 = await import("@peculiar/x509");
  const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const keys = await crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
  const organization = `#${derHeaderHex}${Buffer.from(text).toString("hex")}`;
  const name = [{ O: [organization] }, { CN: ["eve"] }];
  const request = await x509.Pkcs10CertificateRequestGenerator.create({ name, keys, signingAlgorithm: algorithm });
  const pem = request.toString("pem");
  await expect(pki.readRequest(pem)).rejects.toThrow("not plain text");
  const ca = await pki.createCa("wherry-ca", 10);
  const options = { usages: ["client" as const], keyEncipherment: false, validSeconds: 600 };
  await expect(pki.signRequest(ca, pem, options)).rejects.toThrow("not plain text");
});
