import { z } from "zod";
import { ageOf } from "../kinds/human_duration.ts";
import type { ApiConnection } from "./api_connection.ts";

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
      missingSinceStart: z.boolean().optional(),
      fullDisk: z.string().optional(),
    }),
  ),
  tolerates: z.number(),
  hasQuorum: z.boolean(),
});
export type Members = z.infer<typeof Members>;

/** The servers of the cluster, as the one that is asked sees them. */
export async function readMembers(api: ApiConnection): Promise<Members> {
  return Members.parse(await api.json({ method: "GET", path: "/wherry/v1/members" }));
}

/** How many more servers may fail, in words. Only servers that can write count. */
export function toleranceOf({ members, tolerates, hasQuorum }: Members): string {
  const voting = members.filter(({ role }) => role !== "learner");
  const connected = voting.filter((member) => member.connected).length;
  const servers = `${connected} of ${voting.length} ${voting.length === 1 ? "server" : "servers"} with a vote`;
  if (!hasQuorum) return `${servers}: no quorum, nothing can be changed until another one is back`;
  const writable = voting.filter((member) => member.connected && member.fullDisk === undefined).length;
  const counted = writable === connected ? servers : `${servers}, ${writable} can write`;
  if (writable <= voting.length / 2) return `${counted}: too few for changes; running pods are not affected`;
  return tolerates === 0
    ? `${counted}: the loss of one stops changes; what runs goes on`
    : `${counted}: tolerates the loss of ${tolerates} more`;
}

/** Who is not there, by name, and since when; "" when all are. A witness has no Node that would show it. */
export function lostOf({ members }: Members, nowMs: number): string {
  const lost = members.filter(({ connected }) => !connected);
  return lost
    .map(({ name, role, missingSince, missingSinceStart }) => {
      const called = role === "witness" ? `${name} (the witness)` : name;
      if (missingSince === undefined) return called;
      const age = ageOf(missingSince, nowMs);
      return missingSinceStart ? `${called} since this server started ${age} ago` : `${called} for ${age}`;
    })
    .join(", ");
}

/** Whose disk is full, and where; "" when all have room. */
export function fullDisksOf({ members }: Members): string {
  const full = members.flatMap(({ name, fullDisk }) => (fullDisk === undefined ? [] : [`${name} (${fullDisk})`]));
  return full.length === 0 ? "" : `${full.join(", ")}: make room there; writes go on by themselves then`;
}
