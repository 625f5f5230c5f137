/** When the leader needs the witness, and how far it may set the witness's mark (DESIGN.md, "The witness"). */
import type { RaftLog } from "./log.ts";
import { majority, quorumValue, votersOf } from "./quorum.ts";
import type { ConfState, Entry, MemberId } from "./types.ts";

/**
 * The witness takes part in commits (§3.5) only while the in-sync data voters are not a quorum. Otherwise its mark
 * could be ahead of the follower's log when the leader fails, and that single failure would stop the cluster.
 */
export function needsWitness(conf: ConfState, keepsUp: (id: MemberId) => boolean): boolean {
  const lacks = (voters: readonly MemberId[]): boolean => {
    if (!voters.some((id) => conf.witnesses.includes(id))) return false;
    const able = voters.filter((id) => !conf.witnesses.includes(id) && keepsUp(id));
    return able.length < majority(voters);
  };
  return conf.witnesses.length > 0 && (lacks(conf.voters) || lacks(conf.votersOutgoing));
}

export interface Marking {
  readonly conf: ConfState;
  readonly log: RaftLog;
  /** The index of the newest membership change. */
  readonly pendingConfIndex: number;
  /** A member's acknowledged index. */
  readonly match: (id: MemberId) => number;
  readonly confAfter: (changes: readonly Entry[]) => ConfState;
}

/**
 * The highest index that may be marked: it must be durable on all other members that a commit needs (§3.5). A
 * membership change must also be on a data member that remains. Otherwise the witness could be the only member that the
 * old and new majorities share (§4.1), and the departing member could take the only copy of the data with it.
 */
export function markable({ conf: current, log, pendingConfIndex, match, confAfter }: Marking): number {
  let index = quorumValue(current, (id) => (current.witnesses.includes(id) ? Number.POSITIVE_INFINITY : match(id)));
  if (pendingConfIndex <= log.applied) return index;
  const changes: Entry[] = [];
  for (let at = log.applied + 1; at <= index; at++) {
    const entry = log.entry(at);
    if (entry?.type !== "confChange") continue;
    changes.push(entry);
    const conf = confAfter(changes);
    const held = Math.max(...votersOf(conf).map((id) => (conf.witnesses.includes(id) ? 0 : match(id))));
    index = held < at ? at - 1 : Math.min(index, held);
  }
  return index;
}
