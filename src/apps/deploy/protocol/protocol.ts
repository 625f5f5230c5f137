/**
 * The messages of POST /wherry/v1/deploy/ACTION. The web console imports this file, so it has only types and constants.
 * A "hazard" is a risky change that the user must confirm.
 */

import type { Conclusion } from "../../judge/trial/conclusion.ts";
import type { DeployEvent, ErrorEvent } from "../../model/api/context.ts";
import type { Variable } from "../../model/deploy_input.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import type { ContainerLog } from "../../model/releases/saved_logs.ts";
import type { InForce } from "../../model/settings/in_force.ts";
import type { AppSettings, PolicySettings } from "../../model/settings/schema.ts";
import type { RemovalRequest } from "../../plan/facts/plan.ts";
import type { Preview } from "../../plan/facts/preview_types.ts";

export const deployPath = "/wherry/v1/deploy";
/** The maximum request size. Its files must fit into a release. */
export const maxRequestBytes = 900_000;

export const noPullForManifests =
  "--pull needs a Compose file or a Dockerfile. In manifests, change the tag, or use imagePullPolicy: Always and wherry rollout restart";

export interface RequestFile {
  readonly path: string;
  /** Exactly one of `text` and `base64` is set. */
  readonly text?: string | undefined;
  readonly base64?: string | undefined;
  readonly isExecutable?: boolean | undefined;
}

export interface PolicyChange extends PolicySettings {
  /** Applies only to this deploy. */
  readonly skipRehearsal?: boolean | undefined;
  /** The confirmed hazards. A schedule in the same change keeps `data:no-undo`. */
  readonly allow?: readonly string[] | undefined;
}

export interface DeployRequest extends AppSettings, PolicyChange {
  readonly files: readonly RequestFile[];
  readonly paths?: readonly string[] | undefined;
  /** Overrides the name of a Compose project. Manifests are saved only if they have a name. */
  readonly name?: string | undefined;
  readonly namespace?: string | undefined;
  /** Whether a Compose service that has both `image` and `build` is built. Otherwise it runs its `image`. */
  readonly buildsNamedImages?: boolean | undefined;
  /** The app whose saved files these are. They are limited to what its namespace's editors may write. */
  readonly saved?: AppRequest | undefined;
  /** Asks the registries for the tags of the services and of their base images. */
  readonly pull?: boolean | undefined;
  /** Runs every build step again. */
  readonly noCache?: boolean | undefined;
  /** The IDs of the confirmed hazards. This and the following fields are not saved. */
  readonly allow?: readonly string[] | undefined;
  /** The digest of the preview that the user saw. */
  readonly digest?: string | undefined;
  /** Whether to delete objects that were removed from the files, except volumes. */
  readonly prune?: boolean | undefined;
  /** Runs the builds and replaces the pods even if nothing has changed. */
  readonly recreate?: boolean | undefined;
}

/** The body of `saved`, which responds with a SavedApp. */
export interface AppRequest {
  readonly namespace: string;
  readonly name: string;
}

export interface SavedApp {
  /** Deploys the app as it is. Undefined if the app has no saved files that the user may read, or is from Git. */
  readonly request?: DeployRequest | undefined;
  /** Set if the release with those files was not applied completely. */
  readonly inForce?: InForce | undefined;
  /** The notice for passwords and allow-lists that were changed outside a deploy. */
  readonly routeDrift?: string | undefined;
}

/**
 * The body of `preview-removal` and `remove`. `preview-removal` responds with a Preview, and `remove` streams
 * ApplyEvents.
 */
export interface RemoveRequest extends RemovalRequest {
  readonly digest?: string | undefined;
}

/** The body of `stop` and `start`. Both stream ApplyEvents, and need no files. */
export interface ProjectRequest {
  readonly namespace: string;
  readonly project: string;
  /** The IDs of the confirmed hazards. */
  readonly allow?: readonly string[] | undefined;
}

export interface StartRequest extends ProjectRequest {
  /** Also restarts the services that are running. */
  readonly restarts?: boolean | undefined;
}

/** The body of `release-log`, which responds with a ReleaseLog. */
export interface ReleaseRequest {
  readonly id: DeploymentId;
  readonly number: number;
}

export interface ReleaseLog {
  readonly log: string;
  /** Empty if the release built nothing. */
  readonly buildLog: string;
  readonly containerLogs: readonly ContainerLog[];
}

/** The body of `preview-rollback` and `rollback`. `rollback` streams ApplyEvents. */
export interface ReleaseRollbackRequest extends ReleaseRequest, Pick<DeployRequest, "allow" | "digest" | "prune"> {
  /** Whether to also restore Jobs and other one-shot steps, which may then run again. */
  readonly runJobs?: boolean | undefined;
  /** Whether to use the images that the tags point to now, instead of the exact images that the release ran. */
  readonly byTag?: boolean | undefined;
}

/** The response to `preview-rollback`. If the `preview` field is missing, `problem` gives the reason. */
export interface RollbackPreview {
  readonly preview?: Preview | undefined;
  readonly problem?: string | undefined;
  /** The Git source that the rollback pauses. */
  readonly source?: string | undefined;
}

/** The response to `inspect`, which only reads the files. */
export interface Inspection {
  readonly problem?: string | undefined;
  /** Set if the console words `problem` differently. */
  readonly consoleProblem?: string | undefined;
  readonly project?: string | undefined;
  readonly variables: readonly Variable[];
  readonly missingFiles: readonly string[];
  readonly isDockerfileApp?: boolean | undefined;
  readonly unusedFiles?: readonly string[] | undefined;
  readonly readsDotEnv?: boolean | undefined;
  /** The names of the Compose services. */
  readonly services?: readonly string[] | undefined;
}

/** The response to `preview`. If the `preview` field is missing, `problem` gives the reason. */
export interface PreviewResponse extends Inspection {
  /** The services that must be built before the apply. The preview has placeholders for their images. */
  readonly servicesToBuild?: readonly string[] | undefined;
  readonly preview?: Preview | undefined;
}

/** One line of the streamed response to `apply`. The last event is "done". Empty lines are keep-alives. */
export type ApplyEvent =
  | DeployEvent
  /** A piece of the build log. It is the output of the user's code. */
  | { readonly type: "build"; readonly text: string }
  /** Nothing was changed, because these hazards are not confirmed. */
  | (ErrorEvent & { readonly hazards: readonly Hazard[] })
  /** Only in the response to `trial`. */
  | { readonly type: "conclusion"; readonly conclusion: Conclusion }
  | { readonly type: "done"; readonly isOk: boolean };

/**
 * The query parameter for a client-chosen ID of the operation. A POST to `follow` with the same ID replays the
 * operation's events.
 */
export const operationIdParameter = "run";
