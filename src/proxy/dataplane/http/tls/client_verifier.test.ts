import { afterAll, afterEach, beforeAll, expect, setSystemTime, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { ClientVerifier } from "./client_verifier.ts";
import { caExtension, TestPki } from "./pki.test_support.ts";

const pki = new TestPki();
const { issue, openssl } = pki;
const pemOf = (names: readonly string[]) => names.map((name) => pki.read(`${name}.crt`)).join("");

beforeAll(() => {
  issue("root", "/CN=Root", undefined, caExtension);
  // An unrelated CA with the same subject as "root".
  issue("namesake", "/CN=Root", undefined, caExtension);
  issue("middle", "/CN=Middle", "root", caExtension);
  issue("ann", "/CN=ann", "root");
  issue("bob", "/CN=bob", "middle");
}, 30_000);
afterEach(() => setSystemTime());
afterAll(() => pki.remove());

function verify(chain: readonly string[], trusted = ["root"], crl?: string, depth = 8) {
  const certificates = chain.map((name) => new X509Certificate(pemOf([name])));
  return new ClientVerifier(pemOf(trusted), crl).verify(certificates, depth);
}

/**
 * Expects both `ClientVerifier` and `openssl verify` to accept the chain if `isValid` is true, and to reject it
 * otherwise.
 */
function expectVerdict(isValid: boolean, chain: readonly string[], trusted = ["root"], crl?: string): void {
  pki.write("trusted.pem", pemOf(trusted));
  pki.write("lists.pem", crl ?? "");
  pki.write("chain.pem", pemOf(chain));
  const options = ["-no-CApath", "-no-CAstore", "-trusted", "trusted.pem", "-untrusted", "chain.pem"];
  let opensslAccepts = true;
  try {
    openssl(
      "verify",
      ...options,
      "-auth_level",
      "2",
      "-purpose",
      "sslclient",
      ...(crl ? ["-crl_check_all", "-CRLfile", "lists.pem"] : []),
      `${chain[0]}.crt`,
    );
  } catch {
    opensslAccepts = false;
  }
  const verifierAccepts = verify(chain, trusted, crl).status === "verified";
  expect({ verifierAccepts, opensslAccepts }).toEqual({ verifierAccepts: isValid, opensslAccepts: isValid });
}

test("a certificate chain must end at a trusted, self-signed CA", () => {
  expectVerdict(true, ["ann"]);
  expectVerdict(true, ["bob", "namesake", "middle"]);
  expectVerdict(true, ["bob"], ["middle", "root"]);
  expectVerdict(false, ["bob"]);
  expectVerdict(false, ["bob", "middle"], ["middle"]);
  expectVerdict(false, ["ann", "root"], ["namesake"]);
});

test("rejects a certificate that names the CA as its issuer but is not signed by it", () => {
  issue("forged", "/CN=ann", "namesake", "authorityKeyIdentifier=none");
  expectVerdict(false, ["forged", "namesake"]);
  expectVerdict(true, ["forged"], ["namesake", "root"]);
});

test("the depth limits the number of intermediate CAs", () => {
  issue("lower", "/CN=Lower", "middle", caExtension);
  issue("deep", "/CN=deep", "lower");
  const statuses = [1, 2].map((depth) => verify(["deep", "lower", "middle"], ["root"], undefined, depth).status);
  expect(statuses).toEqual(["invalid", "verified"]);
});

test.each([-1, 31])("a 30-day certificate is rejected if the clock is moved by %d days", (day) => {
  setSystemTime(Date.now() + day * 86_400_000);
  expect(verify(["ann"]).status).toBe("invalid");
});

test.each([
  [true, "extendedKeyUsage=critical,serverAuth,clientAuth"],
  [false, "extendedKeyUsage=serverAuth"],
  [true, "keyUsage=critical,digitalSignature"],
  [false, "keyUsage=keyEncipherment"],
  [false, "nsCertType=server"],
  [true, "1.2.3.4=DER:ff"],
  [false, "1.2.3.4=critical,DER:0500"],
])("validity is %p for a leaf certificate with %s", (isValid, extension) => {
  issue("leaf", "/CN=leaf", "root", extension);
  expectVerdict(isValid, ["leaf"]);
});

test.each([
  [false, ["basicConstraints=CA:FALSE"]],
  [false, ["keyUsage=keyCertSign"]],
  [true, [`${caExtension},pathlen:1`]],
  [false, [`${caExtension},pathlen:0`]],
  [false, [caExtension, "keyUsage=digitalSignature"]],
  [false, [caExtension, "extendedKeyUsage=serverAuth"]],
  [false, [caExtension, "1.2.3.4=critical,DER:0500"]],
])("validity is %p for a chain whose intermediate CA has %j", (isValid, extensions) => {
  issue("upper", "/CN=Upper", "root", ...extensions);
  issue("lower", "/CN=Lower", "upper", caExtension);
  issue("leaf", "/CN=leaf", "lower");
  expectVerdict(isValid, ["leaf", "lower", "upper"]);
});

test.each([
  ["DNS:shop.test", "/CN=a", "DNS:a.SHOP.test", "/CN=a", "DNS:workshop.test"],
  ["DNS:shop.test", "/CN=a.shop.test", "IP:10.0.0.1", "/CN=a.team.test", "IP:10.0.0.1"],
  ["email:shop.test", "/CN=a", "email:a@shop.test", "/CN=a", "email:a@sub.shop.test"],
  ["email:.test", "/emailAddress=a@shop.test", "DNS:a", "/emailAddress=a@shop.example", "DNS:a"],
  ["URI:shop.test", "/CN=a", "URI:spiffe://shop.test/a", "/CN=a", "URI:spiffe://team.test/shop.test"],
  ["IP:10.0.0.0/255.0.0.0", "/CN=a", "IP:10.1.2.3", "/CN=a", "IP:11.1.2.3"],
  ["dirName:shop", "/O=SHOP/CN=a", "DNS:a", "/O=Shopping/CN=a", "DNS:a"],
])("the name constraint %s applies", (constraint, insideSubject, insideName, outsideSubject, outsideName) => {
  for (const kind of ["permitted", "excluded"]) {
    issue("limited", "/CN=Limited", "root", caExtension, `nameConstraints=critical,${kind};${constraint}`);
    issue("inside", insideSubject, "limited", `subjectAltName=${insideName}`);
    issue("outside", outsideSubject, "limited", `subjectAltName=${outsideName}`);
    expectVerdict(kind === "permitted", ["inside", "limited"]);
    expectVerdict(kind === "excluded", ["outside", "limited"]);
  }
});

test("if any revocation list is configured, every CA in the chain needs an unexpired list", () => {
  const rootCrl = pki.revocationList("root", ["ann"]);
  const middleCrl = pki.revocationList("middle", []);
  const expired = ["-crl_lastupdate", "20200101000000Z", "-crl_nextupdate", "20200102000000Z"];
  expectVerdict(true, ["bob", "middle"], ["root"], rootCrl + middleCrl);
  expectVerdict(false, ["ann"], ["root"], rootCrl);
  for (const crl of [
    rootCrl,
    middleCrl,
    rootCrl + pki.revocationList("middle", ["bob"]),
    rootCrl + pki.revocationList("middle", [], ...expired),
    middleCrl + pki.revocationList("root", ["middle"]),
    middleCrl + pki.revocationList("namesake", []),
  ])
    expectVerdict(false, ["bob", "middle"], ["root"], crl);
  expect(verify(["ann"], ["root"], "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----").status).toBe("invalid");
});

test("a revocation list with a distribution point covers only certificates with that distribution point", () => {
  issue("scoped", "/CN=scoped", "middle", "crlDistributionPoints=URI:http://crl.test/1");
  const crl = pki.revocationList("root", []) + pki.revocationList("middle", [], "-crlexts", "scoped");
  expectVerdict(true, ["scoped", "middle"], ["root"], crl);
  expectVerdict(false, ["bob", "middle"], ["root"], crl);
});

test.each([
  ["rsa:2048", []],
  ["rsa:2048", ["-sigopt", "rsa_padding_mode:pss"]],
  ["rsa:2048", ["-md", "sha224"]],
  ["ed25519", []],
])("a CA can sign with %s %j", (type, options) => {
  pki.issueCa("other", undefined, "-newkey", type);
  issue("leaf", "/CN=leaf", "other");
  expectVerdict(true, ["leaf"], ["other"], pki.revocationList("other", [], ...options));
});

test.each([
  [false, "rsa:1024", ["-newkey", "ed25519"]],
  [false, "ed25519", ["-newkey", "rsa:1024"]],
  [false, "rsa:2048", ["-newkey", "ed25519", "-md5"]],
  [false, "rsa:2048", ["-newkey", "ed25519", "-sha1"]],
  [false, "rsa:2048", ["-newkey", "ed25519", "-sha1", "-sigopt", "rsa_padding_mode:pss"]],
  [true, "rsa:2048", ["-newkey", "ed25519", "-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:max"]],
])("validity is %p if a CA with a %s key issues a certificate with %j", (isValid, type, options) => {
  pki.issueCa("other", undefined, "-newkey", type);
  pki.issueCa("leaf", "other", ...options);
  expectVerdict(isValid, ["leaf"], ["other"]);
});

test("a root's own signature may use SHA-1", () => {
  pki.issueCa("other", undefined, "-newkey", "rsa:2048", "-sha1");
  issue("leaf", "/CN=leaf", "other");
  expectVerdict(true, ["leaf"], ["other"]);
});

test.each([
  [true, ["keyUsage=keyCertSign"]],
  [false, ["basicConstraints=CA:FALSE", "keyUsage=keyCertSign"]],
  [true, [caExtension, "policyConstraints=critical,requireExplicitPolicy:0"]],
])("validity is %p for a chain whose root has %j", (isValid, extensions) => {
  issue("other", "/CN=Other", undefined, ...extensions);
  issue("leaf", "/CN=leaf", "other");
  expectVerdict(isValid, ["leaf"], ["other"]);
});

test("a root CA can revoke its own certificate, and an expired revocation list is ignored if there is a current one", () => {
  expectVerdict(false, ["ann"], ["root"], pki.revocationList("root", ["root"]));
  const expired = ["-crl_lastupdate", "20200101000000Z", "-crl_nextupdate", "20200102000000Z"];
  const lists = pki.revocationList("root", ["ann"], ...expired) + pki.revocationList("root", []);
  expectVerdict(true, ["ann"], ["root"], lists);
});

test("rejects a chain that needs too many name constraint comparisons", () => {
  const statuses = [100, 1100].map((length) => {
    const names = (prefix: string) => Array.from({ length }, (_, at) => `${prefix}${at}`).join();
    issue("limited", "/CN=Limited", "root", caExtension, `nameConstraints=${names("excluded;DNS:a")}`);
    issue("leaf", "/CN=leaf", "limited", `subjectAltName=${names("DNS:b")}`);
    return verify(["leaf", "limited"]).status;
  });
  expect(statuses).toEqual(["verified", "invalid"]);
});

test("rejects a certificate if its revocation lists need too many signature checks", () => {
  const emptyCrl = pki.revocationList("root", []);
  const revokingCrl = pki.revocationList("root", ["ann"]);
  const foreignEmptyCrl = pki.revocationList("namesake", []);
  const foreignRevokingCrl = pki.revocationList("namesake", ["ann"]);
  const statusWith = (crl: string) => verify(["ann"], ["root"], crl).status;
  expect(statusWith(foreignEmptyCrl.repeat(3) + emptyCrl.repeat(100))).toBe("verified");
  expect(statusWith(foreignEmptyCrl.repeat(100) + emptyCrl)).toBe("invalid");
  expect(statusWith(emptyCrl + foreignRevokingCrl.repeat(100) + revokingCrl)).toBe("invalid");
});
