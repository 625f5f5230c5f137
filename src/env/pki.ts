/** Certificates and keys as an effect. */

/** A certificate and its private key, both PEM. */
export interface KeyPair {
  readonly certificatePem: string;
  readonly privateKeyPem: string;
}

export interface CertificateRequest {
  readonly commonName: string;
  /** Kubernetes reads organisations as groups. */
  readonly organizations?: readonly string[];
  readonly dnsNames?: readonly string[];
  readonly ipAddresses?: readonly string[];
  readonly usages: readonly ("server" | "client")[];
  readonly validDays: number;
}

/** What a certificate says, read back. Times in milliseconds since the epoch. */
export interface CertificateInfo {
  readonly commonName: string;
  readonly organizations: readonly string[];
  readonly dnsNames: readonly string[];
  readonly ipAddresses: readonly string[];
  readonly notBefore: number;
  readonly notAfter: number;
  /** SHA-256 of the subject public key info, base64: what peers are pinned by. */
  readonly publicKeySha256: string;
}

export interface PeerIdentity extends KeyPair {
  /** As in CertificateFacts. */
  readonly publicKeySha256: string;
}

/** What a certificate signing request (PKCS#10, RFC 2986) asks for. */
export interface RequestedNames {
  readonly commonName: string;
  readonly organizations: readonly string[];
  readonly dnsNames: readonly string[];
  readonly ipAddresses: readonly string[];
  /** E-mail addresses, URIs and whatever else stands among the names. */
  readonly otherNames: readonly string[];
}

/** A new private key (PKCS#8), and a DER-encoded PKCS#10 request that contains only its public key. */
export interface StubRequest {
  readonly privateKeyPem: string;
  readonly requestBase64: string;
}

export interface SigningOptions {
  readonly usages: readonly ("server" | "client")[];
  /** For keys of RSA, besides signatures. */
  readonly keyEncipherment: boolean;
  readonly validSeconds: number;
}

/** Certificates as an effect: asynchronous, and never on a simulated path. ECDSA P-256. */
export interface Pki {
  /** Valid since long ago: a clock that is ahead now makes none that is not valid yet when it is set. */
  createCa(commonName: string, validDays: number): Promise<KeyPair>;
  issue(authority: KeyPair, request: CertificateRequest): Promise<KeyPair>;
  /** A new private key, PEM. */
  createKey(): Promise<string>;
  /** The subject public key info of a private key, PEM. */
  publicKeyOf(privateKeyPem: string): Promise<string>;
  /** A certificate for a key that stays with its owner. Rejects if the key cannot be read. PEM. */
  issueForKey(authority: KeyPair, publicKeyPem: string, request: CertificateRequest): Promise<string>;
  /** What a member proves itself by to its peers: self-signed, valid from 1970 to 9999, so that no clock matters. */
  createPeerIdentity(commonName: string): Promise<PeerIdentity>;
  inspect(certificatePem: string): Promise<CertificateInfo>;
  /** A new key, and a request for a certificate of these names by which another authority can be asked. Both PEM. */
  createRequest(dnsNames: readonly string[]): Promise<{ readonly requestPem: string; readonly privateKeyPem: string }>;
  /** For a PodCertificateRequest. `keyType` is that of a `podCertificate` projection, such as "ED25519". */
  createStubRequest(keyType: string): Promise<StubRequest>;
  /** Rejects when the request cannot be read, or is not signed by the key that it is for. */
  readRequest(requestPem: string): Promise<RequestedNames>;
  /** A certificate for the subject, the names and the key of a request that was read before. PEM. */
  certify(authority: KeyPair, requestPem: string, certification: SigningOptions): Promise<string>;
  /** Whether that authority has signed the certificate. Also false when one of them cannot be read. */
  isIssuedBy(certificatePem: string, caPem: string): Promise<boolean>;
  /** Whether the key is the certificate's. Also false when one of them cannot be read. */
  matches(pair: KeyPair): Promise<boolean>;
}
