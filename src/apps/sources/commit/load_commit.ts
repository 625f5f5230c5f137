/**
 * Fetches a commit of a Git source (a repository that Wherry deploys from) and converts its files to Kubernetes
 * objects. Nothing in the cluster is changed.
 */

import { describeError } from "../../../env/log.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { SecretMasker } from "../../../lib/secret_masker.ts";
import type { KeptUser } from "../../../wherry_api/access/kept_rights.ts";
import type { BuiltImages } from "../../compose/service/context.ts";
import { withEventLoopYield } from "../../deploy/route/event_loop.ts";
import { examineDebugging } from "../../load/debugging/examine.ts";
import { loadApp } from "../../load/load_app.ts";
import { readInThisProcess } from "../../load/resolve_bundle.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { ReadResult } from "../../model/deploy_input.ts";
import { fieldManagerForUser } from "../../model/objects/change_author.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import { limits } from "../../model/objects/input_limits.ts";
import type { DebugRules } from "../../model/record/debug_rules.ts";
import {
  type AppDefinition,
  isUsedByServices,
  type StoredFile,
  withoutBuildValues,
} from "../../model/settings/definition.ts";
import { mergeSettings, type Settings, settingsOf } from "../../model/settings/schema.ts";
import type { SourceContext, User } from "../definition/context.ts";
import { dotEnvIn } from "../definition/saved_variables.ts";
import type { Failure } from "../definition/source.ts";
import type { Images } from "../definition/stored_builds.ts";
import type { Definition } from "../definition/stored_source.ts";
import { CommitFiles } from "../git/commit_files.ts";
import { CommitTree } from "../git/commit_tree.ts";
import type { Commit, FetchedCommit, RemoteRef } from "../git/git.ts";
import { SourceError } from "../git/source_error.ts";
import { NeedsApproval } from "./commit_check.ts";
import { ContextFiles } from "./context_files.ts";
import { lostEnvFileHazards } from "./lost_env_files.ts";

export interface LoadedCommit {
  readonly commit: Commit;
  readonly bundle: Bundle;
  readonly notes: readonly string[];
  readonly images: Images;
  /** True if the bundle has placeholder images. It can then be previewed, but not applied. */
  readonly hasUnbuiltImages: boolean;
  readonly isDockerfileApp: boolean;
  readonly domain: ReadResult["domain"];
}

/** A commit whose content is invalid, so fetching it again would not help. */
export interface RejectedCommit {
  readonly commit: Commit;
  readonly error: SourceError;
}

/**
 * A source definition whose namespace may not be known yet. For a new source, the namespace can come from the
 * repository's files, so it is undefined until they have been read.
 */
export type DraftDefinition = Omit<Definition, "namespace"> & { readonly namespace: string | undefined };

const fileLimits = { bytes: limits.treeBytes, files: limits.files };

export type AttemptContext = DeployContext & { readonly signal: AbortSignal };

/**
 * Creates the context for one sync attempt, acting as the source's user. No request is sent after `signal` is aborted,
 * so a paused source or a former leader stops writing.
 */
export function createAttemptContext(
  context: SourceContext,
  { user }: { readonly user: User | KeptUser },
  signal: AbortSignal,
): AttemptContext {
  return {
    manager: fieldManagerForUser(user.name, "Git"),
    api: withEventLoopYield(context.clientAs(user, signal), context.clock, signal),
    clock: context.clock,
    report: () => {},
    signal,
  };
}

const remoteOf = ({ spec, credentials }: DraftDefinition) => ({ url: spec.url, credentials });

export function resolveNewestCommit(
  { git }: SourceContext,
  draft: DraftDefinition,
  signal: AbortSignal,
): Promise<RemoteRef> {
  return git.resolve(remoteOf(draft), draft.spec.ref || undefined, signal);
}

/**
 * A commit that has been fetched and parsed. It is valid only inside the `withCommit` callback, because the download is
 * deleted afterwards.
 */
export interface OpenCommit {
  readonly fetched: FetchedCommit;
  readonly tree: CommitTree;
  readonly readResult: ReadResult;
  /** The files that `readResult` was read from. */
  usedFiles(): StoredFile[];
  /**
   * Converts the commit to Kubernetes objects. If `images` is omitted, services that need a build get placeholder
   * images. Throws DeployError for invalid files.
   */
  convert(images?: Images): Promise<LoadedCommit>;
}

export interface CommitRequest {
  readonly name: string;
  readonly draft: DraftDefinition;
  readonly ref: RemoteRef;
  readonly defaultNamespace?: string | undefined;
}

/** Fetches and reads a commit, and passes it to `use`. An error in the commit's content is returned, not thrown. */
export function withCommit<T>(
  context: SourceContext,
  attempt: AttemptContext,
  request: CommitRequest,
  use: (open: OpenCommit) => Promise<T>,
): Promise<T | RejectedCommit> {
  const { draft, ref } = request;
  return context.git.fetch(remoteOf(draft), ref, attempt.signal, async (fetched) => {
    const { commit } = fetched;
    let files: CommitFiles | undefined;
    try {
      const tree = await CommitTree.read(fetched);
      files = new CommitFiles(fetched, tree, draft.spec.path, fileLimits);
      const buildFiles = new ContextFiles(fetched, tree, context.clock);
      return await use({ fetched, tree, ...(await readCommit(context, attempt, request, commit, files, buildFiles)) });
    } catch (error) {
      if (error instanceof SourceError && error.reason !== "Unreachable") return { commit, error };
      if (!(error instanceof DeployError)) throw error;
      const message = [error.message, ...(files?.notes ?? [])].join("\n");
      return { commit, error: new SourceError("Invalid", message, error.consoleText) };
    }
  });
}

