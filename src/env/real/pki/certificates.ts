import "../../../lib/polyfills/reflect_metadata.ts";
import * as x509 from "@peculiar/x509";
import type { Clock } from "../../clock.ts";
import type { CertificateTemplate, KeyPair, Pki } from "../../pki.ts";
import type { Random } from "../../random.ts";
import { nameConstraints, nameConstraintsOid } from "./name_constraints.ts";

const dayMs = 86_400_000;
/** Certificates are backdated by this much, to allow for clock skew between nodes and clients. */
const clockSkewMs = 5 * 60_000;
const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

/** The fixed notBefore date of every CA certificate. It is in the past, so a new CA is valid immediately. */
const caNotBefore = new Date(Date.UTC(2025, 0, 1));

/** A validity period that never expires. In RFC 5280, 4.1.2.5, 99991231235959Z means that there is no expiry date. */
const unlimitedValidity = { notBefore: new Date(0), notAfter: new Date("9999-12-31T23:59:59Z") };

type CertificateIssuer = Record<"createPeerIdentity", (commonName: string) => Promise<KeyPair>> &
  Pick<Pki, "createCa" | "issue" | "issueForKey" | "createRequest" | "readRequest" | "signRequest">;

/** Issues certificates with WebCrypto, on Bun, Deno and Node. Loaded on first use: see pki.ts. */
export function certificateIssuer(clock: Clock, random: Random): CertificateIssuer {
  const validity = (days: number) => ({
    notBefore: new Date(clock.now() - clockSkewMs),
    notAfter: new Date(clock.now() + days * dayMs),
  });
  const alternativeNamesOf = ({ extensions }: x509.Pkcs10CertificateRequest) =>
    extensions.find((extension) => extension instanceof x509.SubjectAlternativeNameExtension)?.names.items ?? [];
  /** Generates a random serial number. RFC 5280 requires it to be positive and at most 20 octets long. */
  const randomSerialNumber = (): string => {
    const bytes = random.bytes(16);
    bytes[0] = ((bytes[0] ?? 0) & 0x3f) | 0x40;
    return Buffer.from(bytes).toString("hex");
  };
  const sign = async (ca: KeyPair, publicKey: CryptoKey, template: CertificateTemplate): Promise<string> => {
    const issuer = new x509.X509Certificate(ca.certificatePem);
    const signingKey = await importKey(ca.privateKeyPem);
    const names = [
      ...(template.dnsNames ?? []).map((value) => ({ type: "dns" as const, value })),
      ...(template.ipAddresses ?? []).map((value) => ({ type: "ip" as const, value })),
    ];
    const certificate = await x509.X509CertificateGenerator.create({
      serialNumber: randomSerialNumber(),
      subject: distinguishedName(template.commonName, template.organizations ?? []),
      issuer: issuer.subjectName,
      ...validity(template.validDays),
      signingAlgorithm: algorithm,
      publicKey,
      signingKey,
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
        new x509.ExtendedKeyUsageExtension(template.usages.map((usage) => extendedUsage[usage])),
        await x509.AuthorityKeyIdentifierExtension.create(issuer),
        await x509.SubjectKeyIdentifierExtension.create(publicKey),
        ...(names.length > 0 ? [new x509.SubjectAlternativeNameExtension(names)] : []),
      ],
    });
    return toPem(certificate);
  };

  return {
    async createCa(commonName, validDays, constraints): Promise<KeyPair> {
      const former = constraints?.reissues;
      const keys = former ? await keysOf(former) : await crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
      const limits = constraints && [
        new x509.Extension(nameConstraintsOid, true, nameConstraints(constraints.domains)),
        new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
      ];
      const certificate = await x509.X509CertificateGenerator.createSelfSigned({
        serialNumber: randomSerialNumber(),
        name: distinguishedName(commonName, []),
        notBefore: caNotBefore,
        notAfter: validity(validDays).notAfter,
        signingAlgorithm: algorithm,
        keys,
        extensions: [
          new x509.BasicConstraintsExtension(true, undefined, true),
          new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
          await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
          ...(limits ?? []),
        ],
      });
      const privateKeyPem = former?.privateKeyPem ?? (await exportKey(keys.privateKey));
      return { certificatePem: toPem(certificate), privateKeyPem };
    },

    async createPeerIdentity(commonName): Promise<KeyPair> {
      const keys = await crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
      const certificate = await x509.X509CertificateGenerator.createSelfSigned({
        serialNumber: randomSerialNumber(),
        name: distinguishedName(commonName, []),
        ...unlimitedValidity,
        signingAlgorithm: algorithm,
        keys,
        extensions: [
          new x509.BasicConstraintsExtension(false, undefined, true),
          new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
          new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
        ],
      });
      return { certificatePem: toPem(certificate), privateKeyPem: await exportKey(keys.privateKey) };
    },

    async issue(ca: KeyPair, template: CertificateTemplate): Promise<KeyPair> {
      const keys = await crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
      return {
        certificatePem: await sign(ca, keys.publicKey, template),
        privateKeyPem: await exportKey(keys.privateKey),
      };
    },

    async issueForKey(ca, publicKeyPem, template) {
      const der = x509.PemConverter.decodeFirst(publicKeyPem);
      return sign(ca, await crypto.subtle.importKey("spki", der, algorithm, true, ["verify"]), template);
    },

    async createRequest(dnsNames) {
      const keys = await crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
      // RFC 5280 limits a common name to 64 characters.
      const commonName = dnsNames.find((name) => name.length <= 64);
      const csr = await x509.Pkcs10CertificateRequestGenerator.create({
        name: commonName === undefined ? [] : distinguishedName(commonName, []),
        keys,
        signingAlgorithm: algorithm,
        extensions: [
          new x509.SubjectAlternativeNameExtension(dnsNames.map((value) => ({ type: "dns" as const, value }))),
        ],
      });
      return { requestPem: `${csr.toString("pem")}\n`, privateKeyPem: await exportKey(keys.privateKey) };
    },

    async readRequest(requestPem) {
      const csr = new x509.Pkcs10CertificateRequest(requestPem);
      if (!(await csr.verify())) throw new Error("the request is not signed by its own key");
      const subject = subjectOf(csr);
      const names = alternativeNamesOf(csr);
      const namesOfType = (type: string) => names.filter((name) => name.type === type).map(({ value }) => value);
      return {
        commonName: subject.getField("CN")[0] ?? "",
        organizations: subject.getField("O"),
        dnsNames: namesOfType("dns"),
        ipAddresses: namesOfType("ip"),
        otherNames: names.filter(({ type }) => type !== "dns" && type !== "ip").map(({ value }) => value),
      };
    },

    async signRequest(ca, requestPem, { usages, keyEncipherment, validSeconds }) {
      const csr = new x509.Pkcs10CertificateRequest(requestPem);
      const issuer = new x509.X509Certificate(ca.certificatePem);
      const names = alternativeNamesOf(csr);
      const encipherment = keyEncipherment ? x509.KeyUsageFlags.keyEncipherment : 0;
      const certificate = await x509.X509CertificateGenerator.create({
        serialNumber: randomSerialNumber(),
        subject: subjectOf(csr),
        issuer: issuer.subjectName,
        ...validity(validSeconds / 86_400),
        signingAlgorithm: algorithm,
        publicKey: csr.publicKey,
        signingKey: await importKey(ca.privateKeyPem),
        extensions: [
          new x509.BasicConstraintsExtension(false, undefined, true),
          new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature | encipherment, true),
          new x509.ExtendedKeyUsageExtension(usages.map((usage) => extendedUsage[usage])),
          await x509.AuthorityKeyIdentifierExtension.create(issuer),
          ...(names.length > 0 ? [new x509.SubjectAlternativeNameExtension(names.map((name) => name.toJSON()))] : []),
        ],
      });
      return toPem(certificate);
    },
  };
}

