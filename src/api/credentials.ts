/**
 * The cluster's credentials in DATA-DIR/pki: the CA, which is created at the first start; the server certificate, which
 * is renewed before it expires; and the admin token. Private keys and tokens are stored with mode 0600.
 */

import type { Disk } from "../env/disk.ts";
import type { CertificateTemplate, KeyPair, PeerIdentity, Pki } from "../env/pki.ts";
import type { Random } from "../env/random.ts";
import { isClockBehind, successorDays } from "../env/wrong_clock.ts";
import { ipFamily } from "../lib/ip.ts";
import { isJoinToken } from "../wherry_api/cluster/bootstrap_token.ts";

const caValidityDays = 3650;
const serverValidityDays = 365;
const dayMs = 86_400_000;
/** If the system clock is earlier than this time, it is assumed not to be set yet. */
const earliestPlausibleTimeMs = Date.UTC(2025, 0, 1);
/**
 * How often the server checks its serving certificates. The interval is short because the wall clock can jump, for
 * example when it is set after boot, which can make a certificate invalid at once.
 */
export const certificateCheckIntervalMs = 60_000;
/** A certificate is renewed if it expires within this time. */
const renewBeforeMs = 90 * dayMs;

export interface CredentialOptions {
  readonly disk: Disk;
  readonly random: Random;
  readonly dataDir: string;
}

export interface ServerNames {
  readonly nodeName: string;
  /** The node addresses that clients connect to. */
  readonly nodeIps: readonly string[];
  /** The first address of the Service CIDR, which `kubernetes.default` resolves to. */
  readonly serviceIp: string;
  /** For example, "cluster.local". */
  readonly clusterDomain: string;
  /** Additional DNS names and IP addresses from the configuration. */
  readonly extraNames?: readonly string[];
}

/**
 * Thrown if the CA cannot be loaded or created. An existing CA is never replaced automatically, because clients trust
 * it.
 */
export class CaError extends Error {
  override readonly name = "CaError";
}

/**
 * Loads the CA, and creates it on the first call. A crash during the first start can leave a key without a certificate.
 * That key is replaced, because no client trusts it yet. Any other incomplete or mismatched pair throws CaError.
 */
export async function loadCa(pki: Pki, options: CredentialOptions): Promise<KeyPair> {
  const stored = await readPair(pki, options, "ca");
  if (typeof stored === "object") return stored;
  const { disk, dataDir } = options;
  const files = pathsOf(dataDir, "ca");
  // Do not create a new CA if clients may already trust an old one. An old CA has existed if its certificate is
  // present. It has also existed if the server certificate is present, because that is issued only after the CA has
  // been written.
  if ((await disk.exists(files.certificate)) || (await disk.exists(pathsOf(dataDir, "apiserver").certificate)))
    throw new CaError(
      `Cannot use the cluster's certificate authority: ${files.certificate} ${stored === "mismatch" ? `does not belong to ${files.key}` : `or ${files.key} is missing`}. ` +
        "Clients trust this CA, so it is not replaced automatically. Restore both files from a backup. " +
        `To start with a new CA instead, move ca.* and apiserver.* out of ${dataDir}/pki and give every client the new kubeconfig.`,
    );
  const created = await createCa(pki, "wherry-ca");
  await writePair(options, "ca", created);
  return created;
}

/** Creates a CA. Throws CaError if the host's clock is not set. */
export async function createCa(pki: Pki, commonName: string): Promise<KeyPair> {
  const created = await pki.createCa(commonName, caValidityDays);
  const createdMs = (await pki.inspect(created.certificatePem)).notAfter - caValidityDays * dayMs;
  // A host without a real-time clock boots in 1970. A CA created at that time would expire as soon as the clock is set.
  // The cluster would not recover, because its CA is never replaced automatically.
  if (createdMs < earliestPlausibleTimeMs)
    throw new CaError(
      `Cannot create the cluster's certificate authority: this host's clock is set to ${new Date(createdMs).toISOString().slice(0, 10)}. ` +
        "Set the clock, or wait until it is synchronised (check with timedatectl), then start the server again.",
    );
  return created;
}

/**
 * Saves the CA and admin token of the cluster that this server joins. Call it before `loadCa`, which would otherwise
 * create a new CA.
 */
export async function adoptCredentials(
  options: CredentialOptions,
  { authority: ca, adminToken }: { readonly authority: KeyPair; readonly adminToken: string },
): Promise<void> {
  await writePair(options, "ca", ca);
  await writeToken(options, adminToken);
}

