/**
 * The API types for Git sources, shared by the server, the CLI and the web console. A source is a repository that
 * Wherry polls and deploys from. A "hazard" is a risky change in a commit that a user must confirm.
 */

import { z } from "zod";
import { KeptUser } from "../../../wherry_api/access/kept_rights.ts";
import { StoredTrial } from "../../model/releases/release.ts";
import { Settings, SourcePolicy, settingsChangeShape } from "../../model/settings/schema.ts";
import { failureReasons } from "../git/source_error.ts";
import { CommitStatusSummary } from "./commit_status.ts";
import { PreviewSummary } from "./previews.ts";
import { WebhookSummary } from "./webhook.ts";

export { sourceInspectionPath, sourcesPath } from "./sources_path.ts";

const dnsLabel = z
  .string()
  .regex(/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/, "must be at most 63 lower-case letters, digits and inner hyphens");

const isRefName = (ref: string) =>
  /^[\p{L}\p{N}_][\p{L}\p{N}_./+@#=-]{0,199}$/u.test(ref) && !/\.\.|\/[/.]|[/.]$|\.lock$/.test(ref);

const pathParts = (path: string) => path.split("/").filter((part) => part !== "" && part !== ".");

const RepositoryPath = z
  .string()
  .max(500)
  .refine(
    (path) => !path.startsWith("/") && !pathParts(path).includes("..") && !/\p{Cc}/u.test(path),
    'must be relative to the root of the repository, without ".."',
  )
  .transform((path) => pathParts(path).join("/"));

const settings = {
  /** A branch or tag. Empty means the default branch. */
  ref: z.string().refine((ref) => ref === "" || isRefName(ref), "must be the name of a branch or tag"),
  /** A file or directory. Empty means the root. */
  path: RepositoryPath,
  intervalSeconds: z
    .number()
    .refine(
      (seconds) => Number.isInteger(seconds) && seconds >= 1 && seconds <= 86_400,
      "must be 1 second to 24 hours",
    ),
  prune: z.boolean(),
  /** Whether a failed commit is rolled back. Sources from versions before 0.2.1 lack this field, which means false. */
  autoRollback: z.boolean().optional(),
  ...SourcePolicy.shape,
  /**
   * Whether to build a Compose service that has both `image` and `build`, instead of pulling its `image`. Sources from
   * versions before 0.2.1 lack this field, which means false.
   */
  buildsNamedImages: z.boolean().optional(),
};

/** The variables are stored outside the spec, because clients must not see their values. */
export const SourceSpec = z.object({
  url: z.string().max(1000),
  ...settings,
  ...Settings.omit({ variables: true }).required({ profiles: true }).shape,
});
export type SourceSpec = z.infer<typeof SourceSpec>;

export const defaultSettings = {
  ref: "",
  path: "",
  profiles: [],
  intervalSeconds: 60,
  prune: false,
  autoRollback: true,
  buildsNamedImages: true,
};

const credential = z.string().trim().min(1).max(65_536);

export const Credentials = z
  .strictObject({
    username: credential.regex(/^[^:\p{Cc}]+$/u, "must not contain a colon or a line break"),
    token: credential.regex(/^\P{Cc}+$/u, "must be a single line"),
    ca: credential.includes("-----BEGIN CERTIFICATE-----", "must be a certificate in PEM format"),
    sshKey: credential.includes("PRIVATE KEY-----", "must be a private key"),
    knownHosts: credential,
  })
  .partial();
export type Credentials = z.infer<typeof Credentials>;

const variableName = z.string().regex(/^[A-Za-z_][A-Za-z0-9_.-]*$/, "is not a variable name");

export const SourceType = z.enum(["compose", "manifests"]);
export type SourceType = z.infer<typeof SourceType>;

const hazardIds = z.array(z.string().min(1).max(1000)).max(500);

/** The body of a PATCH. Anything that is not listed is kept. Null removes a variable or an app setting. */
export const SourceChange = z
  .strictObject({
    url: SourceSpec.shape.url,
    ...settings,
    ...settingsChangeShape,
    credentials: Credentials,
    /**
     * True keeps the stored credentials, even if the new `url` points at a different Git server. False deletes them. If
     * the field is absent, they are kept only if the server stays the same.
     */
    keepCredentials: z.boolean(),
    variables: z.record(variableName, z.string().nullable()).nullable(),
    /**
     * Confirms that the caller takes over another user's source. The source then runs with the caller's permissions.
     */
    takeOver: z.boolean(),
    /** Changes only the app's settings, as far as the caller's rights allow. The source keeps its user. */
    keepUser: z.boolean(),
    /** False stores the change for later deploys, without another attempt at a commit that has failed. */
    sync: z.boolean(),
    /** The IDs of the hazards that the user confirms. The confirmation applies only to the newest commit. */
    allow: hazardIds,
  })
  .partial();
export type SourceChange = z.infer<typeof SourceChange>;

/** With `dryRun`, a PATCH stores nothing, and responds with a Preview. */
export const SourcePatch = SourceChange.extend({ dryRun: z.boolean().optional() });

/** The body of a POST. */
export const NewSource = SourceChange.omit({
  takeOver: true,
  keepUser: true,
  sync: true,
  keepCredentials: true,
}).extend({
  url: SourceSpec.shape.url,
  /**
   * Whether the source deploys a Compose project or manifests (default: detected from the files). It cannot be changed
   * later.
   */
  type: SourceType.optional(),
  /** The source's name (default: the repository's name). */
  name: dnsLabel.optional(),
  /**
   * The target namespace (default: the project's namespace for a Compose file, and `defaultNamespace` for manifests).
   */
  namespace: dnsLabel.optional(),
  defaultNamespace: dnsLabel.optional(),
});
export type NewSource = z.infer<typeof NewSource>;

/** The body of a POST to NAME/approve. */
export const Approval = z.strictObject({
  commit: z.string().regex(/^[0-9a-f]{7,64}$/, "must be at least the first 7 characters of a commit's ID"),
  /** The IDs of the hazards that the user has seen. The request is rejected if the commit has any other hazard. */
  hazards: hazardIds.optional(),
  takeOver: z.boolean().optional(),
});
export type Approval = z.infer<typeof Approval>;

const Commit = z.object({ id: z.string(), subject: z.string(), author: z.string(), time: z.string() });

export const SourceObject = z.object({
  apiVersion: z.string(),
  kind: z.string(),
  namespace: z.string().optional(),
  name: z.string(),
});
export type SourceObject = z.infer<typeof SourceObject>;

export const SourceHazard = z.object({ id: z.string(), kind: z.string(), message: z.string(), remedy: z.string() });
export type SourceHazard = z.infer<typeof SourceHazard>;

const Failure = z.object({
  reason: z.enum(failureReasons).catch("ApplyFailed"),
  message: z.string(),
  /** The commit that was rejected or failed. */
  commit: Commit.optional(),
  /** The commit's hazards. Set if the reason is "NeedsApproval". */
  hazards: z.array(SourceHazard).optional(),
  /** The end of the failing container's log, with the values of its Secrets masked. */
  logLines: z.array(z.string()).optional(),
  /** Why a failed commit was not rolled back automatically. */
  notRolledBack: z.string().optional(),
  /** Set if the rollback has restored the same commit. It names what had changed instead, such as variables. */
  changedSettings: z.array(z.string()).optional(),
});
export type Failure = z.infer<typeof Failure>;

/**
 * An object that differs from Git. Only field names are recorded, because users who can read the status may not be
 * allowed to read the object.
 */
const Drift = z.object({
  object: SourceObject,
  isMissing: z.boolean(),
  fields: z.array(z.string()),
  /**
   * Set if the object differs because a user stopped the app or overrode one of its settings in the cluster. A sync
   * might not undo that, so `command` shows the user how to undo it.
   */
  override: z.object({ message: z.string(), command: z.string() }).optional(),
});
export type Drift = z.infer<typeof Drift>;

/** A workload of the applied commit that is failing or is still rolling out. */
const Rollout = z.object({
  object: SourceObject,
  isFailing: z.boolean(),
  message: z.string(),
  /** True if a Job or a pod has failed and will not be retried. */
  isFinal: z.boolean().optional(),
});
export type Rollout = z.infer<typeof Rollout>;

/** A Job with `ttlSecondsAfterFinished` whose success has not been observed yet. */
const AwaitedJob = z.object({ object: SourceObject, uid: z.string(), missingSinceMs: z.number().optional() });
export type AwaitedJob = z.infer<typeof AwaitedJob>;

/** The trial of the applied commit's release, with the objects of all namespaces (see apps/judge/trial/DESIGN.md). */
const Trial = z.object({
  ...StoredTrial.shape,
  release: z.number().optional(),
  workloads: z.array(SourceObject),
  /** Why the applied commit failed. Cleared when the rollback finishes or the workloads recover. */
  failure: z
    .object({ message: z.string(), logLines: z.array(z.string()), notRolledBack: z.string().optional() })
    .optional(),
});
export type Trial = z.infer<typeof Trial>;

/** One attempt to build the images that a commit needs. */
const SourceBuild = z.object({
  id: z.string(),
  commit: Commit,
  // The `Source.revision` that this build belongs to. It is not a Git revision.
  revision: z.string(),
  /** The services whose builds have started, in order. */
  services: z.array(z.string()),
  state: z.enum(["running", "succeeded", "failed", "cancelled"]).catch("failed"),
  startedAt: z.string(),
  finishedAt: z.string().optional(),
  /** Counts the attempts for this commit and revision, from 1. */
  attempt: z.number(),
  error: Failure.optional(),
  /** When the next attempt starts. Set only for temporary failures, such as a lost node. */
  retryAt: z.string().optional(),
});
export type SourceBuild = z.infer<typeof SourceBuild>;

export const SourceStatus = z.object({
  /** The `Source.revision` that the leader last processed. */
  revision: z.string().default(""),
  /** When the status last changed. */
  changedAt: z.string().optional(),
  /** The running build, or else the last one. */
  build: SourceBuild.optional(),
  /** The URLs of the applied commit's Ingresses. */
  urls: z.array(z.string()).optional(),
  /** Set while a commit is being applied. */
  applying: Commit.optional(),
  /**
   * An apply that was interrupted and must be retried. `stops` identifies the services that a user had stopped before
   * that apply began (see apps/judge/rollback/stops.ts).
   */
  unfinished: z.object({ commitId: z.string(), revision: z.string(), stops: z.array(z.string()) }).optional(),
  /** The last apply. If it failed, it is not repeated until the commit or the revision changes. */
  applied: z
    .object({
      commit: Commit,
      revision: z.string(),
      at: z.string(),
      error: Failure.optional(),
      /** Whether this apply is recorded as a release. Versions before 0.2.1 recorded no releases. */
      hasRelease: z.boolean().optional(),
    })
    .optional(),
  error: Failure.optional(),
  /** The last applies, newest first. The API derives them from the releases. Only versions before 0.3.0 stored them. */
  history: z
    .array(z.object({ commit: Commit, at: z.string(), isOk: z.boolean(), release: z.number().optional() }))
    .optional(),
  /** Identifies the app that this source manages (not a Kubernetes Deployment). It is set at the first poll. */
  deployment: z.object({ type: SourceType, name: z.string(), namespace: z.string() }).optional(),
  trial: Trial.optional(),
  /** The user as whom `trial` is judged and rolled back. The API does not return it. */
  trialUser: z.optional(KeptUser),
  rollouts: z.array(Rollout).optional(),
  awaitedJobs: z.array(AwaitedJob).optional(),
  drift: z.array(Drift).default([]),
  /** True if the last check could not compare the cluster with the applied commit. */
  isDriftUnknown: z.boolean().optional(),
  /** Objects that are no longer in the repository, but still exist. */
  removed: z.array(SourceObject).default([]),
  /**
   * The objects of the applied commit, plus the objects in `removed`. `uid` is set if this source created the object.
   */
  objects: z.array(SourceObject.extend({ uid: z.string().optional() })).default([]),
  notes: z.array(z.string()).default([]),
  /** What the last trial found without failing the commit, such as 5xx from a new domain. */
  warnings: z.array(z.string()).optional(),
});
export type SourceStatus = z.infer<typeof SourceStatus>;

/**
 * The source's state. No values can be added, because a client of 0.6.0 would reject them. `stateText` in
 * source_text.ts derives a more detailed state.
 */
export const SourceState = z.enum(["Syncing", "Synced", "Drifted", "Failed", "Paused"]);
export type SourceState = z.infer<typeof SourceState>;

/** A source as clients see it. It has the names of credentials and variables, but not their values. */
export const Source = z.object({
  name: z.string(),
  namespace: z.string(),
  /** The Compose project, if the source had a Compose file when it was added or changed. */
  project: z.string().optional(),
  type: SourceType.optional(),
  /** True if the project is derived from a Dockerfile. */
  isDockerfileApp: z.boolean().optional(),
  /** The user whose permissions the source runs with. */
  user: z.string(),
  spec: SourceSpec,
  credentials: z.array(z.string()),
  variables: z.array(z.string()),
  /** An ID that changes whenever the settings change or a sync is requested. */
  revision: z.string(),
  pausedBy: z.string().optional(),
  state: SourceState,
  checkedAt: z.string().optional(),
  status: SourceStatus,
  /** Set if the push webhook is enabled. */
  webhook: WebhookSummary.optional(),
  /** Set if commit statuses are reported. */
  commitStatus: CommitStatusSummary.optional(),
  /** Set if branches get previews. */
  previews: PreviewSummary.optional(),
});
export type Source = z.infer<typeof Source>;

export const SourceList = z.object({ items: z.array(Source) });

/** The response to GET NAME/build-log?build=ID&offset=N. To follow the log, send `build` and `offset` back. */
export const BuildLogPage = z.object({
  /** The build's ID, or "" if there is no log. If it is not the requested ID, `text` starts at the beginning. */
  build: z.string(),
  /** Complete log lines. They are untrusted, because the repository's build steps print them. */
  text: z.string(),
  offset: z.number(),
  isRunning: z.boolean(),
});
export type BuildLogPage = z.infer<typeof BuildLogPage>;

/** A preview of what a source would deploy. To get it, POST a `NewSource` to `sourceInspectionPath`. */
export const SourceInspection = z.object({
  name: z.string(),
  commit: Commit,
  detected: z.enum(["compose", "dockerfile", "manifests"]).optional(),
  /** Why the files cannot be deployed with these settings. `variables` is filled in even if there is a problem. */
  problem: z.string().optional(),
  /** Set if the console words `problem` differently. */
  consoleProblem: z.string().optional(),
  namespace: z.string().optional(),
  services: z.array(z.object({ name: z.string(), isBuilt: z.boolean() })),
  objects: z.array(SourceObject),
  /**
   * The variables that the Compose file uses. `fallback` is the default value that the file gives, and `isNeeded` is
   * true if it gives none. See `Variable` in apps/model/deploy_input.ts.
   */
  variables: z.array(
    z.object({
      name: z.string(),
      fallback: z.string().optional(),
      isNeeded: z.boolean(),
      isInEnvFile: z.boolean(),
      generate: z.enum(["secret", "user", "domain"]).optional(),
    }),
  ),
  notes: z.array(z.string()),
});
export type SourceInspection = z.infer<typeof SourceInspection>;

/** What one sync does differently. */
export const SyncRequest = z
  .strictObject({ rebuild: z.boolean(), pull: z.boolean(), skipRehearsal: z.boolean() })
  .partial();
export type SyncRequest = z.infer<typeof SyncRequest>;
