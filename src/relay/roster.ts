/** Decides which servers may dial. Does no I/O. */

/**
 * The servers that may dial. A claim that the relay has not seen replaces the current one, which it then refuses
 * permanently. Within a claim, the relay keeps the roster with the highest revision.
 */
export interface Roster {
  readonly claim: string;
  readonly revision: number;
  readonly servers: readonly string[];
}

/** What the relay remembers about the cluster with one key. */
export interface Membership {
  readonly clusterKey: string;
  readonly roster: Roster;
  readonly replacedClaims: readonly string[];
}

/** Returns the membership after a server has presented `roster`. It is the same object if nothing changes. */
export function withRoster(known: Membership | undefined, clusterKey: string, roster: Roster): Membership {
  if (known?.clusterKey !== clusterKey) return { clusterKey, roster, replacedClaims: [] };
  if (known.replacedClaims.includes(roster.claim)) return known;
  if (roster.claim !== known.roster.claim)
    return { clusterKey, roster, replacedClaims: [...known.replacedClaims, known.roster.claim] };
  return roster.revision > known.roster.revision ? { ...known, roster } : known;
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

/** The fields of a JSON object. Any other value has none. */
export const fieldsOf = (value: unknown): Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null ? { ...value } : {};

export function parseRoster(value: unknown): Roster | undefined {
  const { claim, revision, servers } = fieldsOf(value);
  const isValid = typeof claim === "string" && typeof revision === "number" && isStringList(servers);
  return isValid ? { claim, revision, servers } : undefined;
}

export function parseMembership(value: unknown): Membership | undefined {
  const { clusterKey, replacedClaims, ...rest } = fieldsOf(value);
  const roster = parseRoster(rest.roster);
  const isValid = typeof clusterKey === "string" && roster !== undefined && isStringList(replacedClaims);
  return isValid ? { clusterKey, roster, replacedClaims } : undefined;
}