/** Loads the key that identifies this server to its peers. It is created on the first call and never replaced. */
export async function loadPeerIdentity(pki: Pki, nodeName: string, options: CredentialOptions): Promise<PeerIdentity> {
  const stored = await readPair(pki, options, "peer");
  if (typeof stored === "object") {
    const { publicKeySha256 } = await pki.inspect(stored.certificatePem);
    return { ...stored, publicKeySha256 };
  }
  const { certificate, key } = pathsOf(options.dataDir, "peer");
  // Create a new key only if there is no certificate. The certificate is written last, so without it, no peer can have
  // seen the old key.
  if (await options.disk.exists(certificate))
    throw new CaError(
      `Cannot use this server's peer key: ${certificate} ${stored === "mismatch" ? `does not belong to ${key}` : `exists, but ${key} is missing`}. ` +
        "Restore both files from a backup. Alternatively, remove this server from the cluster (wherry member remove), run wherry uninstall --keep-program on it, and join it again.",
    );
  const created = await pki.createPeerIdentity(nodeName);
  await writePair(options, "peer", created);
  return created;
}

/**
 * Loads the API server's certificate. Re-issues the certificate if a name is missing from it, an extra name was removed
 * from the configuration, it expires soon, or the CA changed.
 */
export async function loadServerCertificate(
  pki: Pki,
  ca: KeyPair,
  names: ServerNames,
  options: CredentialOptions & { readonly nowMs: number },
): Promise<KeyPair> {
  const { disk, dataDir } = options;
  const extra = [...new Set(names.extraNames)].sort();
  const extraIps = extra.filter((name) => ipFamily(name) !== undefined);
  const request = {
    commonName: "kube-apiserver",
    dnsNames: [...new Set([...serverDnsNames(names), ...extra.filter((name) => !extraIps.includes(name))])],
    ipAddresses: [...new Set(["127.0.0.1", "::1", ...names.nodeIps, names.serviceIp, ...extraIps])],
    usages: ["server"] as const,
  };
  // Re-issue the certificate if the extra names differ from the list that was saved last time. Comparing with the
  // certificate itself would not work. A surplus address in it may be one that the user has removed, but it may also be
  // a node IP that the host has lost only temporarily.
  const listPath = `${dataDir}/pki/apiserver.names`;
  const recordedNames = (await disk.exists(listPath)) ? new TextDecoder().decode(await disk.readFile(listPath)) : "";
  const haveExtraNamesChanged = recordedNames !== extra.join("\n");
  const pair = await loadCertificate(pki, ca, "apiserver", request, { ...options, mustReissue: haveExtraNamesChanged });
  if (haveExtraNamesChanged)
    await disk.writeFileAtomic(listPath, new TextEncoder().encode(extra.join("\n")), { mode: 0o600 });
  return pair;
}

/**
 * Loads DATA-DIR/pki/FILE.crt and FILE.key. Re-issues the certificate if a name is missing, it expires soon, it is not
 * valid yet, or another CA signed it.
 */
export async function loadCertificate(
  pki: Pki,
  ca: KeyPair,
  file: string,
  request: Omit<CertificateTemplate, "validDays">,
  options: CredentialOptions & { readonly nowMs: number; readonly mustReissue?: boolean },
): Promise<KeyPair> {
  const { dnsNames = [], ipAddresses = [] } = request;
  const renew = async (validDays = serverValidityDays) => {
    const renewed = await pki.issue(ca, { ...request, validDays });
    await writePair(options, file, renewed);
    return renewed;
  };
  const stored = await readPair(pki, options, file);
  // Renew if the pair is absent or mismatched. A mismatch occurs if the last renewal was interrupted after writing the
  // key.
  if (typeof stored !== "object" || options.mustReissue) return renew();
  const [info, issuer, isIssuedByCa] = await Promise.all([
    pki.inspect(stored.certificatePem),
    pki.inspect(ca.certificatePem),
    pki.isIssuedBy(stored.certificatePem, ca.certificatePem),
  ]);
  const hasAllNames =
    dnsNames.every((name) => info.dnsNames.includes(name)) &&
    ipAddresses.every((address) => info.ipAddresses.map(canonicalIp).includes(canonicalIp(address)));
  // If the clock is behind, keep the certificate, which is valid for the clients.
  const isClockUnset = isClockBehind(pki, issuer.notBefore, options.nowMs);
  const hasUsableDates =
    isClockUnset || (info.notAfter - options.nowMs > renewBeforeMs && info.notBefore <= options.nowMs);
  if (hasAllNames && hasUsableDates && isIssuedByCa) return stored;
  return renew(
    info.notBefore > options.nowMs ? successorDays(serverValidityDays, info.notAfter, options.nowMs) : undefined,
  );
}

