import { z } from "zod";
import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { ageOf } from "../../lib/duration.ts";

const Members = z.object({
  members: z.array(
    z.object({
      id: z.string(),
      name: z.string(),
      role: z.string(),
      peerAddresses: z.array(z.string()),
      isLeader: z.boolean(),
      connected: z.boolean(),
      roundTripMs: z.number().optional(),
      missingSince: z.string().optional(),
      // True if the member has been unreachable ever since the responding server started.
      missingSinceStart: z.boolean().optional(),
      // If the member's disk is full, the directory that has run out of space.
      fullDisk: z.string().optional(),
      // A second host that tried to connect with this member's key, and was rejected.
      clone: z.object({ address: z.string(), refusedAt: z.string() }).optional(),
      refusedVersion: z.string().optional(),
    }),
  ),
  // How many more voting members may fail before writes are blocked.
  tolerates: z.number(),
  hasQuorum: z.boolean(),
});
export type Members = z.infer<typeof Members>;

/** Reads the cluster's Raft members, as seen by the server that handles the request. */
export async function readMembers(api: ApiConnection): Promise<Members> {
  return Members.parse(await api.json({ method: "GET", path: "/wherry/v1/members" }));
}

/** Describes how many more server failures the cluster tolerates. Only servers that can write are counted. */
export function faultToleranceText({ members, tolerates: toleratedFailureCount, hasQuorum }: Members): string {
  const voting = members.filter(({ role }) => role !== "learner");
  const connectedCount = voting.filter((member) => member.connected).length;
  const connectedText = `${connectedCount} of ${voting.length} voting ${voting.length === 1 ? "member" : "members"} connected`;
  if (!hasQuorum) return `${connectedText}: no quorum; the API rejects writes until a majority is back`;
  const writableCount = voting.filter((member) => member.connected && member.fullDisk === undefined).length;
  const countText = writableCount === connectedCount ? connectedText : `${connectedText}, ${writableCount} can write`;
  if (writableCount <= voting.length / 2)
    return `${countText}: too few to accept writes; failed pods cannot be replaced`;
  if (voting.length === 1) return "single server: no failover";
  return toleratedFailureCount === 0
    ? `${countText}: the next failure blocks writes, and freezes any pods whose volumes have automatic failover`
    : `${countText}: tolerates the loss of ${toleratedFailureCount} more`;
}

/**
 * Lists the unreachable members and their downtime, or returns "" if there are none. This includes witnesses, which are
 * members that vote but run no pods, and so have no Node object.
 */
export function unreachableMembersText({ members }: Members, nowMs: number): string {
  const unreachable = members.filter(({ connected }) => !connected);
  return unreachable
    .map(({ name, role, missingSince, missingSinceStart }) => {
      const label = role === "witness" ? `${name} (the witness)` : name;
      if (missingSince === undefined) return label;
      const age = ageOf(missingSince, nowMs);
      return missingSinceStart ? `${label} since this server started ${age} ago` : `${label} for ${age}`;
    })
    .join(", ");
}

/** The members whose disk is full, each with its directory; "" if there are none. */
export function fullDisksText({ members }: Members): string {
  const full = members.flatMap(({ name, fullDisk: fullDirectory }) =>
    fullDirectory === undefined ? [] : [`${name} (${fullDirectory})`],
  );
  return full.length === 0 ? "" : `${full.join(", ")}: free up disk space; writes then resume automatically`;
}
