/** The input and result types of the health checks for volumes. */
import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { Cause } from "../diagnosis.ts";
import type { Finding } from "../finding.ts";

export interface StorageState {
  readonly nowMs: number;
  readonly nodes: readonly Observed<Node>[];
  readonly pods: readonly Observed<Pod>[];
  readonly volumes?: readonly Observed<PersistentVolume>[];
  readonly events?: readonly Observed<Event>[];
  readonly nodeStorage?: readonly NodeCopies[];
}

/**
 * The copies that a node has of replicated volumes whose writable data is on another node. `readOtherCopies` in
 * volumes/listing/ describes the fields.
 */
export interface NodeCopies {
  readonly node: string;
  /** Absent if the node was not queried or did not respond. */
  readonly copies?:
    | readonly {
        readonly volume: string;
        readonly ageMs?: number | undefined;
        readonly ownAgeMs?: number | undefined;
        readonly stranded?: { readonly path: string; readonly reason: string } | undefined;
      }[]
    | undefined;
}

export interface VolumeProblem {
  readonly cause: Cause & Pick<Finding, "id">;
  /** The object that the problem concerns. */
  readonly about: string;
  /** The pods that need the volume. */
  readonly pods: readonly Observed<Pod>[];
  /** A text that is appended to "POD cannot run" to describe the risk, such as " until n2 is back". */
  readonly risk: string;
  /** Where and when to run the remedy's command. */
  readonly hint: string;
}
