import { StoreError } from "../store.ts";

/** In the place of a member: the states differ, and nobody can tell whose is wrong. */
export const anyMember = 0n;

/** NOSPACE: the quota is used up, nothing may be added. CORRUPT: members differ, nothing may be changed at all. */
export const alarmKinds = ["NOSPACE", "CORRUPT"] as const;

export interface Alarm {
  readonly alarm: (typeof alarmKinds)[number];
  /** NOSPACE: who raised it. CORRUPT: whose state is wrong, or `anyMember`. */
  readonly member: bigint;
}

export type AlarmChange = Alarm & { readonly type: "alarm"; readonly raised: boolean };

/**
 * The alarms that are raised: replicated, so that what is refused while one stands is a function of the log, and the same on every
 * member whatever its own memory or settings. Who raises and clears one is the leader's affair (`quotaChange`), or a client's.
 */
export class Alarms {
  #raised: Alarm[] = [];

  restore(alarms: readonly Alarm[]): void {
    this.#raised = [...alarms];
  }

  /** In the order in which they were raised. */
  list(): readonly Alarm[] {
    return [...this.#raised];
  }

  get any(): boolean {
    return this.#raised.length > 0;
  }

  has(kind: Alarm["alarm"]): boolean {
    return this.any && this.#raised.some(({ alarm }) => alarm === kind);
  }

  apply({ raised, alarm, member }: AlarmChange): void {
    this.#raised = this.#raised.filter((other) => other.alarm !== alarm || other.member !== member);
    if (raised) this.#raised.push({ alarm, member });
  }

  /** Whose state was wrong is no member any more, or begins anew; should others still differ, the next comparison says so. */
  memberGone(id: bigint): void {
    this.#raised = this.#raised.filter(
      ({ alarm, member }) => alarm !== "CORRUPT" || (member !== id && member !== anyMember),
    );
  }

  /** Throws what a request is refused with. With NOSPACE deletions, compactions and ends of leases go on. */
  check(adds: boolean): void {
    const wrong = this.#raised.find(({ alarm }) => alarm === "CORRUPT");
    if (wrong !== undefined) throw new StoreError("Corrupt", whatToDo(wrong.member));
    if (adds && this.has("NOSPACE"))
      throw new StoreError(
        "NoSpace",
        "The store is over its quota: delete keys, then compact. Writes then resume automatically",
      );
  }
}

function whatToDo(member: bigint): string {
  const id = member.toString(16);
  const again = "then stop that server, empty its data directory, and join it again";
  return member === anyMember
    ? `The members' data is inconsistent, and it is not known which member is wrong. All writes are rejected. Choose a member to discard (the servers' logs may help), remove it (wherry member remove NAME), ${again}`
    : `The members' data is inconsistent, and the data of member ${id} is wrong. All writes are rejected. Remove that member (wherry member remove ${id}), ${again}`;
}

/** Cleared only below this share of the quota, so that a store at its brim does not raise and clear at every write. */
const clearedBelow = 0.95;

/**
 * What the leader puts forward about the quota, asked after each apply: the alarm to raise, or those to clear. Nothing while all is
 * as it should be.
 */
export function quotaChanges(
  alarms: Alarms,
  usage: { readonly bytesInUse: number; readonly quotaBytes: number; readonly member: bigint },
): AlarmChange[] {
  const { bytesInUse, quotaBytes, member } = usage;
  const standing = alarms.list().filter(({ alarm }) => alarm === "NOSPACE");
  if (bytesInUse > quotaBytes)
    return standing.length > 0 ? [] : [{ type: "alarm", raised: true, alarm: "NOSPACE", member }];
  if (bytesInUse > quotaBytes * clearedBelow) return [];
  return standing.map((alarm) => ({ ...alarm, type: "alarm", raised: false }));
}