const extendedUsage = { server: x509.ExtendedKeyUsage.serverAuth, client: x509.ExtendedKeyUsage.clientAuth };

/**
 * Returns the CSR's subject. Throws if any of its values begins with "#", because the x509 library would decode that
 * value as hex-encoded DER. The certificate could then name an organisation that was never approved, such as
 * system:masters.
 */
function subjectOf({ subjectName }: x509.Pkcs10CertificateRequest): x509.Name {
  const encodedValue = subjectName
    .toJSON()
    .flatMap((part) => Object.values(part).flat())
    .find((value) => value.startsWith("#"));
  if (encodedValue !== undefined)
    throw new Error(`the request's subject has a value that is not plain text: ${encodedValue.slice(0, 64)}`);
  return subjectName;
}

function distinguishedName(commonName: string, organizations: readonly string[]): x509.JsonName {
  return [...organizations.map((organization) => ({ O: [organization] })), { CN: [commonName] }];
}

function toPem(certificate: x509.X509Certificate): string {
  return `${certificate.toString("pem")}\n`;
}

async function exportKey(key: CryptoKey): Promise<string> {
  return `${x509.PemConverter.encode(await crypto.subtle.exportKey("pkcs8", key), "PRIVATE KEY")}\n`;
}

function importKey(privateKeyPem: string): Promise<CryptoKey> {
  const der = x509.PemConverter.decodeFirst(privateKeyPem);
  return crypto.subtle.importKey("pkcs8", der, algorithm, true, ["sign"]);
}

async function keysOf({ certificatePem, privateKeyPem }: KeyPair): Promise<CryptoKeyPair> {
  const publicKey = await new x509.X509Certificate(certificatePem).publicKey.export(algorithm, ["verify"]);
  return { publicKey, privateKey: await importKey(privateKeyPem) };
}
