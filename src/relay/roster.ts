/** Decides which servers may dial, and which list is the newest. Does no I/O. */

/**
 * The servers that may dial. A claim that the relay has not seen replaces the current one, which it then refuses
 * permanently. Within a claim, the relay keeps the roster with the highest revision.
 */
export interface Roster {
  readonly claim: string;
  readonly revision: number;
  readonly servers: readonly string[];
}

/** What an admin has published. The relay passes nothing else, whatever a server with an older list offers. */
export interface PublishedList {
  readonly revision: number;
  readonly domains: readonly string[];
  readonly ports: readonly number[];
}

/** One version of the cluster's record. */
export interface RecordVersion {
  readonly roster: Roster;
  readonly list: PublishedList;
}

/**
 * Compares two versions of one claim. The roster counts first, because `--recover majority` makes a new roster, and may
 * have missed the last list.
 */
export const isNewer = (one: RecordVersion, other: RecordVersion): boolean =>
  (one.roster.revision - other.roster.revision || one.list.revision - other.list.revision) > 0;

/** What the relay remembers about the cluster with one key. */
export interface Membership extends RecordVersion {
  readonly clusterKey: string;
  readonly replacedClaims: readonly string[];
}

/** Returns the membership after a server has presented `version`. It is the same object if nothing changes. */
export function withVersion(known: Membership | undefined, clusterKey: string, version: RecordVersion): Membership {
  const { roster, list } = version;
  if (known?.clusterKey !== clusterKey) return { clusterKey, roster, list, replacedClaims: [] };
  if (known.replacedClaims.includes(roster.claim)) return known;
  if (roster.claim !== known.roster.claim)
    return { clusterKey, roster, list, replacedClaims: [...known.replacedClaims, known.roster.claim] };
  return isNewer(version, known) ? { ...known, roster, list } : known;
}

/** A server that has proved that it has the private key for `clusterKey`. */
export interface ServerIdentity {
  readonly clusterKey: string;
  readonly claim: string;
  readonly server: string;
}

export function refusalOf(known: Membership, identity: ServerIdentity): "key" | "claim" | "roster" | undefined {
  if (identity.clusterKey !== known.clusterKey) return "key";
  if (identity.claim !== known.roster.claim) return "claim";
  return known.roster.servers.includes(identity.server) ? undefined : "roster";
}

export const isStringList = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((item) => typeof item === "string");

export const isPort = (value: unknown): value is number =>
  typeof value === "number" && Number.isInteger(value) && value >= 1 && value <= 65_535;

export const isPortList = (value: unknown): value is number[] => Array.isArray(value) && value.every(isPort);

/** The fields of a JSON object. Any other value has none. */
export const fieldsOf = (value: unknown): Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null ? { ...value } : {};

export function parseRoster(value: unknown): Roster | undefined {
  const { claim, revision, servers } = fieldsOf(value);
  const isValid = typeof claim === "string" && typeof revision === "number" && isStringList(servers);
  return isValid ? { claim, revision, servers } : undefined;
}

export function parseList(value: unknown): PublishedList | undefined {
  const { revision, domains, ports } = fieldsOf(value);
  const isValid = typeof revision === "number" && isStringList(domains) && isPortList(ports);
  return isValid ? { revision, domains, ports } : undefined;
}

export function parseMembership(value: unknown): Membership | undefined {
  const { clusterKey, replacedClaims, ...rest } = fieldsOf(value);
  const roster = parseRoster(rest.roster);
  const list = parseList(rest.list);
  const isValid =
    typeof clusterKey === "string" && roster !== undefined && list !== undefined && isStringList(replacedClaims);
  return isValid ? { clusterKey, roster, list, replacedClaims } : undefined;
}
