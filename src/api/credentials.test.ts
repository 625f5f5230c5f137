import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "yaml";
import type { Disk } from "../env/disk.ts";
import type { KeyPair } from "../env/pki.ts";
import { realClock } from "../env/real/clock.ts";
import { realDisk } from "../env/real/fs/disk.ts";
import { realPki } from "../env/real/pki/pki.ts";
import { realRandom } from "../env/real/random.ts";
import { CaError, kubeconfigYaml, loadAdminToken, loadCa, loadServerCertificate } from "./credentials.ts";

const pki = realPki(realClock, realRandom);
const dayMs = 86_400_000;
const names = { nodeName: "n1", nodeIps: ["192.0.2.7"], serviceIp: "10.43.0.1", clusterDomain: "cluster.local" };
let dataDir: string;
const options = () => ({ disk: realDisk, random: realRandom, dataDir });

beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), "wherry-pki-"));
});
afterEach(() => rmSync(dataDir, { recursive: true, force: true }));

test("the CA is created once, and its key file has mode 0600", async () => {
  const first = await loadCa(pki, options());
  expect(await loadCa(pki, options())).toEqual(first);
  expect(statSync(join(dataDir, "pki", "ca.key")).mode & 0o777).toBe(0o600);
});

test("the CA is not created until the clock is set", async () => {
  const pkiWithUnsetClock = realPki({ ...realClock, now: () => 86_400_000 }, realRandom);
  await expect(loadCa(pkiWithUnsetClock, options())).rejects.toThrow("this host's clock is set to 1970-01-02");
  await loadCa(pki, options());
});

