/**
 * The messages of POST /wherry/v1/deploy/{inspect,preview,apply,preview-removal,remove,stop,start,follow}. The console
 * imports this file, so it has only types and constants.
 */
import type { DeployEvent } from "../context.ts";
import type { Hazard } from "../plan/hazard.ts";
import type { RemovalRequest } from "../plan/plan.ts";
import type { Preview } from "../preview_types.ts";
import type { Variable } from "../read/input.ts";

export const deployPath = "/wherry/v1/deploy";
/** A request must fit into the Secret that keeps it. */
export const maxRequestBytes = 900_000;

/** On the Secret that keeps the last DeployRequest of a deployment: the deployment's name. */
export const savedFilesLabel = "wherry.io/deployed-files";
export const savedRequestKey = "request.json";
/** In that Secret: the objects of a set of manifests, as a list of ObjectRef. */
export const savedObjectsKey = "objects.json";
export const savedFilesSecret = (name: string) => `wherry-deploy-${name}`;

/** On the Secret that has a project's generated variables, one in each key: the value of the project's label. */
export const generatedValuesLabel = "wherry.io/generated-values";
export const generatedValuesSecret = (project: string) => `wherry-generated-${project}`;

export interface RequestFile {
  readonly path: string;
  /** Exactly one of `text` and `base64` is set. */
  readonly text?: string | undefined;
  readonly base64?: string | undefined;
  readonly isExecutable?: boolean | undefined;
}

export interface DeployRequest {
  readonly files: readonly RequestFile[];
  readonly paths?: readonly string[] | undefined;
  readonly variables?: Readonly<Record<string, string>> | undefined;
  readonly profiles?: readonly string[] | undefined;
  /** Overrides the name of a Compose project. Manifests are saved only if they have a name. */
  readonly name?: string | undefined;
  readonly namespace?: string | undefined;
  /** The IDs of the confirmed hazards. This and the following fields are not saved. */
  readonly allow?: readonly string[] | undefined;
  /** The digest of the preview that the user saw. */
  readonly digest?: string | undefined;
  /** Also removes what has left the files, except volumes. */
  readonly prune?: boolean | undefined;
  /** Replaces the pods even if nothing has changed. */
  readonly recreate?: boolean | undefined;
}

/** The body of `preview-removal`, which responds with a Preview, and of `remove`, which responds as `apply` does. */
export interface RemoveRequest extends RemovalRequest {
  readonly digest?: string | undefined;
}

/** The body of `stop` and `start`, which respond as `apply` does. They need no files. */
export interface ProjectRequest {
  readonly namespace: string;
  readonly project: string;
}

export interface StartRequest extends ProjectRequest {
  /** The IDs of the confirmed hazards. */
  readonly allow?: readonly string[] | undefined;
}

/** The response to `inspect`, which only reads the files. */
export interface Inspection {
  readonly problem?: string | undefined;
  readonly project?: string | undefined;
  readonly variables: readonly Variable[];
  readonly missingFiles: readonly string[];
  readonly unusedFiles?: readonly string[] | undefined;
}

/** The response to `preview`. Without `preview`, `problem` gives the reason. */
export interface PreviewResponse extends Inspection {
  readonly preview?: Preview | undefined;
}

/** The response to `apply` has one of these on each line, and ends with "done". Empty lines keep it alive. */
export type ApplyEvent =
  | DeployEvent
  /** Nothing was changed, because these hazards are not confirmed. */
  | { readonly type: "error"; readonly text: string; readonly hazards: readonly Hazard[] }
  | { readonly type: "done"; readonly isOk: boolean };

/** The query parameter with which a client names a run. POST `follow` with the same value replays its events. */
export const runParameter = "run";

/** In the Secret with the saved files: a list of PastDeployment, newest first. */
export const savedHistoryKey = "history.json";

export interface PastDeployment {
  /** When it finished, as RFC 3339. */
  readonly at: string;
  readonly user: string;
  readonly isOk: boolean;
  readonly log: string;
}
