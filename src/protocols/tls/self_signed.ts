import { generateKeyPairSync, randomBytes, sign } from "node:crypto";

/**
 * Generates a self-signed certificate. Only clients that skip verification, or that pin its key,
 * can use it. The DER is encoded by hand (RFC 5280), because a certificate library would use more memory than the rest
 * of this process.
 */

type Der = Buffer;

function der(tag: number, ...parts: readonly Uint8Array[]): Der {
  const content = Buffer.concat(parts);
  const { length } = content;
  const lengthBytes = length < 128 ? [length] : length < 256 ? [0x81, length] : [0x82, length >> 8, length & 255];
  return Buffer.concat([Buffer.from([tag, ...lengthBytes]), content]);
}
const sequence = 0x30;
const set = 0x31;
const oid = 0x06;
const utf8 = 0x0c;
const integer = 0x02;
const bitString = 0x03;
const octetString = 0x04;
const generalizedTime = 0x18;
const hex = (digits: string) => Buffer.from(digits, "hex");

const ecdsaWithSha256 = der(sequence, der(oid, hex("2a8648ce3d040302")));
const commonNameOid = hex("550403");
const subjectAltNameOid = hex("551d11");

const timeText = (epochMs: number) =>
  Buffer.from(`${new Date(epochMs).toISOString().replace(/\D/g, "").slice(0, 14)}Z`);

/** Generates a key pair whose certificate is valid for ten years, starting one day before `nowMs`. */
export function createSelfSigned(name: string, nowMs: number): { readonly certificate: string; readonly key: string } {
  const dayMs = 86_400_000;
  const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const subject = der(sequence, der(set, der(sequence, der(oid, commonNameOid), der(utf8, Buffer.from(name)))));
  const subjectAltNames = der(sequence, der(0x82, Buffer.from(name)));
  const tbsCertificate = der(
    sequence,
    der(0xa0, der(integer, Buffer.from([2]))),
    der(integer, Buffer.concat([Buffer.from([1]), randomBytes(15)])),
    ecdsaWithSha256,
    subject,
    der(sequence, der(generalizedTime, timeText(nowMs - dayMs)), der(generalizedTime, timeText(nowMs + 3650 * dayMs))),
    subject,
    publicKey.export({ type: "spki", format: "der" }),
    der(0xa3, der(sequence, der(sequence, der(oid, subjectAltNameOid), der(octetString, subjectAltNames)))),
  );
  const signature = sign("sha256", tbsCertificate, privateKey);
  const certificate = der(sequence, tbsCertificate, ecdsaWithSha256, der(bitString, Buffer.from([0]), signature));
  const lines = certificate.toString("base64").replace(/.{64}/g, "$&\n").trimEnd();
  return {
    certificate: `-----BEGIN CERTIFICATE-----\n${lines}\n-----END CERTIFICATE-----\n`,
    key: privateKey.export({ type: "pkcs8", format: "pem" }).toString(),
  };
}
