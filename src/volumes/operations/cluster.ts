import type { Client } from "../../client/client.ts";
import type { Clock } from "../../env/clock.ts";
import type { NodeCaller } from "./operation.ts";

/** What code needs to coordinate work on volumes. The CLI, a server and the console can each provide it. */
export interface VolumeCluster {
  readonly client: Client;
  readonly caller: NodeCaller;
  readonly clock: Clock;
}
