import type { Clock } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Member, StateHash } from "../cluster.ts";
import { idText } from "../membership/members_file.ts";
import { type Alarm, type AlarmChange, anyMember } from "../mvcc/alarms.ts";

/** Which state is hashed: every version up to `revision` that a compaction to `compactRevision` leaves. */
export interface StatePoint {
  readonly revision: number;
  readonly compactRevision: number;
}

/**
 * Who is wrong, by the hashes of those that answered, of `members` that hold data. More than half of all that agree are right: the others
 * are named. Without such a majority nobody can tell: `anyMember`.
 */
export function inconsistentMembers(hashes: ReadonlyMap<bigint, number>, members: number): bigint[] {
  const groups = new Map<number, bigint[]>();
  for (const [id, hash] of hashes) groups.set(hash, [...(groups.get(hash) ?? []), id]);
  if (groups.size < 2) return [];
  const right = [...groups.values()].find((group) => group.length * 2 > members);
  return right === undefined ? [anyMember] : [...hashes.keys()].filter((id) => !right.includes(id));
}

/** What the leader puts forward after a comparison. An alarm goes when the member has answered, and all is well with it again. */
export function corruptAlarmChanges(
  standing: readonly Alarm[],
  hashes: ReadonlyMap<bigint, number>,
  members: number,
): AlarmChange[] {
  const wrong = inconsistentMembers(hashes, members);
  const raised = standing.filter(({ alarm }) => alarm === "CORRUPT").map(({ member }) => member);
  const isWell = (member: bigint) =>
    !wrong.includes(anyMember) && (member === anyMember ? hashes.size === members : hashes.has(member));
  const change = (member: bigint, isRaised: boolean): AlarmChange => ({
    type: "alarm",
    raised: isRaised,
    alarm: "CORRUPT",
    member,
  });
  return [
    ...wrong.filter((member) => !raised.includes(member)).map((member) => change(member, true)),
    ...raised.filter((member) => !wrong.includes(member) && isWell(member)).map((member) => change(member, false)),
  ];
}

export interface CorruptionCheckOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** At least this long from one comparison to the next. */
  readonly everyMs: number;
  /** This member's. */
  hash(point: StatePoint): Promise<StateHash>;
  /** Another member's. */
  ask(member: bigint, point: StatePoint): Promise<StateHash>;
  propose(change: AlarmChange): Promise<void>;
}

/** What the leader sees of the cluster as it asks whether a comparison is due. */
export interface CorruptionCheckView {
  readonly memberId: bigint;
  readonly members: readonly Member[];
  readonly point: StatePoint;
  readonly alarms: readonly Alarm[];
}

/** A comparison takes no more than this share of the time. */
const mostOfTheTime = 1 / 100;

/**
 * The leader compares the members' states now and then: what is equal by construction must be equal in memory too. Only in the wake of
 * changes, or while they are known to differ: a store that nobody writes to says nothing.
 */
export class CorruptionCheck {
  readonly #options: CorruptionCheckOptions;
  #nextMs: number | undefined;
  #comparedRevision = 0;
  #inProgress = false;

  constructor(options: CorruptionCheckOptions) {
    this.#options = options;
  }

  /** This member does not lead, or does not yet. */
  rest(): void {
    this.#nextMs = undefined;
  }

  /** To be asked by the leader, as often as one likes: compares when it is time to. */
  maintain(view: () => CorruptionCheckView): void {
    const { clock, everyMs, log } = this.#options;
    const now = clock.monotonicMs();
    this.#nextMs ??= now + everyMs;
    if (this.#inProgress || now < this.#nextMs) return;
    const { members, point, alarms } = view();
    if (members.length < 2) return;
    if (point.revision === this.#comparedRevision && alarms.every(({ alarm }) => alarm !== "CORRUPT")) return;
    this.#inProgress = true;
    this.#compare(view)
      .catch((error: unknown) => log.debug("cannot compare the members' data", { error: describeError(error) }))
      .finally(() => {
        this.#inProgress = false;
        const after = clock.monotonicMs();
        if (this.#nextMs !== undefined) this.#nextMs = after + Math.max(everyMs, (after - now) / mostOfTheTime);
      });
  }

  async #compare(view: () => CorruptionCheckView): Promise<void> {
    const { hash, ask, propose, log } = this.#options;
    const { memberId, point } = view();
    const holders = () => view().members.flatMap(({ id, role }) => (role === "witness" ? [] : [id]));
    const hashes = new Map<bigint, number>();
    // All at once: each is to look at its state before it has compacted it further.
    await Promise.all(
      holders().map(async (id) => {
        try {
          const { hash: found } = await (id === memberId ? hash(point) : ask(id, point));
          hashes.set(id, found);
        } catch (error) {
          log.debug("cannot compare a member's data", { member: idText(id), error: describeError(error) });
        }
      }),
    );
    this.#comparedRevision = point.revision;
    const present = holders();
    for (const id of hashes.keys()) if (!present.includes(id)) hashes.delete(id);
    for (const change of corruptAlarmChanges(view().alarms, hashes, present.length)) {
      const wrong = change.member === anyMember ? "unknown" : idText(change.member);
      const details = { revision: point.revision, wrong, hashes: hashText(hashes) };
      if (change.raised) log.error("the members' data is inconsistent; all writes are rejected", details);
      else log.warn("the members' data is consistent again", details);
      await propose(change);
    }
  }
}

function hashText(hashes: ReadonlyMap<bigint, number>): string {
  return [...hashes].map(([id, hash]) => `${idText(id)} ${hash.toString(16).padStart(8, "0")}`).join(", ");
}
