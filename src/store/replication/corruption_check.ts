import type { Clock } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Member, StateHash } from "../cluster.ts";
import { formatHexId } from "../membership/members_file.ts";
import { type Alarm, type AlarmChange, unknownFaultyMember } from "../mvcc/alarms.ts";

/**
 * Selects the state to hash: the key history up to `revision`, as it would be after compacting to `compactRevision`.
 */
export interface StatePoint {
  readonly revision: number;
  readonly compactRevision: number;
}

/**
 * Returns the members whose hash differs from the majority's. If the hashes differ but there is no majority, returns
 * `[unknownFaultyMember]`. `memberCount` counts all members that store data, even if they did not respond.
 */
export function inconsistentMembers(hashes: ReadonlyMap<bigint, number>, memberCount: number): bigint[] {
  const groups = new Map<number, bigint[]>();
  for (const [id, hash] of hashes) groups.set(hash, [...(groups.get(hash) ?? []), id]);
  if (groups.size < 2) return [];
  const majority = [...groups.values()].find((group) => group.length * 2 > memberCount);
  return majority === undefined ? [unknownFaultyMember] : [...hashes.keys()].filter((id) => !majority.includes(id));
}

/** The alarm changes to propose after a check. An alarm is cleared once its member reports a matching hash. */
export function corruptAlarmChanges(
  activeAlarms: readonly Alarm[],
  hashes: ReadonlyMap<bigint, number>,
  memberCount: number,
): AlarmChange[] {
  const inconsistentIds = inconsistentMembers(hashes, memberCount);
  const alarmedIds = activeAlarms.filter(({ alarm }) => alarm === "CORRUPT").map(({ member }) => member);
  const wasCheckedConclusively = (member: bigint) =>
    !inconsistentIds.includes(unknownFaultyMember) &&
    (member === unknownFaultyMember ? hashes.size === memberCount : hashes.has(member));
  const change = (member: bigint, isRaised: boolean): AlarmChange => ({
    type: "alarm",
    raised: isRaised,
    alarm: "CORRUPT",
    member,
  });
  return [
    ...inconsistentIds.filter((member) => !alarmedIds.includes(member)).map((member) => change(member, true)),
    ...alarmedIds
      .filter((member) => !inconsistentIds.includes(member) && wasCheckedConclusively(member))
      .map((member) => change(member, false)),
  ];
}

export interface CorruptionCheckOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** The minimum interval between checks. */
  readonly intervalMs: number;
  /** Hashes this member's state. */
  hash(point: StatePoint): Promise<StateHash>;
  /** Requests another member's hash. */
  requestHash(member: bigint, point: StatePoint): Promise<StateHash>;
  propose(change: AlarmChange): Promise<void>;
}

/** The leader's view of the cluster, from which it decides whether a check is due. */
export interface CorruptionCheckView {
  readonly memberId: bigint;
  readonly members: readonly Member[];
  readonly point: StatePoint;
  readonly alarms: readonly Alarm[];
}

/** The maximum fraction of time to spend on checks. A slow check delays the next one accordingly. */
const maxTimeFraction = 1 / 100;

/**
 * Runs on the leader and periodically compares all members' state hashes, to detect memory or software faults. A check
 * runs only after writes or while a CORRUPT alarm is active, so an idle store sends nothing.
 */
export class CorruptionCheck {
  readonly #options: CorruptionCheckOptions;
  #nextCheckAtMs: number | undefined;
  #comparedRevision = 0;
  #inProgress = false;

  constructor(options: CorruptionCheckOptions) {
    this.#options = options;
  }

  /** Discards the time of the next check. Call this while this member is not the leader. */
  reset(): void {
    this.#nextCheckAtMs = undefined;
  }

  /** Starts a check if one is due. The leader may call this at any rate. */
  startIfDue(getView: () => CorruptionCheckView): void {
    const { clock, intervalMs, log } = this.#options;
    const now = clock.monotonicMs();
    this.#nextCheckAtMs ??= now + intervalMs;
    if (this.#inProgress || now < this.#nextCheckAtMs) return;
    const { members, point, alarms } = getView();
    if (members.length < 2) return;
    if (point.revision === this.#comparedRevision && alarms.every(({ alarm }) => alarm !== "CORRUPT")) return;
    this.#inProgress = true;
    this.#compare(getView)
      .catch((error: unknown) => log.debug("cannot compare the members' data", { error: describeError(error) }))
      .finally(() => {
        this.#inProgress = false;
        const finishedMs = clock.monotonicMs();
        if (this.#nextCheckAtMs !== undefined)
          this.#nextCheckAtMs = finishedMs + Math.max(intervalMs, (finishedMs - now) / maxTimeFraction);
      });
  }

  async #compare(getView: () => CorruptionCheckView): Promise<void> {
    const { hash, requestHash, propose, log } = this.#options;
    const { memberId, point } = getView();
    const dataMemberIds = () => getView().members.flatMap(({ id, role }) => (role === "witness" ? [] : [id]));
    const hashes = new Map<bigint, number>();
    // Query all members in parallel, so that none of them has time to compact past `point` before hashing.
    await Promise.all(
      dataMemberIds().map(async (id) => {
        try {
          const { hash: memberHash } = await (id === memberId ? hash(point) : requestHash(id, point));
          hashes.set(id, memberHash);
        } catch (error) {
          log.debug("cannot compare a member's data", { member: formatHexId(id), error: describeError(error) });
        }
      }),
    );
    this.#comparedRevision = point.revision;
    const currentIds = dataMemberIds();
    for (const id of hashes.keys()) if (!currentIds.includes(id)) hashes.delete(id);
    for (const change of corruptAlarmChanges(getView().alarms, hashes, currentIds.length)) {
      const faultyMember = change.member === unknownFaultyMember ? "unknown" : formatHexId(change.member);
      const details = { revision: point.revision, wrong: faultyMember, hashes: hashText(hashes) };
      if (change.raised) log.error("the members' data is inconsistent; all writes are rejected", details);
      else log.warn("the members' data is consistent again", details);
      await propose(change);
    }
  }
}

function hashText(hashes: ReadonlyMap<bigint, number>): string {
  return [...hashes].map(([id, hash]) => `${formatHexId(id)} ${hash.toString(16).padStart(8, "0")}`).join(", ");
}
