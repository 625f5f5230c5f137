/** Keeps a gate for each group with a marked volume that this node holds, and serves `replica-flush` with them. */
import { hasSyncWritesMark } from "../../../kinds/storage/replicated.ts";
import type { GroupMember } from "../replication/groups.ts";
import { cannotConfirm, Gate, type GateContext } from "./gate.ts";
import type { FlushRequest } from "./operations.ts";

export interface HeldGroups {
  /** The volume's group, if this node holds it and can copy it. */
  membersOf(volume: string): readonly GroupMember[] | undefined;
  wakeSender(volume: string): void;
}

export class Gates {
  readonly #context: GateContext;
  readonly #groups: HeldGroups;
  readonly #signal: AbortSignal;
  /** By the name of the group's first volume. */
  readonly #gates = new Map<string, Gate>();

  constructor(context: GateContext, groups: HeldGroups, signal: AbortSignal) {
    this.#context = context;
    this.#groups = groups;
    this.#signal = signal;
  }

  /** Call this whenever the cache has a change to the volume. */
  update(volume: string): void {
    // Retire first, because two gates for one volume would undo each other's writes.
    for (const [first, gate] of this.#gates) {
      const members = this.#groups.membersOf(first);
      if (members !== undefined && gate.isFor(members)) gate.observe(members);
      else {
        gate.retire();
        this.#gates.delete(first);
      }
    }
    const members = this.#groups.membersOf(volume) ?? [];
    const first = members[0]?.name;
    if (first === undefined || this.#gates.has(first) || !members.some(({ volume }) => hasSyncWritesMark(volume)))
      return;
    this.#gates.set(first, new Gate(this.#context, members, () => this.#groups.wakeSender(first), this.#signal));
  }

  of(members: readonly GroupMember[]): Gate | undefined {
    const gate = this.#gates.get(members[0]?.name ?? "");
    return gate?.isFor(members) ? gate : undefined;
  }

  async flush({ volumes, waitedMs }: FlushRequest, signal: AbortSignal): Promise<{ dataAgeMs: number }> {
    const gates = volumes.map((name) => {
      const members = this.#groups.membersOf(name) ?? [];
      const member = members.find((each) => each.name === name);
      if (member === undefined) throw cannotConfirm(name, "this node does not hold it, or is still taking it over");
      const gate = hasSyncWritesMark(member.volume) ? this.of(members) : undefined;
      if (gate === undefined) throw cannotConfirm(name, "the leader has not marked it for synchronous writes yet");
      return gate;
    });
    return {
      dataAgeMs: Math.min(...(await Promise.all([...new Set(gates)].map((gate) => gate.flush(waitedMs, signal))))),
    };
  }
}
