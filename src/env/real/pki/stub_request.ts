/**
 * Generates a private key for a pod certificate, and a stub PKCS#10 request. The stub has no subject: it only proves
 * possession of the key.
 */
import { generateKeyPair, type KeyObject, sign } from "node:crypto";
import { promisify } from "node:util";
import { derTags, writeDer } from "../../../lib/der.ts";
import { signatureAlgorithms } from "../../../lib/signature_algorithms.ts";
import type { StubRequest } from "../../pki.ts";

const { ecdsaSha256, ecdsaSha384, ecdsaSha512, rsaSha256, ed25519 } = signatureAlgorithms;
type Algorithm = (typeof signatureAlgorithms)[keyof typeof signatureAlgorithms];

// Generate keys asynchronously, because an RSA key takes up to several seconds.
const generate = promisify(generateKeyPair);
const keyTypes = new Map<string, readonly [Algorithm, () => Promise<Record<"publicKey" | "privateKey", KeyObject>>]>([
  ["RSA3072", [rsaSha256, () => generate("rsa", { modulusLength: 3072 })]],
  ["RSA4096", [rsaSha256, () => generate("rsa", { modulusLength: 4096 })]],
  ["ECDSAP256", [ecdsaSha256, () => generate("ec", { namedCurve: "P-256" })]],
  ["ECDSAP384", [ecdsaSha384, () => generate("ec", { namedCurve: "P-384" })]],
  ["ECDSAP521", [ecdsaSha512, () => generate("ec", { namedCurve: "P-521" })]],
  ["ED25519", [ed25519, () => generate("ed25519", {})]],
]);

export async function createStubRequest(keyType: string): Promise<StubRequest> {
  const [algorithm, generateKeys] = keyTypes.get(keyType) ?? [];
  if (algorithm === undefined || generateKeys === undefined)
    throw new Error(`unknown key type "${keyType}": use one of ${[...keyTypes.keys()].join(", ")}`);
  const { publicKey, privateKey } = await generateKeys();
  const { sequence, integer, context0, oid, bitString } = derTags;
  const keyInfo = publicKey.export({ type: "spki", format: "der" });
  // The version, the subject, the key and the attributes (RFC 2986).
  const info = writeDer(sequence, writeDer(integer, [0]), writeDer(sequence), keyInfo, writeDer(context0));
  const parameters = algorithm.keyType === "rsa" ? writeDer(derTags.null) : [];
  const identifier = writeDer(sequence, writeDer(oid, Buffer.from(algorithm.oid, "hex")), parameters);
  const signature = writeDer(bitString, [0], sign(algorithm.hash, info, privateKey));
  return {
    requestBase64: Buffer.from(writeDer(sequence, info, identifier, signature)).toString("base64"),
    privateKeyPem: String(privateKey.export({ type: "pkcs8", format: "pem" })),
  };
}
