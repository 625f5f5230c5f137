import type { Client } from "../../../client/client.ts";
import type { EventRecorder } from "../../../client/events.ts";
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import type { Clock } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import type { Uptime } from "../output_gate/data_age.ts";
import type { Pool, Snapshot } from "../pool/pool.ts";
import type { Trash } from "../trash/trash.ts";
import type { SnapshotSpec } from "./group_snapshot.ts";

/** The dependencies of the volume replication code that runs on each node. */
export interface NodeContext {
  readonly nodeName: string;
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  readonly pool: Pool;
  readonly trash: Pick<Trash, "put" | "list" | "recover">;
  readonly clock: Clock;
  readonly log: Log;
  readonly events: Pick<EventRecorder, "report">;
  /** `pausedMs` is the time for which containers were paused. */
  takeGroupSnapshot(specs: readonly SnapshotSpec[]): Promise<{ snapshots: Snapshot[]; pausedMs: number }>;
  uptime(): Uptime;
  /**
   * Returns the timestamp for the next "round" (a set of replication snapshots taken at one instant). This is normally
   * the current time. It is always later than `afterMs`, and later than every timestamp returned before.
   */
  nextRoundTimeMs(afterMs: number): number;
  /** Whether a container on this node uses the volume, or is about to. */
  isInUse(volume: string): Promise<boolean>;
  /** Whether a container still mounts the volume, according to the kernel. Undefined unless Docker is down. */
  isMountedWithoutDocker(volume: string): Promise<boolean | undefined>;
  /** Whether the volume has been deleted and is in this node's trash. */
  isInTrash(volume: string): Promise<boolean>;
}
