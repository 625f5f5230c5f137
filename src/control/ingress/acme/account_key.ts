import { createHash, createHmac, createPrivateKey, createPublicKey, type KeyObject, sign } from "node:crypto";

const base64url = (data: string | Buffer) => Buffer.from(data).toString("base64url");

/** The key of an ACME account: ECDSA P-256. Signs requests as in RFC 7515 and RFC 8555. */
export class AccountKey {
  readonly #key: KeyObject;
  readonly #jwk: Readonly<Record<"crv" | "kty" | "x" | "y", string>>;

  /** Throws if the key is not an ECDSA P-256 key. */
  constructor(privateKeyPem: string) {
    this.#key = createPrivateKey(privateKeyPem);
    const { crv, kty, x, y } = createPublicKey(this.#key).export({ format: "jwk" });
    if (crv !== "P-256" || !kty || !x || !y) throw new Error("the ACME account key is not an ECDSA P-256 key");
    this.#jwk = { crv, kty, x, y };
  }

  /** Returns the key authorization for a challenge token, which is the response that the CA expects (RFC 8555, 8.1). */
  keyAuthorization(token: string): string {
    return `${token}.${createHash("sha256").update(JSON.stringify(this.#jwk)).digest("base64url")}`;
  }

  /** Binds this key to an account that the user already has at the CA (RFC 8555, 7.3.4). */
  externalAccountBinding(url: string, keyId: string, hmacKey: string): object {
    const protectedHeader = base64url(JSON.stringify({ alg: "HS256", kid: keyId, url }));
    const payload = base64url(JSON.stringify(this.#jwk));
    const signature = createHmac("sha256", Buffer.from(hmacKey, "base64url")).update(`${protectedHeader}.${payload}`);
    return { protected: protectedHeader, payload, signature: signature.digest("base64url") };
  }

  /**
   * Signs a request body. If `payload` is undefined, the request is a POST-as-GET. If `accountUrl` is undefined, the
   * request identifies the signer by its public key (JWK).
   */
  signRequest(url: string, nonce: string, accountUrl: string | undefined, payload: object | undefined): string {
    const identity = accountUrl === undefined ? { jwk: this.#jwk } : { kid: accountUrl };
    const protectedHeader = base64url(JSON.stringify({ alg: "ES256", ...identity, nonce, url }));
    const body = payload === undefined ? "" : base64url(JSON.stringify(payload));
    const signature = sign("sha256", Buffer.from(`${protectedHeader}.${body}`), {
      key: this.#key,
      dsaEncoding: "ieee-p1363",
    });
    return JSON.stringify({ protected: protectedHeader, payload: body, signature: base64url(signature) });
  }
}
