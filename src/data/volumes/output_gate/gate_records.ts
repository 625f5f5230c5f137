/** A gate's linearizable reads and writes of its group's records. */
import { describeError } from "../../../env/log.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { hasSyncWritesMark, type ReplicaRecord } from "../../../kinds/storage/replicated.ts";
import { changeRecord } from "../replication/change_record.ts";
import { type GroupMember, toGroupMember } from "../replication/groups.ts";
import type { NodeContext } from "../replication/node_context.ts";

type Context = Pick<NodeContext, "client" | "clock" | "log">;

/** What must stay the same for as long as a gate exists. */
const identityOf = ({ name, volume, record: { epoch, holder, standby, group } }: GroupMember) =>
  `${name} ${volume.metadata.uid} ${epoch} ${holder} ${standby} ${group} ${hasSyncWritesMark(volume)}`;

export class GateRecords {
  readonly names: readonly string[];
  readonly #context: Context;
  readonly #identities: readonly string[];
  readonly #writtenSequences = new Map<string, number>();

  constructor(context: Context, members: readonly GroupMember[]) {
    this.#context = context;
    this.names = members.map(({ name }) => name);
    this.#identities = members.map(identityOf);
  }

  areOf(members: readonly GroupMember[]): boolean {
    return members.map(identityOf).join() === this.#identities.join();
  }

  /** Whether a record from the cache lacks `inSync`, and not only because it is from before the last write. */
  lacksInSync({ name, record }: GroupMember): boolean {
    return record.inSync !== true && record.sequence >= (this.#writtenSequences.get(name) ?? 0);
  }

  /** Returns undefined if the group has changed, or a promotion has begun. */
  async readSettled(): Promise<ReplicaRecord[] | undefined> {
    const volumes = await Promise.all(
      this.names.map((name) => this.#context.client.get(persistentVolumeKind, { name })),
    );
    const members = volumes.map(toGroupMember);
    return members.every((member) => this.#isSettled(member)) ? members.map(({ record }) => record) : undefined;
  }

  /**
   * Returns whether every record has got the value. No write begins after `signal` is aborted. The order is the
   * leader's, so the first record decides a race with Fencing.
   */
  async writeInSync(inSync: true | undefined, signal: AbortSignal): Promise<boolean> {
    const { client, clock, log } = this.#context;
    for (const name of this.names) {
      const stored = await changeRecord(client, name, clock.now(), (record, volume) =>
        // The sequence forces a write, which makes an earlier one fail if that has timed out and is still on its way.
        !signal.aborted && this.#isSettled({ name, volume, record })
          ? { ...record, inSync, sequence: record.sequence + 1 }
          : undefined,
      ).catch((error: unknown) => void log.debug("cannot write inSync", { volume: name, error: describeError(error) }));
      if (stored === undefined || stored.inSync !== inSync) return false;
      this.#writtenSequences.set(name, stored.sequence);
    }
    return true;
  }

  #isSettled(member: GroupMember | undefined): member is GroupMember {
    return (
      member !== undefined &&
      this.#identities.includes(identityOf(member)) &&
      !["Fencing", "Promoting", "Conflict"].includes(member.record.state) &&
      member.record.requested?.action !== "promote"
    );
  }
}
