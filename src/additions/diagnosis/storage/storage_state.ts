/** The input and the intermediate result of the checks on volumes. */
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

/** A node's copies of volumes that another node holds. `readOtherCopies` in volumes/listing/ describes the fields. */
export interface NodeCopies {
  readonly node: string;
  /** Absent if the node was not asked, or did not respond. */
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
  readonly about: string;
  /** The pods that need the volume. */
  readonly pods: readonly Observed<Pod>[];
  /** The rest of a sentence that starts with the affected pods, such as "db-0 cannot run". */
  readonly risk: string;
  /** Where and when to run the command. */
  readonly hint: string;
}
