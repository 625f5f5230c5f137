import { StoreError } from "../store.ts";

/** The member ID that a CORRUPT alarm has if the members' data differs, but the faulty member is not known. */
export const unknownFaultyMember = 0n;

/**
 * The alarm types. NOSPACE means that the quota is exceeded, so no data may be added. CORRUPT means that the members'
 * data differs, so transactions may not write.
 */
export const alarmKinds = ["NOSPACE", "CORRUPT"] as const;

export interface Alarm {
  readonly alarm: (typeof alarmKinds)[number];
  /** For NOSPACE, the member that raised it. For CORRUPT, the faulty member or `unknownFaultyMember`. */
  readonly member: bigint;
}

export type AlarmChange = Alarm & { readonly type: "alarm"; readonly raised: boolean };

/**
 * The active alarms. They are replicated, so all members reject the same writes regardless of their own memory use or
 * settings. The leader raises and clears alarms (`planQuotaAlarmChanges`), and clients can clear them.
 */
export class Alarms {
  #active: Alarm[] = [];

  restore(alarms: readonly Alarm[]): void {
    this.#active = [...alarms];
  }

  /** Returns the active alarms, oldest first. */
  list(): readonly Alarm[] {
    return [...this.#active];
  }

  /** Whether any alarm is active. */
  get hasAny(): boolean {
    return this.#active.length > 0;
  }

  has(kind: Alarm["alarm"]): boolean {
    return this.hasAny && this.#active.some(({ alarm }) => alarm === kind);
  }

  apply({ raised, alarm, member }: AlarmChange): void {
    this.#active = this.#active.filter((other) => other.alarm !== alarm || other.member !== member);
    if (raised) this.#active.push({ alarm, member });
  }

  /**
   * Clears the CORRUPT alarms that a removed or replaced member may have caused. If a mismatch remains, the next
   * consistency check raises a new alarm.
   */
  onMemberRemoved(id: bigint): void {
    this.#active = this.#active.filter(
      ({ alarm, member }) => alarm !== "CORRUPT" || (member !== id && member !== unknownFaultyMember),
    );
  }

  /** Throws if an alarm forbids the request. NOSPACE still allows deletions, compactions and lease revocations. */
  check(addsData: boolean): void {
    const corruptAlarm = this.#active.find(({ alarm }) => alarm === "CORRUPT");
    if (corruptAlarm !== undefined) throw new StoreError("Corrupt", corruptionMessage(corruptAlarm.member));
    if (addsData && this.has("NOSPACE"))
      throw new StoreError(
        "NoSpace",
        "The store is over its quota: delete keys, then compact. Writes then resume automatically",
      );
  }
}

function corruptionMessage(member: bigint): string {
  const id = member.toString(16);
  const rejoinAdvice = "then stop that server, run wherry uninstall --keep-program on it, and join it again";
  return member === unknownFaultyMember
    ? `The members' data is inconsistent, and it is not known which member is wrong. All writes are rejected. Choose a member to discard (the servers' logs may help), remove it (wherry member remove NAME), ${rejoinAdvice}`
    : `The members' data is inconsistent, and the data of member ${id} is wrong. All writes are rejected. Remove that member (wherry member remove ${id}), ${rejoinAdvice}`;
}

/**
 * The fraction of the quota below which NOSPACE is cleared. The margin keeps the alarm from flapping near the limit.
 */
const clearThreshold = 0.95;

/** Returns the NOSPACE alarm changes that the leader should propose, if any. Called after each apply. */
export function planQuotaAlarmChanges(
  alarms: Alarms,
  usage: { readonly bytesInUse: number; readonly quotaBytes: number; readonly member: bigint },
): AlarmChange[] {
  const { bytesInUse, quotaBytes, member } = usage;
  const active = alarms.list().filter(({ alarm }) => alarm === "NOSPACE");
  if (bytesInUse > quotaBytes)
    return active.length > 0 ? [] : [{ type: "alarm", raised: true, alarm: "NOSPACE", member }];
  if (bytesInUse > quotaBytes * clearThreshold) return [];
  return active.map((alarm) => ({ ...alarm, type: "alarm", raised: false }));
}