function serverDnsNames({ nodeName, clusterDomain }: ServerNames): string[] {
  const service = ["kubernetes", "kubernetes.default", "kubernetes.default.svc"];
  return [...new Set(["localhost", nodeName, ...service, `kubernetes.default.svc.${clusterDomain}`])];
}

/** Returns the configured admin token, or else the token that was generated at the first start. */
export async function loadAdminToken(options: CredentialOptions, configured?: string): Promise<string> {
  const { disk, random, dataDir } = options;
  if (configured !== undefined) return configured;
  const path = tokenPath(dataDir);
  if (await disk.exists(path)) {
    const token = new TextDecoder().decode(await disk.readFile(path)).trim();
    // Replace the stored token if it is a join token. Versions before 0.2.1 could mistakenly hand out a join token as
    // the admin token, to a joining server or in a backup.
    if (token !== "" && !isJoinToken(token)) return token;
  }
  const token = Array.from(random.bytes(32), (byte) => byte.toString(16).padStart(2, "0")).join("");
  await writeToken({ disk, random, dataDir }, token);
  return token;
}

async function writeToken({ disk, dataDir }: CredentialOptions, token: string): Promise<void> {
  await disk.makeDirectory(`${dataDir}/pki`);
  await disk.writeFileAtomic(tokenPath(dataDir), new TextEncoder().encode(`${token}\n`), { mode: 0o600 });
}

function tokenPath(dataDir: string): string {
  return `${dataDir}/pki/admin.token`;
}

export interface KubeconfigOptions {
  /** https://ADDRESS:PORT */
  readonly server: string;
  /** Absent only for a server without TLS. */
  readonly caPem?: string;
  readonly token: string;
  readonly name?: string;
}

/** A self-contained kubeconfig with the CA certificate and a token. Store it with mode 0600. */
export function kubeconfigYaml({ server, caPem, token, name = "wherry" }: KubeconfigOptions): string {
  const ca = caPem === undefined ? "" : `    certificate-authority-data: ${btoa(caPem)}\n`;
  return `apiVersion: v1
kind: Config
clusters:
- name: ${name}
  cluster:
${ca}    server: ${JSON.stringify(server)}
users:
- name: ${name}
  user:
    token: ${JSON.stringify(token)}
contexts:
- name: ${name}
  context:
    cluster: ${name}
    user: ${name}
current-context: ${name}
preferences: {}
`;
}

/** Whether a kubeconfig still has this server, CA and token. Other edits, such as contexts, are ignored. */
export function kubeconfigMatches(text: string, { server, caPem, token }: KubeconfigOptions): boolean {
  const words = new Set(text.split(/[\s"']+/));
  return [server, token, ...(caPem === undefined ? [] : [btoa(caPem)])].every((value) => words.has(value));
}

function pathsOf(dataDir: string, name: string) {
  return { certificate: `${dataDir}/pki/${name}.crt`, key: `${dataDir}/pki/${name}.key` };
}

/**
 * Reads a certificate and its key. Returns "absent" if either file is missing, and "mismatch" if they are invalid or do
 * not belong together.
 */
async function readPair(
  pki: Pki,
  { disk, dataDir }: CredentialOptions,
  name: string,
): Promise<KeyPair | "absent" | "mismatch"> {
  const { certificate, key } = pathsOf(dataDir, name);
  if (!(await disk.exists(certificate)) || !(await disk.exists(key))) return "absent";
  const decoder = new TextDecoder();
  const pair = {
    certificatePem: decoder.decode(await disk.readFile(certificate)),
    privateKeyPem: decoder.decode(await disk.readFile(key)),
  };
  return (await pki.keyMatchesCertificate(pair)) ? pair : "mismatch";
}

/**
 * Writes a key and its certificate. The key is written first, so that a certificate always has a key file. After a
 * crash, the key may be newer than the certificate.
 */
async function writePair({ disk, dataDir }: CredentialOptions, name: string, pair: KeyPair): Promise<void> {
  const { certificate, key } = pathsOf(dataDir, name);
  const encoder = new TextEncoder();
  await disk.makeDirectory(certificate.slice(0, certificate.lastIndexOf("/")));
  await disk.writeFileAtomic(key, encoder.encode(pair.privateKeyPem), { mode: 0o600 });
  await disk.writeFileAtomic(certificate, encoder.encode(pair.certificatePem), { mode: 0o600 });
}

/** Normalizes an IPv6 address, which has many text forms. */
function canonicalIp(address: string): string {
  return address.includes(":") ? new URL(`http://[${address}]/`).hostname : address;
}