async function readCommit(
  context: SourceContext,
  attempt: AttemptContext,
  { name, draft, defaultNamespace = "default" }: CommitRequest,
  commit: Commit,
  files: CommitFiles,
  buildFiles: ContextFiles,
): Promise<Pick<OpenCommit, "readResult" | "usedFiles" | "convert">> {
  const { api } = attempt;
  const { spec, variables, namespace, type, isDockerfileApp, previewOf } = draft;
  // Versions before 0.3.0 accepted profiles for a Dockerfile app. The merge drops them.
  const stored = settingsOf({ ...spec, variables });
  const settings = isDockerfileApp ? mergeSettings(stored, {}, "dockerfile") : stored;
  const input = { ...settings, type, isDockerfileApp, buildsNamedImages: spec.buildsNamedImages, defaultProject: name };
  const reader = context.inputReader ?? readInThisProcess;
  const app = await loadApp(api, {
    read: (choices) => files.read(reader, { ...input, ...choices, previewOf }),
    stored: async (read, images) => ({
      definition: definitionOf(read, files, { ...settings, variables }, images),
      // The variables can include build secrets, which the namespace's editors must not see.
      settings: { given: { ...settings, variables: undefined } },
    }),
    variables,
    isNew: (variable) => variable in variables,
    // A source loses a variable only by name, or with the confirmation of `droppedSettingsHazards`.
    isRemoved: () => true,
    generated: { random: context.random },
    namespace,
    manifests: { name, defaultNamespace, maySpanNamespaces: true },
    owner: { type: "source", name },
  });
  files.unloadUnused(app.read);
  let buildHazards: Hazard[] | undefined;
  let debugRules: DebugRules | undefined;
  const convert = async (images?: Images): Promise<LoadedCommit> => {
    const { read, bundle } = await app.bundleWith(images);
    const builds = app.read.builds ?? [];
    buildHazards ??= await lostEnvFileHazards(attempt, { bundle, builds, files: buildFiles, path: spec.path });
    debugRules ??= await examineDebugging(bundle, builds, { files: buildFiles });
    return {
      commit,
      bundle: { ...bundle, debugRules, ...(buildHazards.length > 0 && { buildHazards }) },
      notes: [...files.notes, ...otherNamespaceNotes(bundle)],
      images: images ?? {},
      hasUnbuiltImages: images === undefined && (read.builds ?? []).length > 0,
      isDockerfileApp: read.isDockerfileApp === true,
      domain: read.domain,
    };
  };
  return { readResult: app.read, usedFiles: () => files.usedBy(app.read), convert };
}

/**
 * Returns what the release stores. Editors of the namespace can read it but may have no access to the repository, so it
 * has only the variables that reach a service, and .env only if a service reads it.
 */
function definitionOf(read: ReadResult, files: CommitFiles, settings: Settings, images: BuiltImages): AppDefinition {
  const { services = [], paths, isDockerfileApp, readsDotEnv } = read;
  const used = Object.entries(settings.variables ?? {}).filter(([name]) => isUsedByServices(services, name));
  const isBuildOnly = ([name]: readonly [string, string]) =>
    read.variables.some((one) => one.name === name && one.isBuildOnly);
  const fromDotEnv = Object.entries(readsDotEnv ? {} : dotEnvIn(files.usedBy(read))).filter(([name]) =>
    isUsedByServices(services, name),
  );
  return {
    files: files.usedBy(read).filter(({ path }) => readsDotEnv || !/(^|\/)\.env$/.test(path)),
    paths,
    settings: { ...settings, isDockerfileApp, variables: Object.fromEntries(used.filter((one) => !isBuildOnly(one))) },
    environment: withoutBuildValues(Object.fromEntries([...fromDotEnv, ...used.filter(isBuildOnly)]), read.variables),
    keptImages: read.type === "compose" ? images : undefined,
  };
}

function otherNamespaceNotes({ namespace, manifests }: Bundle): string[] {
  const others = [...new Set(manifests.map((one) => one.namespace ?? namespace))].filter((one) => one !== namespace);
  return others.length === 0
    ? []
    : [`some objects are not deployed to ${namespace}, because they name their own namespace: ${others.join(", ")}`];
}

export function failureOf(error: unknown, draft: Pick<DraftDefinition, "variables">, commit?: Commit): Failure {
  const fallbackReason = isForbidden(error) ? "Forbidden" : error instanceof DeployError ? "Invalid" : "ApplyFailed";
  const reason = error instanceof SourceError ? error.reason : fallbackReason;
  const failure = {
    reason,
    message: SecretMasker.forMessages(draft.variables).mask(describeError(error)).slice(0, 4000),
    commit,
  };
  if (!(error instanceof NeedsApproval)) return failure;
  // Do not mask this message, because it contains only object names and commands, never the values of variables.
  return { ...failure, message: error.message.slice(0, 4000), hazards: error.hazards.slice(0, 500) };
}
