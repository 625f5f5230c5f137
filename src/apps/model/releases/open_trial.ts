/** A release's trial while a deploy or the leader follows it. */

import type { ObjectRef } from "../objects/manifest.ts";
import type { StoredTrial } from "./release.ts";

export interface Trial extends StoredTrial {
  /** The release on trial. Undefined if the deploy could not be recorded. */
  readonly release?: number | undefined;
  /** The workloads, Services and routes whose failure is the release's fault. */
  readonly workloads: ObjectRef[];
}

export interface OpeningOptions {
  /** The objects that the deploy applies. */
  readonly objects: readonly ObjectRef[];
  /** For a rollback: the trial that it resumes, or null if nothing may follow it. */
  readonly resumes: StoredTrial | null | undefined;
  /** For a rollback: the number of the restored release. */
  readonly restores: number | undefined;
}
