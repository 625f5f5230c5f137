import { sha256 } from "@noble/hashes/sha2.js";
import { utf8ToBytes } from "@noble/hashes/utils.js";
import type { Clock } from "../../env/clock.ts";
import type {
  CertificateInfo,
  CertificateTemplate,
  CsrIdentity,
  KeyPair,
  PeerIdentity,
  Pki,
  SigningOptions,
  StubRequest,
} from "../../env/pki.ts";

const dayMs = 86_400_000;

/** A fake PKI whose certificates are plain JSON without cryptography, which is enough to test issuance and renewal. */
export class SimulatedPki implements Pki {
  readonly #clock: Clock;
  readonly #host: string;
  #keyCounter = 0;

  constructor(clock: Clock, host = "") {
    this.#clock = clock;
    this.#host = host;
  }

  async createCa(commonName: string, validDays: number): Promise<KeyPair> {
    return this.#createKeyPair({ commonName, validDays, usages: [] });
  }

  async issue(_ca: KeyPair, request: CertificateTemplate): Promise<KeyPair> {
    return this.#createKeyPair(request);
  }

  /** Creates a key. In this fake, the private key and the public key are the same text. */
  async createKey(): Promise<string> {
    return `key ${this.#host} ${this.#clock.now()} ${++this.#keyCounter}`;
  }

  async publicKeyOf(privateKeyPem: string): Promise<string> {
    return privateKeyPem;
  }

  async issueForKey(_ca: KeyPair, publicKeyPem: string, request: CertificateTemplate): Promise<string> {
    return this.#createKeyPair(request, publicKeyPem).certificatePem;
  }

  async createPeerIdentity(commonName: string): Promise<PeerIdentity> {
    const name = `${commonName} ${this.#clock.now()} ${++this.#keyCounter}`;
    const publicKeySha256 = Buffer.from(sha256(utf8ToBytes(name))).toString("base64");
    const info: CertificateInfo = {
      commonName,
      organizations: [],
      dnsNames: [],
      ipAddresses: [],
      notBefore: 0,
      notAfter: Date.UTC(9999, 11, 31, 23, 59, 59),
      publicKeySha256,
    };
    return { certificatePem: JSON.stringify(info), privateKeyPem: publicKeySha256, publicKeySha256 };
  }

  async inspect(certificatePem: string): Promise<CertificateInfo> {
    const info: CertificateInfo = JSON.parse(certificatePem);
    return info;
  }

  /** Creates the key and the stub CSR for a PodCertificateRequest. */
  async createStubRequest(keyType: string): Promise<StubRequest> {
    const key = `${keyType} ${await this.createKey()}\n`;
    return { privateKeyPem: key, requestBase64: btoa(key) };
  }

  async createRequest(dnsNames: readonly string[]): Promise<{ requestPem: string; privateKeyPem: string }> {
    const names: CsrIdentity = {
      commonName: dnsNames[0] ?? "",
      organizations: [],
      dnsNames,
      ipAddresses: [],
      otherNames: [],
    };
    return { requestPem: `\n${JSON.stringify(names)}`, privateKeyPem: `${names.commonName} ${this.#clock.now()}` };
  }

  /** Parses a simulated certificate request, which is the JSON of the requested names. */
  async readRequest(requestPem: string): Promise<CsrIdentity> {
    const names: CsrIdentity = JSON.parse(requestPem.split("\n")[1] ?? "");
    return names;
  }

  async signRequest(_ca: KeyPair, requestPem: string, options: SigningOptions): Promise<string> {
    const { usages, validSeconds } = options;
    const request = { ...(await this.readRequest(requestPem)), usages, validDays: (validSeconds * 1000) / dayMs };
    return this.#createKeyPair(request).certificatePem;
  }

  async isIssuedBy(certificatePem: string, caPem: string): Promise<boolean> {
    const certificate = await this.inspect(certificatePem);
    const ca = await this.inspect(caPem);
    return certificate.notBefore >= ca.notBefore;
  }

  async keyMatchesCertificate({ certificatePem, privateKeyPem }: KeyPair): Promise<boolean> {
    return (await this.inspect(certificatePem)).publicKeySha256 === privateKeyPem;
  }

  #createKeyPair(request: CertificateTemplate, key = `${request.commonName} ${this.#clock.now()}`): KeyPair {
    const info: CertificateInfo = {
      commonName: request.commonName,
      organizations: request.organizations ?? [],
      dnsNames: request.dnsNames ?? [],
      ipAddresses: request.ipAddresses ?? [],
      notBefore: this.#clock.now(),
      notAfter: this.#clock.now() + request.validDays * dayMs,
      publicKeySha256: key,
    };
    return { certificatePem: JSON.stringify(info), privateKeyPem: key };
  }
}
