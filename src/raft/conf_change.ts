import { isJoint } from "./quorum.ts";
import type { ConfState, MemberId } from "./types.ts";

/** A change to one member. */
export interface ConfStep {
  readonly type: "addVoter" | "addLearner" | "addWitness" | "remove";
  readonly id: MemberId;
}

/**
 * A membership change, which takes effect when its entry is applied:
 * - simple: changes one member directly. Majorities of consecutive configurations overlap (§4.1).
 * - joint: changes several members through a joint configuration, which needs both the old and the new majority (§4.3).
 * - leave: ends the joint configuration. With `autoLeave`, the leader proposes this itself as an empty confChange
 *   entry.
 */
export type ConfChange =
  | { readonly type: "simple"; readonly step: ConfStep }
  | { readonly type: "joint"; readonly steps: readonly ConfStep[]; readonly autoLeave: boolean }
  | { readonly type: "leave" };

/** An invalid or unsafe membership change. The configuration is unchanged. */
export class ConfChangeError extends Error {}

interface MutableConf {
  voters: Set<MemberId>;
  learners: Set<MemberId>;
  witnesses: Set<MemberId>;
}

/** Adds or removes one server (§4.1). */
function applyStep(draft: MutableConf, { type, id }: ConfStep): void {
  const isWitness = draft.witnesses.has(id);
  if (isWitness && (type === "addVoter" || type === "addLearner"))
    throw new ConfChangeError(
      `Cannot make member ${id} a data member: it is a witness. Remove it, then add a member with a different ID`,
    );
  // A data member cannot become a witness (a voter without data). A witness starts with empty state, so it would forget
  // which entries the member had acknowledged.
  if (type === "addWitness" && !isWitness && (draft.voters.has(id) || draft.learners.has(id)))
    throw new ConfChangeError(`Cannot make member ${id} a witness: it holds data. Add a witness with a different ID`);
  if (type === "remove" && !draft.voters.has(id) && !draft.learners.has(id))
    throw new ConfChangeError(`Cannot remove member ${id}: it is not a member`);
  if (type !== "addLearner") draft.learners.delete(id);
  else draft.learners.add(id);
  if (type === "addVoter" || type === "addWitness") draft.voters.add(id);
  else draft.voters.delete(id);
  if (type === "addWitness") draft.witnesses.add(id);
  else draft.witnesses.delete(id);
}

/**
 * Throws unless every possible quorum includes a voter that stores data. Otherwise a committed entry might not survive
 * a crash (§3.7).
 */
function checkQuorumHasData({ voters, witnesses }: MutableConf): void {
  if (voters.size === witnesses.size)
    throw new ConfChangeError("Cannot change membership: at least one voting member with data must remain");
  if (witnesses.size > 1)
    throw new ConfChangeError(
      `Cannot have ${witnesses.size} witnesses: at most one is allowed, so that every quorum includes a member with data`,
    );
}

/**
 * Returns the membership after `change` (§4.1, §4.3), or throws ConfChangeError. It is a pure function, so members that
 * apply the same entries have the same membership.
 */
export function changeConf(conf: ConfState, change: ConfChange): ConfState {
  if (change.type === "leave") return leaveJoint(conf);
  if (isJoint(conf))
    throw new ConfChangeError(
      "Cannot change membership: a joint configuration change is in progress and must finish first",
    );
  const draft: MutableConf = {
    voters: new Set(conf.voters),
    learners: new Set(conf.learners),
    witnesses: new Set(conf.witnesses),
  };
  for (const step of change.type === "simple" ? [change.step] : change.steps) applyStep(draft, step);
  checkQuorumHasData(draft);
  if (change.type === "simple")
    return {
      voters: [...draft.voters],
      votersOutgoing: [],
      learners: [...draft.learners],
      learnersNext: [],
      witnesses: [...draft.witnesses],
      autoLeave: false,
    };
  const outgoing = new Set(conf.voters);
  return {
    voters: [...draft.voters],
    votersOutgoing: [...outgoing],
    // A member that still votes in the outgoing configuration cannot be a learner yet.
    learners: [...draft.learners].filter((id) => !outgoing.has(id)),
    learnersNext: [...draft.learners].filter((id) => outgoing.has(id)),
    witnesses: [...new Set([...conf.witnesses, ...draft.witnesses])],
    autoLeave: change.autoLeave,
  };
}

/** Moves from the joint configuration to the new one (§4.3). */
export function leaveJoint(conf: ConfState): ConfState {
  if (!isJoint(conf)) throw new ConfChangeError("Cannot leave the joint configuration: no joint change is in progress");
  return {
    voters: conf.voters,
    votersOutgoing: [],
    learners: [...conf.learners, ...conf.learnersNext],
    learnersNext: [],
    witnesses: conf.witnesses.filter((id) => conf.voters.includes(id)),
    autoLeave: false,
  };
}
