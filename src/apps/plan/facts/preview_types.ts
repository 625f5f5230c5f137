/** The input and output types of a deploy preview. A "hazard" is a risky change that the user must confirm. */

import type { DiffLine } from "../../../lib/line_diff.ts";
import type { Note } from "../../../wherry_api/deploy/note.ts";
import type { FieldChange } from "../../model/objects/field_diff.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { Manifest, ObjectRef } from "../../model/objects/manifest.ts";
import type { RecordedObject } from "../../model/record/record.ts";
import type { KeptObject, PlanOptions } from "./plan.ts";

export interface Change {
  readonly object: ObjectRef;
  /** "replace" deletes the object and creates it again. An "orphan" is no longer in the files, and is not deleted. */
  readonly action: "create" | "change" | "replace" | "unchanged" | "delete" | "orphan";
  readonly fields: readonly FieldChange[];
  /**
   * Set if an unchanged service has exited, and runs again. With "hostFiles", it reads a host directory whose content
   * may have changed, such as a directory of migrations.
   */
  readonly rerun?: "sameInputs" | "hostFiles" | undefined;
}

export interface ServiceOutcome {
  /** Services that share a pod are listed together. */
  readonly name: string;
  readonly action: Change["action"];
  /** Such as "restarts; keeps its data". */
  readonly text: string;
  /** True if the service runs, and the deploy does not restart it. */
  readonly keepsRunning?: true;
}

export interface Edit {
  /** Undefined for the app's settings. */
  readonly path?: string;
  readonly action: "added" | "changed" | "removed";
  /** Empty if the lines are not shown. Variables and credentials are masked. */
  readonly lines: readonly DiffLine[];
}

export type ProblemKind = "forbidden" | "invalid" | "hazard";

export interface Preview {
  readonly namespace: string;
  readonly project?: string | undefined;
  /**
   * The planned change for each object. If the preview found a problem with an object, that object may be missing from
   * this list.
   */
  readonly changes: readonly Change[];
  /** Undefined for a removal. */
  readonly services?: readonly ServiceOutcome[] | undefined;
  /** The differences from the newest release's files and settings. Only `withEdits` sets it. */
  readonly edits?: readonly Edit[] | undefined;
  /** The changes that were saved earlier, do not run yet, and are deployed with `edits`. Set only for the console. */
  readonly savedEdits?: readonly Edit[] | undefined;
  /** For unedited saved files, how the live objects differ from them. Set only for the console. */
  readonly drift?: Drift | undefined;
  readonly notes: readonly string[];
  /** The same notes with their codes. */
  readonly codedNotes: readonly Note[];
  /** Missing permissions, invalid objects and unconfirmed hazards. The deploy proceeds only if this list is empty. */
  readonly problems: readonly string[];
  /** The kind of each of `problems`, in their order. */
  readonly problemKinds: readonly ProblemKind[];
  /** All hazards, including the confirmed ones. */
  readonly hazards: readonly Hazard[];
  /** The paths of the new volumes that start with a service's files. */
  readonly filledPaths?: readonly string[] | undefined;
  /** Objects that are no longer in the files but will not be deleted, each with the reason. */
  readonly kept: readonly KeptObject[];
  /**
   * A hash that is used to detect an outdated preview. It covers the input files, and the live objects that the deploy
   * would modify. The objects' `status` fields are not hashed.
   */
  readonly digest: string;
}

export interface PreviewOptions extends PlanOptions {
  /**
   * The digest of an earlier preview. If set, the deploy computes the preview again before applying, and fails if the
   * two digests differ.
   */
  readonly digest?: string | undefined;
  /** True if a restore goes with the plan, and says itself what happens to the data. */
  readonly restoresData?: boolean;
  /** Whether a workload's pods must be re-created even if it is unchanged, for example after its image was rebuilt. */
  readonly mustRecreate?: ((manifest: Manifest) => boolean | Promise<boolean>) | undefined;
  /** Shortens the time that the containers of deleted workloads get to exit. */
  readonly graceSeconds?: number | undefined;
  /**
   * The objects of the previously applied version. Not needed for a Compose project, whose objects are found by label.
   */
  readonly previous?: readonly RecordedObject[] | undefined;
}

export interface Drift {
  /** The notice for the variables that were changed outside a deploy. */
  readonly variables?: string | undefined;
  /** The notice for the other values that were changed outside a deploy. */
  readonly settings?: string | undefined;
  /** After an incomplete release, the key of each `FileVariable` whose saved value does not run. */
  readonly undeployed?: readonly string[] | undefined;
}
