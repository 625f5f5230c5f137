/** The input and output types of a preview. */
import type { FieldChange } from "./field_diff.ts";
import type { Manifest, ObjectRef } from "./manifest.ts";
import type { Hazard } from "./plan/hazard.ts";
import type { KeptObject, PlanOptions } from "./plan/plan.ts";
import type { RecordedObject } from "./record/record.ts";

export interface Change {
  readonly object: ObjectRef;
  /** "replace" deletes the object and creates it again. An "orphan" is no longer in the files, and is not deleted. */
  readonly action: "create" | "change" | "replace" | "unchanged" | "delete" | "orphan";
  readonly fields: readonly FieldChange[];
}

export interface Preview {
  readonly namespace: string;
  readonly project?: string | undefined;
  /** An object with a problem may be missing. */
  readonly changes: readonly Change[];
  readonly notes: readonly string[];
  /** Missing rights, invalid objects and unconfirmed hazards. The bundle is applied only if there are none. */
  readonly problems: readonly string[];
  /** All hazards, including the confirmed ones. */
  readonly hazards: readonly Hazard[];
  readonly kept: readonly KeptObject[];
  /** Changes with the files and with the live objects that would be written, but not with their status. */
  readonly digest: string;
}

export interface PreviewOptions extends PlanOptions {
  /** The digest of an earlier preview. The apply is rejected if its own digest differs. */
  readonly digest?: string | undefined;
  /** Whether a workload's pods must be re-created even if it is unchanged, for example after its image was rebuilt. */
  readonly mustRecreate?: ((manifest: Manifest) => boolean | Promise<boolean>) | undefined;
  /** Shortens the time that the containers of deleted workloads get to exit. */
  readonly graceSeconds?: number | undefined;
  /** The objects of the version that was applied before. A Compose project finds them by its label instead. */
  readonly previous?: readonly RecordedObject[] | undefined;
}
