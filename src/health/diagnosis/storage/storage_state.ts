/** The input and result types of the health checks for volumes. */

import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { Cause } from "../diagnosis.ts";
import type { Finding } from "../finding.ts";
import type { RefusalState } from "../refused_nodes.ts";

export interface StorageState extends RefusalState {
  readonly nowMs: number;
  readonly nodes: readonly Observed<Node>[];
  readonly pods: readonly Observed<Pod>[];
  readonly volumes?: readonly Observed<PersistentVolume>[];
  readonly claims?: readonly Observed<PersistentVolumeClaim>[] | undefined;
  readonly events?: readonly Observed<Event>[];
  readonly nodeStorage?: readonly NodeCopies[];
}

/** One node's standby copies of replicated volumes. */
export interface NodeCopies {
  readonly node: string;
  /** Absent if the node was not queried or did not respond. */
  readonly copies?:
    | readonly {
        readonly volume: string;
        /**
         * The age of the newest consistent copy. A copy is consistent if all of the workload's volumes were copied at
         * the same instant.
         */
        readonly ageMs?: number | undefined;
        /** The age of this volume's newest copy, whether or not it is consistent with the other volumes. */
        readonly ownAgeMs?: number | undefined;
        /**
         * Set if this node used to hold the volume's live data, and failed to move that outdated data aside. Gives the
         * data's path and the reason for the failure.
         */
        readonly stranded?: { readonly path: string; readonly reason: string } | undefined;
      }[]
    | undefined;
}

export interface VolumeProblem {
  readonly cause: Cause & Pick<Finding, "id">;
  /** The affected PVC as "namespace/name", or the PersistentVolume's name if there is no PVC. */
  readonly about: string;
  /** The words of the summary that name the volume (default: "the volume ABOUT"). */
  readonly subject?: string | undefined;
  /** The pods that need the volume. */
  readonly pods: readonly Observed<Pod>[];
  /** Text that is appended to "PODS cannot run", such as " until n2 is back". */
  readonly riskSuffix: string;
  /** Where and when to run the remedy's command. */
  readonly hint: string;
  readonly endsByItself?: boolean;
  /** True if a running restore explains the problem. `heldVolumeFindings` reports that restore. */
  readonly isBeingRestored?: boolean;
}
