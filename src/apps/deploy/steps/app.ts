/** What an entry point gives to `deployApp`. */

import type { ApplyBundleOptions, ApplyResult } from "../../apply/apply.ts";
import type { ImageOptions } from "../../apply/images/resolve.ts";
import type { ReleaseOrigin } from "../../apply/releases/recorder.ts";
import type { BundlePlan, Preview } from "../../check/preview.ts";
import type { Conclusion, TrialRequest } from "../../judge/trial/conclusion.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { PolicyChange } from "../protocol/protocol.ts";

export interface BuiltBundle {
  /** The objects with the new images. */
  readonly bundle: Bundle;
  readonly buildLog?: string | undefined;
}

/** An app that an entry point has read, and what that entry point contributes to its deploy. */
export interface App {
  /** The objects, with placeholders or the current images for the services that must be built. */
  readonly bundle: Bundle;
  readonly options: ApplyBundleOptions & { readonly release: ReleaseOrigin };
  /** A plan that the entry point has made already. It is used while it is valid. */
  readonly plan?: BundlePlan | undefined;
  /** Gets the plan before anything is built or changed, and throws to reject it. */
  readonly review?: ((plan: Preview) => Promise<void>) | undefined;
  /** Pulls and builds the images. Undefined if there is nothing to do. */
  readonly build?: (() => Promise<BuiltBundle>) | undefined;
  readonly policy?: PolicyChange | undefined;
  readonly images?: ImageOptions | undefined;
  /** Runs the apply, for a command that follows the logs meanwhile. */
  readonly attach?: ((apply: (signal?: AbortSignal) => Promise<ApplyResult>) => Promise<ApplyResult>) | undefined;
  /** For a caller that follows the release itself: gets the apply, to report its crashes meanwhile. */
  readonly watch?: (<T>(apply: Promise<T>) => Promise<T>) | undefined;
  /** Undefined if the caller does not wait. The leader, or the Git source, then follows the trial. */
  readonly trial?: (Pick<TrialRequest, "timeoutMs" | "rollsBack"> & { readonly follow: FollowTrial }) | undefined;
}

/** Starts the trial where it outlives the caller, and resolves when the app serves or has failed. */
export type FollowTrial = (request: TrialRequest, signal: AbortSignal) => Promise<Conclusion>;
