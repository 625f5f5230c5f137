/**
 * Decides when the leader needs the witness (a voter that stores no data), and which entry the witness may be asked to
 * acknowledge. The witness's last acknowledged entry is called its mark. The witness votes only for candidates that
 * have that entry (see "The witness" in DESIGN.md).
 */
import type { RaftLog } from "./log.ts";
import { majoritySize, quorumValue, votersOf } from "./quorum.ts";
import type { ConfState, Entry, MemberId } from "./types.ts";

/**
 * Whether commits need the witness's acknowledgement (§3.5). They need it only while the in-sync voters that store data
 * cannot form a quorum by themselves.
 *
 * Using the witness at other times would make the cluster less available. Consider a leader, a follower and a witness.
 * The witness's mark could get ahead of the follower's log. If the leader then failed, the witness would not vote for
 * the follower, so a single failure would stop the cluster.
 */
export function needsWitness(conf: ConfState, isInSync: (id: MemberId) => boolean): boolean {
  const lacksQuorum = (voters: readonly MemberId[]): boolean => {
    if (!voters.some((id) => conf.witnesses.includes(id))) return false;
    const inSyncVoters = voters.filter((id) => !conf.witnesses.includes(id) && isInSync(id));
    return inSyncVoters.length < majoritySize(voters);
  };
  return conf.witnesses.length > 0 && (lacksQuorum(conf.voters) || lacksQuorum(conf.votersOutgoing));
}

export interface MarkInputs {
  readonly conf: ConfState;
  readonly log: RaftLog;
  /** The index of the newest membership change. */
  readonly pendingConfIndex: number;
  /** A member's acknowledged index. */
  readonly matchIndexOf: (id: MemberId) => number;
  readonly confAfter: (changes: readonly Entry[]) => ConfState;
}

/**
 * Returns the highest index that the leader may ask the witness to acknowledge. An entry qualifies only if the members
 * that have stored it durably form a quorum together with the witness (§3.5).
 *
 * A membership change must also be durable on a data-storing voter of the new configuration. Otherwise the old and the
 * new majority might overlap only in the witness (§4.1), and a removed member might have the only copy of the data.
 */
export function highestMarkableIndex({
  conf: current,
  log,
  pendingConfIndex,
  matchIndexOf,
  confAfter,
}: MarkInputs): number {
  let index = quorumValue(current, (id) =>
    current.witnesses.includes(id) ? Number.POSITIVE_INFINITY : matchIndexOf(id),
  );
  if (pendingConfIndex <= log.applied) return index;
  const changes: Entry[] = [];
  for (let at = log.applied + 1; at <= index; at++) {
    const entry = log.entry(at);
    if (entry?.type !== "confChange") continue;
    changes.push(entry);
    const conf = confAfter(changes);
    const highestNonWitnessMatch = Math.max(
      ...votersOf(conf).map((id) => (conf.witnesses.includes(id) ? 0 : matchIndexOf(id))),
    );
    index = highestNonWitnessMatch < at ? at - 1 : Math.min(index, highestNonWitnessMatch);
  }
  return index;
}
