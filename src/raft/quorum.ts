import type { ConfState, MemberId } from "./types.ts";

/**
 * Whether this is a joint configuration, which needs a majority of both the old and the new voters (§4.3). Section
 * numbers refer to Ongaro's Raft thesis.
 */
export function isJoint(conf: ConfState): boolean {
  return conf.votersOutgoing.length > 0;
}

export function votersOf(conf: ConfState): readonly MemberId[] {
  return isJoint(conf) ? [...new Set([...conf.voters, ...conf.votersOutgoing])] : conf.voters;
}

export function membersOf(conf: ConfState): MemberId[] {
  return [...new Set([...votersOf(conf), ...conf.learners])];
}

export function isVoter(conf: ConfState, id: MemberId): boolean {
  return conf.voters.includes(id) || conf.votersOutgoing.includes(id);
}

export function majoritySize(voters: readonly MemberId[]): number {
  return Math.floor(voters.length / 2) + 1;
}

/**
 * Returns the highest value, such as a log index, that a majority of the voters has reached (§3.5). This runs on every
 * write, so it avoids sorting if there are at most three voters.
 */
function majorityValue(voters: readonly MemberId[], getValue: (id: MemberId) => number): number {
  const [a, b, c] = voters;
  if (a === undefined) return 0;
  if (b === undefined) return getValue(a);
  if (c === undefined) return Math.min(getValue(a), getValue(b));
  if (voters.length > 3) return voters.map(getValue).sort((x, y) => y - x)[Math.floor(voters.length / 2)] ?? 0;
  const x = getValue(a);
  const y = getValue(b);
  const z = getValue(c);
  return Math.max(Math.min(x, y), Math.min(Math.max(x, y), z));
}

/** The highest value that a quorum has reached (§3.5, §3.6.2). A joint configuration needs both majorities (§4.3). */
export function quorumValue(conf: ConfState, getValue: (id: MemberId) => number): number {
  const incoming = majorityValue(conf.voters, getValue);
  return isJoint(conf) ? Math.min(incoming, majorityValue(conf.votersOutgoing, getValue)) : incoming;
}

/** Tallies the votes so far (§3.4, §4.3). `voteOf` returns undefined for a member that has not responded. */
export function voteResult(conf: ConfState, voteOf: (id: MemberId) => boolean | undefined): "won" | "lost" | "pending" {
  let result: "won" | "pending" = "won";
  for (const voters of isJoint(conf) ? [conf.voters, conf.votersOutgoing] : [conf.voters]) {
    const requiredVotes = majoritySize(voters);
    const grantedVotes = voters.filter((id) => voteOf(id) === true).length;
    const undecided = voters.filter((id) => voteOf(id) === undefined).length;
    if (grantedVotes >= requiredVotes) continue;
    if (grantedVotes + undecided < requiredVotes) return "lost";
    result = "pending";
  }
  return result;
}
