/**
 * Parses the X.509 certificates and PKCS#10 requests in API objects. These functions never throw on malformed input.
 */

import { constants, createPublicKey, type KeyObject, verify, X509Certificate } from "node:crypto";
import { derTags, readDer, readDerSequence } from "../../lib/der.ts";
import type { PemBlock } from "../../lib/pem.ts";
import { signatureAlgorithms } from "../../lib/signature_algorithms.ts";

export function readCertificate({ base64 }: PemBlock): X509Certificate | undefined {
  try {
    return new X509Certificate(Buffer.from(base64, "base64"));
  } catch {
    return undefined;
  }
}

const rsaPssOid = "2a864886f70d01010a";

export interface SigningRequest {
  readonly publicKey: KeyObject;
  /** Whether the request is signed by its own key, which proves that the requester has the private key. */
  hasValidSignature(): boolean;
}

/** Reads a DER-encoded PKCS#10 request (RFC 2986). */
export function readSigningRequest(der: Uint8Array): SigningRequest | undefined {
  const [info, algorithm, signature, ...extraElements] = readDerSequence(der) ?? [];
  if (!info || !algorithm || signature?.tag !== derTags.bitString || extraElements.length > 0) return undefined;
  const keyInfo = readDerSequence(info.encoded)?.[2];
  const oid = readDer(algorithm.content)?.[0];
  if (keyInfo === undefined || oid?.tag !== derTags.oid) return undefined;
  try {
    const key = createPublicKey({ key: Buffer.from(keyInfo.encoded), format: "der", type: "spki" });
    const oidHex = Buffer.from(oid.content).toString("hex");
    // Skip the first byte of the BIT STRING, which holds the number of unused bits.
    return {
      publicKey: key,
      hasValidSignature: () => isSignatureValid(info.encoded, signature.content.subarray(1), oidHex, key),
    };
  } catch {
    return undefined;
  }
}

function isSignatureValid(data: Uint8Array, signature: Uint8Array, oid: string, key: KeyObject): boolean {
  try {
    if (oid === rsaPssOid) {
      const options = { key, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST };
      return ["sha256", "sha384", "sha512"].some((hash) => verify(hash, data, options, signature));
    }
    const algorithm = Object.values(signatureAlgorithms).find((candidate) => candidate.oid === oid);
    if (algorithm === undefined || algorithm.keyType !== key.asymmetricKeyType) return false;
    return verify(algorithm.hash, data, key, signature);
  } catch {
    return false;
  }
}

/** Whether the certificate was issued for this public key. */
export function isIssuedForKey(certificate: X509Certificate, publicKey: KeyObject): boolean {
  const encoded = (key: KeyObject) => key.export({ type: "spki", format: "der" });
  try {
    return encoded(certificate.publicKey).equals(encoded(publicKey));
  } catch {
    return false;
  }
}
