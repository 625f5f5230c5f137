/** The messages of the control link. They are validated by hand, because zod would add 8 MB to both processes. */
import { Buffer } from "node:buffer";
import { createPublicKey, sign, verify } from "node:crypto";
import { fieldsOf, isPort, isPortList, isStringList, parseList, parseRoster, type RecordVersion } from "../roster.ts";

/** The TLS server name of a control link. The name is reserved (RFC 6761). */
export const controlServerName = "control.wherry-relay.invalid";

/** What a server serves. */
export interface Offer extends RecordVersion {
  readonly domains: readonly string[];
  readonly ports: readonly number[];
  /** A proxy that retires, or is on standby, gets visitors only while no current proxy answers. */
  readonly isRetiring: boolean;
  /** A proxy without contact to its `wherry up` may have old passwords, so it ranks below one on standby. */
  readonly isStale: boolean;
}

export type ServerMessage =
  | { readonly type: "hello"; readonly protocol: number; readonly server: string; readonly signature: string }
  | ({ readonly type: "offer" } & Offer);

const refusals = ["protocol", "unenrolled", "key", "claim", "roster", "storage"] as const;
export type Refusal = (typeof refusals)[number];

/** `code` is the name of an errno. The relay sends no free text, because the servers show its reports to the owner. */
export interface ClosedPort {
  readonly port: number;
  readonly code: string;
}

export type RelayMessage =
  | { readonly type: "challenge"; readonly protocols: readonly number[]; readonly nonce: string }
  /** The session's ID and the key of its MACs, both in hexadecimal. */
  | { readonly type: "welcome"; readonly session: string; readonly key: string }
  | { readonly type: "refused"; readonly reason: Refusal }
  | { readonly type: "ports"; readonly closed: readonly ClosedPort[] }
  /** The revision of the session's list that the relay has seen, and its domains that a newer list lacks. */
  | { readonly type: "list"; readonly revision: number; readonly withdrawn: readonly string[] };

const isHex = (value: unknown, bytes: number): value is string =>
  typeof value === "string" && value.length === 2 * bytes && /^[0-9a-f]*$/.test(value);

export function parseServerMessage(value: unknown): ServerMessage | undefined {
  const { type, protocol, server, signature, domains, ports, isRetiring, isStale, ...rest } = fieldsOf(value);
  if (type === "hello" && typeof protocol === "number" && typeof server === "string" && isHex(signature, 64))
    return { type, protocol, server, signature };
  const roster = parseRoster(rest.roster);
  const list = parseList(rest.list);
  if (type === "offer" && roster && list && isStringList(domains) && isPortList(ports))
    return { type, roster, list, domains, ports, isRetiring: isRetiring === true, isStale: isStale === true };
  return undefined;
}

export function parseRelayMessage(value: unknown): RelayMessage | undefined {
  const { type, protocols, nonce, session, key, closed, revision, withdrawn, ...rest } = fieldsOf(value);
  if (type === "challenge" && Array.isArray(protocols) && protocols.every(Number.isInteger) && isHex(nonce, 32))
    return { type, protocols, nonce };
  if (type === "welcome" && isHex(session, 16) && isHex(key, 32)) return { type, session, key };
  const reason = refusals.find((known) => known === rest.reason);
  if (type === "refused" && reason !== undefined) return { type, reason };
  if (type === "ports" && Array.isArray(closed) && closed.every(isClosedPort)) return { type, closed };
  if (type === "list" && typeof revision === "number" && isStringList(withdrawn)) return { type, revision, withdrawn };
  return undefined;
}

function isClosedPort(value: unknown): value is ClosedPort {
  const { port, code } = fieldsOf(value);
  return isPort(port) && typeof code === "string" && /^[A-Z]{1,20}$/.test(code);
}

/** What a server signs. It names the relay's key, so that one relay cannot use the signature at another. */
export interface Proof {
  readonly relayKey: string;
  readonly nonce: string;
  readonly server: string;
}

const signedBytes = ({ relayKey, nonce, server }: Proof) =>
  Buffer.from(JSON.stringify(["wherry relay hello", relayKey, nonce, server]));

export const signProof = (proof: Proof, privateKeyPem: string): string =>
  sign(null, signedBytes(proof), privateKeyPem).toString("hex");

export function isValidProof(proof: Proof, signature: string, clusterKey: string): boolean {
  const key = createPublicKey({ key: Buffer.from(clusterKey, "base64"), type: "spki", format: "der" });
  return verify(null, signedBytes(proof), key, Buffer.from(signature, "hex"));
}
