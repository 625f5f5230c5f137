import type { Client } from "../../../client/client.ts";
import type { EventRecorder } from "../../../client/events.ts";
import type { Clock } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import type { NodeCaller } from "../../rpc/operation.ts";
import type { Pool, Snapshot } from "../pool/pool.ts";
import type { Trash } from "../trash/trash.ts";
import type { SnapshotOrder } from "./group_snapshot.ts";

/** The dependencies of replication on a node. */
export interface NodeContext {
  readonly nodeName: string;
  readonly client: Client;
  readonly caller: NodeCaller;
  readonly pool: Pool;
  readonly trash: Pick<Trash, "put" | "list" | "recover">;
  readonly clock: Clock;
  readonly log: Log;
  readonly events: Pick<EventRecorder, "report">;
  snapshotTogether(orders: readonly SnapshotOrder[]): Promise<Snapshot[]>;
  /**
   * Returns the timestamp for a new round of replication snapshots. It is the current time, but always later than
   * `afterMs` and than every earlier round of this process.
   */
  roundTime(afterMs: number): number;
  /** Whether a container on this node uses the volume, or is about to. */
  isInUse(volume: string): Promise<boolean>;
  /** Whether this node's trash has the deleted volume. */
  isInTrash(volume: string): Promise<boolean>;
}