test("the server certificate is reused unless it lacks a required SAN or is about to expire", async () => {
  const ca = await loadCa(pki, options());
  const loadAt = (nowMs: number, serverNames = names) =>
    loadServerCertificate(pki, ca, serverNames, { ...options(), nowMs });
  const now = realClock.now();
  const first = await loadAt(now);
  const info = await pki.inspect(first.certificatePem);
  expect(info.dnsNames).toEqual(
    expect.arrayContaining(["localhost", "n1", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local"]),
  );
  expect(info.ipAddresses).toEqual(expect.arrayContaining(["127.0.0.1", "192.0.2.7", "10.43.0.1"]));
  expect(await loadAt(now)).toEqual(first);
  // A host without a real-time clock reports 1970 until its clock is set.
  expect((await loadAt(0)).certificatePem).toBe(first.certificatePem);

  const renewed = await loadAt(now + 300 * dayMs);
  expect(renewed.certificatePem).not.toBe(first.certificatePem);
  const withNewIp = await loadAt(now, { ...names, nodeIps: ["192.0.2.8"] });
  expect((await pki.inspect(withNewIp.certificatePem)).ipAddresses).toContain("192.0.2.8");
});

test("certificates are valid after the clock is corrected, even if it was 30 days ahead at the first start", async () => {
  const now = realClock.now();
  const pkiWithFastClock = realPki({ ...realClock, now: () => now + 30 * dayMs }, realRandom);
  const ca = await loadCa(pkiWithFastClock, options());
  await loadServerCertificate(pkiWithFastClock, ca, names, { ...options(), nowMs: now + 30 * dayMs });
  const serverCertificate = await loadServerCertificate(pki, ca, names, { ...options(), nowMs: now });
  for (const { certificatePem } of [ca, serverCertificate])
    expect((await pki.inspect(certificatePem)).notBefore).toBeLessThan(now);
  expect(await pki.isIssuedBy(serverCertificate.certificatePem, ca.certificatePem)).toBe(true);
});

test("a clock that is behind keeps the certificate, or replaces it with one that is valid at the real time", async () => {
  const now = realClock.now();
  const ca = await loadCa(pki, options());
  const first = await loadServerCertificate(pki, ca, names, { ...options(), nowMs: now });
  const nowMs = now - 400 * dayMs;
  const slowPki = realPki({ ...realClock, now: () => nowMs }, realRandom);
  const load = (builtAtMs: number) =>
    loadServerCertificate({ ...slowPki, builtAtMs }, ca, names, { ...options(), nowMs });
  expect(await load(now - dayMs)).toEqual(first);
  const { notBefore, notAfter } = await pki.inspect((await load(now - 500 * dayMs)).certificatePem);
  expect(notBefore).toBeLessThan(nowMs);
  expect(notAfter).toBeGreaterThan(now + 364 * dayMs);
});

test("a certificate from another CA is re-issued", async () => {
  const load = async (ca: KeyPair) => loadServerCertificate(pki, ca, names, { ...options(), nowMs: realClock.now() });
  const oldCa = await pki.createCa("one", 1);
  const newCa = await pki.createCa("one", 1);
  const first = await load(oldCa);
  expect(await pki.isIssuedBy(first.certificatePem, newCa.certificatePem)).toBe(false);
  expect(await pki.isIssuedBy((await load(newCa)).certificatePem, newCa.certificatePem)).toBe(true);
});

/** A disk that fails when the named file is written, to simulate a power loss. */
function diskThatFailsToWrite(name: string): Disk {
  return {
    ...realDisk,
    writeFileAtomic: (path, bytes, writeOptions) =>
      path.endsWith(name) ? Promise.reject(new Error("no power")) : realDisk.writeFileAtomic(path, bytes, writeOptions),
  };
}

test("if a renewal is interrupted between writing the key and the certificate, the next start repeats it", async () => {
  const ca = await loadCa(pki, options());
  const loadCertificateAt = (nowMs: number, disk: Disk = realDisk) =>
    loadServerCertificate(pki, ca, names, { ...options(), disk, nowMs });
  const now = realClock.now();
  const first = await loadCertificateAt(now);
  await expect(loadCertificateAt(now + 300 * dayMs, diskThatFailsToWrite("apiserver.crt"))).rejects.toThrow("no power");
  expect(readFileSync(join(dataDir, "pki", "apiserver.crt"), "utf8")).toBe(first.certificatePem);
  const second = await loadCertificateAt(now);
  expect(await pki.keyMatchesCertificate(second)).toBe(true);
  expect(await loadCertificateAt(now)).toEqual(second);
});

test("the CA is created again if its first creation was interrupted", async () => {
  await expect(loadCa(pki, { ...options(), disk: diskThatFailsToWrite("ca.crt") })).rejects.toThrow("no power");
  expect(await pki.keyMatchesCertificate(await loadCa(pki, options()))).toBe(true);
});

test("a damaged CA is not replaced, and the error explains how to restore it", async () => {
  const file = (name: string) => join(dataDir, "pki", name);
  const ca = await loadCa(pki, options());
  await loadServerCertificate(pki, ca, names, { ...options(), nowMs: realClock.now() });
  const loadCaErrorMessage = async () => {
    const error = await loadCa(pki, options()).catch((thrown: unknown) => thrown);
    if (!(error instanceof CaError)) throw new Error("no CaError");
    return error.message;
  };

  writeFileSync(file("ca.key"), (await pki.createCa("another", 1)).privateKeyPem);
  expect(await loadCaErrorMessage()).toContain(`${file("ca.crt")} does not belong to ${file("ca.key")}`);
  rmSync(file("ca.key"));
  expect(await loadCaErrorMessage()).toContain("Restore both files from a backup");
  rmSync(file("ca.crt"));
  expect(await loadCaErrorMessage()).toContain("is missing");

  writeFileSync(file("ca.crt"), ca.certificatePem);
  writeFileSync(file("ca.key"), ca.privateKeyPem);
  expect(await loadCa(pki, options())).toEqual(ca);
});

test("the admin token is generated once, unless one is configured", async () => {
  const first = await loadAdminToken(options());
  expect(first.length).toBeGreaterThanOrEqual(64);
  expect(await loadAdminToken(options())).toBe(first);
  expect(statSync(join(dataDir, "pki", "admin.token")).mode & 0o777).toBe(0o600);
  expect(await loadAdminToken(options(), "configured-token-0123")).toBe("configured-token-0123");
});

test("a kubeconfig contains the server, its CA and the token", () => {
  const config = parse(kubeconfigYaml({ server: "https://192.0.2.7:6443", caPem: "PEM", token: "t" }));
  expect(config).toMatchObject({
    kind: "Config",
    "current-context": "wherry",
    clusters: [{ cluster: { server: "https://192.0.2.7:6443", "certificate-authority-data": btoa("PEM") } }],
    users: [{ user: { token: "t" } }],
  });
});

test("the server certificate is re-issued when the configured extra SANs change", async () => {
  const ca = await loadCa(pki, options());
  const load = (...extraNames: string[]) =>
    loadServerCertificate(pki, ca, { ...names, extraNames }, { ...options(), nowMs: realClock.now() });
  await load();
  const extended = await load("api.example.com", "198.51.100.1", "2001:db8::1");
  expect(await pki.inspect(extended.certificatePem)).toMatchObject({
    dnsNames: expect.arrayContaining(["api.example.com"]),
    ipAddresses: expect.arrayContaining(["198.51.100.1"]),
  });
  expect(await load("2001:db8::1", "198.51.100.1", "api.example.com")).toEqual(extended);
  expect((await pki.inspect((await load("198.51.100.1")).certificatePem)).dnsNames).not.toContain("api.example.com");
});
