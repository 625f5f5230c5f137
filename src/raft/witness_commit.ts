/** When the leader needs the witness, and how far it may set the witness's mark (DESIGN.md, "The witness"). */
import type { RaftLog } from "./log.ts";
import { majority, quorumValue, votersOf } from "./quorum.ts";
import type { ConfState, Entry, MemberId } from "./types.ts";

/**
 * The witness takes part in commits (§3.5) only while the voters with data that keep up are no quorum without it. Otherwise its mark
 * could be above what the other one has at the moment when the leader is lost, and two failures would stop what should survive one.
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
  /** The newest change of members. */
  readonly pendingConfIndex: number;
  /** What a member has acknowledged. */
  readonly match: (id: MemberId) => number;
  readonly confAfter: (changes: readonly Entry[]) => ConfState;
}

/**
 * What is durable on all that a commit takes besides the witness (§3.5), and, where members change, on one with data who stays: of
 * majorities before and after, the member that they share (§4.1) may be the witness, and who leaves could take the only data along.
 */
export function markable({ conf: present, log, pendingConfIndex, match, confAfter }: Marking): number {
  let index = quorumValue(present, (id) => (present.witnesses.includes(id) ? Number.POSITIVE_INFINITY : match(id)));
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
