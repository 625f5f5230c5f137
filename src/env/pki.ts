/** The interface for creating and inspecting certificates and keys. */

/** A certificate and its private key, both PEM. */
export interface KeyPair {
  readonly certificatePem: string;
  readonly privateKeyPem: string;
}

/** The contents of a certificate to issue. */
export interface CertificateTemplate {
  readonly commonName: string;
  /** The subject's organisations, which Kubernetes treats as the user's groups. */
  readonly organizations?: readonly string[];
  readonly dnsNames?: readonly string[];
  readonly ipAddresses?: readonly string[];
  readonly usages: readonly ("server" | "client")[];
  readonly validDays: number;
}

/** The fields of a parsed certificate. Times are in milliseconds since the epoch. */
export interface CertificateInfo {
  readonly commonName: string;
  readonly organizations: readonly string[];
  readonly dnsNames: readonly string[];
  readonly ipAddresses: readonly string[];
  readonly notBefore: number;
  readonly notAfter: number;
  /** SHA-256 of the subject public key info, in base64. Peers are pinned by this hash. */
  readonly publicKeySha256: string;
}

export interface PeerIdentity extends KeyPair {
  /** The base64 SHA-256 hash of the subject public key info, as in CertificateInfo. */
  readonly publicKeySha256: string;
}

/** The subject and alternative names of a certificate signing request (PKCS#10, RFC 2986). */
export interface CsrIdentity {
  readonly commonName: string;
  readonly organizations: readonly string[];
  readonly dnsNames: readonly string[];
  readonly ipAddresses: readonly string[];
  /** E-mail addresses, URIs and all other types of subject alternative name. */
  readonly otherNames: readonly string[];
}

/**
 * A new private key (PKCS#8) and the `stubPKCS10Request` of a PodCertificateRequest. The stub is a DER-encoded signing
 * request that contains only the public key.
 */
export interface StubRequest {
  readonly privateKeyPem: string;
  readonly requestBase64: string;
}

export interface SigningOptions {
  readonly usages: readonly ("server" | "client")[];
  /** Whether to add the keyEncipherment key usage, which is for RSA keys. */
  readonly keyEncipherment: boolean;
  readonly validSeconds: number;
}

/** Limits a CA to TLS servers under some domains. */
export interface CaConstraints {
  readonly domains: readonly string[];
  /** A CA whose key is reused, so that its certificates and the new CA's stay valid under both. */
  readonly reissues?: KeyPair | undefined;
}

/** Certificate operations. Keys are ECDSA P-256. The simulator has its own implementation. */
export interface Pki {
  /** When this executable was built. A clock that shows an earlier time is behind. */
  readonly builtAtMs?: number | undefined;
  /**
   * Creates a CA. Its notBefore is far in the past, so that the certificate stays valid if the host's clock is later
   * set back.
   */
  createCa(commonName: string, validDays: number, constraints?: CaConstraints): Promise<KeyPair>;
  issue(ca: KeyPair, request: CertificateTemplate): Promise<KeyPair>;
  /** A new private key, PEM. */
  createKey(): Promise<string>;
  /** The subject public key info of a private key, PEM. */
  publicKeyOf(privateKeyPem: string): Promise<string>;
  /** Issues a PEM certificate for an existing public key. Throws if the key cannot be parsed. */
  issueForKey(ca: KeyPair, publicKeyPem: string, request: CertificateTemplate): Promise<string>;
  /**
   * Creates the key and certificate that identify a cluster member to its peers. The certificate is self-signed and
   * valid from 1970 to 9999, so clocks do not matter.
   */
  createPeerIdentity(commonName: string): Promise<PeerIdentity>;
  inspect(certificatePem: string): Promise<CertificateInfo>;
  /**
   * Creates a key and a certificate signing request for `dnsNames`, to be signed by an external CA. The key and the
   * request are PEM-encoded.
   */
  createRequest(dnsNames: readonly string[]): Promise<{ readonly requestPem: string; readonly privateKeyPem: string }>;
  /**
   * Creates the key and stub request for a PodCertificateRequest. `keyType` is the key type of a `podCertificate`
   * projection, such as "ED25519".
   */
  createStubRequest(keyType: string): Promise<StubRequest>;
  /** Parses a certificate signing request. Throws if it cannot be parsed or its signature is invalid. */
  readRequest(requestPem: string): Promise<CsrIdentity>;
  /** Issues a PEM certificate with the subject, names and key of a request that `readRequest` has verified. */
  signRequest(ca: KeyPair, requestPem: string, options: SigningOptions): Promise<string>;
  /** Whether the CA signed the certificate. False if either cannot be parsed. */
  isIssuedBy(certificatePem: string, caPem: string): Promise<boolean>;
  /** Whether the private key belongs to the certificate. False if either cannot be parsed. */
  keyMatchesCertificate(pair: KeyPair): Promise<boolean>;
}
