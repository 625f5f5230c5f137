/**
 * Implements the API operations on Git sources (repositories that Wherry deploys from). Every method authorizes its
 * caller, and throws StatusError or SourceError on failure. Terms:
 * - A source's "user" is the identity whose permissions the source deploys with.
 * - A "hazard" is a risky change in a commit. It must be confirmed before the commit is applied.
 * - A source's `revision` is a random token, not a Git revision. Changing it triggers a sync.
 */

import { nameSuffix } from "../../env/random.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { ignoreNotFound, isAlreadyExists, StatusError } from "../../kinds/meta/status_error.ts";
import { equalJson } from "../../lib/json/fields.ts";
import { consoleTextOf } from "../../wherry_api/deploy/wording.ts";
import { isFork } from "../../wherry_api/storage/fork.ts";
import { editsOf } from "../check/edits.ts";
import { type Preview, preview } from "../check/preview.ts";
import { withService } from "../compose/syntax/domain_text.ts";
import { resolvePolicy } from "../deploy/policy/policy.ts";
import { noPullForManifests } from "../deploy/protocol/protocol.ts";
import { type NamedApp, withAutoHost } from "../model/settings/auto_host.ts";
import { readSettings } from "../model/settings/saved.ts";
import { type Settings, sourcePolicyOf, withOptIns } from "../model/settings/schema.ts";
import { isAddedDatabaseHazard } from "../plan/hazards/added_services.ts";
import {
  droppedSettingsHazards,
  NeedsApproval,
  projectSwitchHazards,
  requireConfirmed,
  requireNoProblems,
  unrecordedOwnerHazards,
} from "./commit/commit_check.ts";
import {
  createAttemptContext,
  type DraftDefinition,
  failureOf,
  resolveNewestCommit,
  withCommit,
} from "./commit/load_commit.ts";
import { type SourceContext, sourcePermission, type User } from "./definition/context.ts";
import { toRecordedObjects } from "./definition/inventory.ts";
import { type NewSourceFiles, savedVariables } from "./definition/saved_variables.ts";
import type { SyncRequest } from "./definition/source.ts";
import {
  type Approval,
  defaultSettings,
  type NewSource,
  type SourceChange,
  type SourceInspection,
} from "./definition/source.ts";
import { secretOfSource, sourceSecretType } from "./definition/source_secrets.ts";
import { nameFromUrl, shortCommit } from "./definition/source_text.ts";
import {
  impersonationFlag,
  requireBuildPermission,
  requireSignature,
  resolveUserIdentity,
} from "./definition/source_user.ts";
import {
  type Definition,
  encodeValue,
  isPreview,
  listStoredSources,
  parseStoredSource,
  type StoredSource,
  type SyncControl,
  signedData,
  sourceTypeOf,
} from "./definition/stored_source.ts";
import { updateSource } from "./definition/update_source.ts";
import { deploysSameObjects, withChange, withChangeTimes } from "./definition_change.ts";
import { parseRepositoryUrl } from "./git/repository_url.ts";
import { SourceError } from "./git/source_error.ts";
import { inspectRepository } from "./inspect.ts";
import { requireOnlyAppSettings, requireSameBackups, requireSameFiles } from "./settings_edit.ts";

const maxSources = 200;

const conflict = (message: string) => new StatusError(409, "Conflict", message, {});
const invalid = (message: string) => new SourceError("Invalid", message);

const previewError = (name: string, parent: string) =>
  conflict(
    `${name} is a preview of the source ${parent}, and has its settings. To delete it, run: wherry fork delete ${name}`,
  );

interface DraftValidationRequest {
  readonly name: string;
  readonly draft: DraftDefinition;
  /** Undefined for a new source. */
  readonly source?: StoredSource;
  readonly defaultNamespace?: string;
  readonly revision: string;
  readonly allow: readonly string[] | undefined;
  /** The variables that the request for a new source sets or removes. */
  readonly given?: NewSource["variables"];
  readonly change?: SourceChange;
  readonly onPreview?: (preview: Preview) => void;
}

export class SourceService {
  readonly #context: SourceContext;
  readonly #caller: User;

  constructor(context: SourceContext, caller: User) {
    this.#context = context;
    this.#caller = caller;
  }

  async list(): Promise<StoredSource[]> {
    const all = await listStoredSources(this.#context.client);
    return all.filter((source) => !isPreview(source) && this.#isAllowed("list", source.definition.namespace));
  }

  async get(name: string, verb = "get"): Promise<StoredSource> {
    const secret = await this.#context.client.get(secretKind, secretOfSource(name)).catch(ignoreNotFound);
    const source = secret && parseStoredSource(secret);
    // Respond with 404 if the caller has no permission on the source, so that its namespace is not revealed.
    if (!source || ![verb, "get"].some((each) => this.#isAllowed(each, source.definition.namespace, name)))
      throw new StatusError(404, "NotFound", `there is no source "${name}" that you may see. Run: wherry source list`);
    this.#authorize(verb, source.definition.namespace, name);
    const parent = source.definition.previewOf?.source;
    if (parent !== undefined && (verb === "update" || verb === "delete")) throw previewError(name, parent);
    return source;
  }

  /** Adds a source. Fails unless the repository's newest commit could be applied now. */
  async add(request: NewSource, signal: AbortSignal): Promise<StoredSource> {
    const { client, signingKey } = this.#context;
    const { name, draft, defaultNamespace } = await this.#draftOf(request, signal);
    const others = await listStoredSources(client);
    const nameTakenError = new StatusError(
      409,
      "AlreadyExists",
      `a source named ${name} already exists. Choose another name`,
    );
    if (others.some((other) => other.name === name)) throw nameTakenError;
    if (others.length >= maxSources) throw conflict(`the cluster already has ${maxSources} sources. Remove one first`);
    const revision = this.#newRevision();
    const definition = await this.#validateDraft(
      { name, draft, defaultNamespace, revision, allow: request.allow, given: request.variables },
      signal,
    );
    const data = { ...signedData(signingKey, name, definition), control: encodeValue({ revision }) };
    await client.create(secretKind, { metadata: secretOfSource(name), type: sourceSecretType, data }).catch((error) => {
      throw isAlreadyExists(error) ? nameTakenError : error;
    });
    return this.get(name, "create");
  }

  /** Reports what `add` would deploy. Nothing is stored or built. */
  async inspect(request: NewSource, signal: AbortSignal): Promise<SourceInspection> {
    return inspectRepository(this.#context, await this.#draftOf(request, signal), signal);
  }

  async #draftOf(request: NewSource, signal: AbortSignal) {
    const { url, name = nameFromUrl(url), namespace, defaultNamespace = "default" } = request;
    // Authorize the caller before connecting to the repository. If the request names no namespace, the namespace is not
    // known until the repository's files are read. Until then, the caller needs permission in one of the two likely
    // namespaces: the namespace with the source's name, or `defaultNamespace`. `#validateDraft` checks the actual
    // namespace later.
    if (namespace !== undefined) this.#authorize("create", namespace);
    else if (name === "" || !this.#isAllowed("create", name)) this.#authorize("create", defaultNamespace);
    parseRepositoryUrl(url);
    if (name === "") throw invalid("the URL does not end in a usable name. Give the source a name");
    const user = await resolveUserIdentity(this.#context, this.#caller);
    const baseDefinition = { version: 1 as const, namespace, type: request.type, user, credentials: {}, variables: {} };
    const draft = withChange(
      { ...baseDefinition, spec: { ...withOptIns(undefined, {}), ...defaultSettings, url } },
      await this.#withAutoHost({ name, namespace }, undefined, request, signal),
    );
    return { name, draft, defaultNamespace };
  }

  async #withAutoHost(app: NamedApp, before: Settings | undefined, change: SourceChange, signal: AbortSignal) {
    const api = this.#context.clientAs(this.#caller, signal);
    return (await withAutoHost(api, { ...app, followsRelay: true }, before, change)).change;
  }

  /** Returns the source, or throws if the caller may not read its build log. A build log can contain secret values. */
  async getForBuildLog(name: string): Promise<StoredSource> {
    const source = await this.get(name);
    const { user, namespace } = source.definition;
    const isOwner = user.name === this.#caller.name && user.uid === (this.#caller.uid ?? user.uid);
    if (!isOwner && !this.#context.isAllowed(this.#caller, { verb: "get", group: "", resource: "secrets", namespace }))
      throw new SourceError(
        "Forbidden",
        `a build log can contain secret values, so you need the right to get Secrets in the namespace ${namespace}`,
      );
    return source;
  }

  /** Updates a source's settings. Without `keepUser`, the source then runs with the caller's permissions. */
  async change(name: string, change: SourceChange, signal: AbortSignal): Promise<StoredSource> {
    const request = await this.#draftOfChange(name, change, signal);
    const { source } = request;
    const validated = await this.#validateDraft(request, signal);
    const definition = withChangeTimes(source.definition, validated, this.#context.clock.now());
    if (!change.keepUser) return this.#replaceDefinition(source, definition, { revision: request.revision });
    const control = { revision: request.revision, once: { user: this.#caller.name } };
    return this.#replaceDefinition(source, { ...definition, user: source.definition.user }, control, "patch");
  }

  async #draftOfChange(name: string, change: SourceChange, signal: AbortSignal) {
    const source = await (change.keepUser ? this.#getForSettings(name, change) : this.getForUpdate(name));
    const user = await (change.keepUser
      ? resolveUserIdentity(this.#context, this.#caller)
      : this.#userAfterUpdate(source, change.takeOver));
    const { namespace, spec } = source.definition;
    const named = await this.#withAutoHost({ name, namespace }, spec, change, signal);
    const draft = withChange({ ...source.definition, user, type: sourceTypeOf(source) }, named);
    const revision = change.sync === false ? source.revision : this.#newRevision();
    return { name, draft, source, revision, allow: change.allow, change };
  }

  async #getForSettings(name: string, change: SourceChange): Promise<StoredSource> {
    requireOnlyAppSettings(change);
    const source = await this.get(name, "patch");
    const { namespace, previewOf } = source.definition;
    if (previewOf !== undefined) throw previewError(name, previewOf.source);
    requireSignature(this.#context, source);
    if (!this.#context.isAllowed(this.#caller, { verb: "update", group: "", resource: "secrets", namespace }))
      throw new SourceError("Forbidden", `${this.#caller.name} may not change the variables and settings of this app`);
    return source;
  }

  /** Reports what `change` would do, with the hazards that it needs confirmed. Nothing is stored or built. */
  async previewChange(name: string, change: SourceChange, signal: AbortSignal): Promise<Preview> {
    const request = {
      ...(await this.#draftOfChange(name, change.keepUser ? change : { ...change, takeOver: true }, signal)),
      allow: [],
    };
    const { source, draft } = request;
    const previews: Preview[] = [];
    const hazards = await this.#validateDraft({ ...request, onPreview: (one) => previews.push(one) }, signal).then(
      () => [],
      (error: unknown) => (error instanceof NeedsApproval ? error.hazards : Promise.reject(error)),
    );
    const [result] = previews;
    if (result === undefined) throw invalid("the newest commit cannot be previewed");
    const definitionOf = ({ spec, variables }: DraftDefinition) => ({ files: [], settings: { ...spec, variables } });
    const edits = editsOf(definitionOf(source.definition), definitionOf(draft));
    return { ...result, hazards, problems: [], problemKinds: [], edits };
  }

  /**
   * Approves the commit that is waiting for approval. This confirms only the hazards that are already listed in the
   * source's status.
   */
  async approve(name: string, request: Approval): Promise<StoredSource> {
    const source = await this.getForUpdate(name);
    // The approver normally becomes the source's user. If the approver is an administrator, the source keeps its
    // current user unless `takeOver` is set. Otherwise the repository could gain administrator permissions by accident.
    const keepsUser = this.#isAdmin() && request.takeOver !== true;
    const user = keepsUser ? source.definition.user : await this.#userAfterUpdate(source, request.takeOver);
    const { status, pausedBy } = source;
    const { commit, hazards } = status.error ?? {};
    const showHint = `To see its state, run: wherry source show ${name}`;
    if (pausedBy !== undefined) throw conflict(`the source is paused. Run: wherry source resume ${name}`);
    if (commit === undefined || hazards === undefined || status.revision !== source.revision)
      throw conflict(`no commit of the source is waiting for approval. ${showHint}`);
    if (!commit.id.startsWith(request.commit))
      throw conflict(
        `the commit ${shortCommit(commit)} is waiting for approval, and not ${request.commit}. ${showHint}`,
      );
    const ids = hazards.map(({ id }) => id);
    const unconfirmedHazard = ids.find((id) => request.hazards?.includes(id) === false);
    if (unconfirmedHazard !== undefined)
      throw conflict(`the commit also has the hazard ${unconfirmedHazard}. ${showHint}`);
    const revision = this.#newRevision();
    const approval = { commit: commit.id, revision, hazards: ids };
    this.#context.log.info("a commit was approved", { source: name, commit: commit.id, user: this.#caller.name });
    // A sync that waits for this approval keeps its flags, such as --skip-rehearsal.
    const once = status.applied?.revision === source.revision ? undefined : source.once;
    return this.#replaceDefinition(source, { ...source.definition, user, approval }, { revision, once });
  }

  async getForUpdate(name: string): Promise<StoredSource> {
    const source = await this.get(name, "update");
    requireSignature(this.#context, source);
    this.#authorize("create", source.definition.namespace);
    return source;
  }

  /** Previews create namespaces and take domains, so they need an administrator. The source keeps its user. */
  async getForPreviews(name: string): Promise<StoredSource> {
    const source = await this.getForUpdate(name);
    if (!this.#isAdmin()) throw new SourceError("Forbidden", "only a cluster administrator may set up previews");
    return source;
  }

  /** Returns the caller as the source's new user. Throws if the caller may not take the source over. */
  async #userAfterUpdate({ name, definition: before }: StoredSource, takeOver: boolean | undefined): Promise<User> {
    const user = await resolveUserIdentity(this.#context, this.#caller);
    if (user.name === before.user.name && user.uid === before.user.uid) return user;
    const hasSecrets = Object.keys({ ...before.credentials, ...before.variables }).length > 0;
    const readSecretPermission = { verb: "get", group: "", resource: "secrets", ...secretOfSource(name) };
    if (hasSecrets && !this.#context.isAllowed(user, readSecretPermission))
      throw new SourceError(
        "Forbidden",
        `the source has the credentials or variables of ${before.user.name}, which you may not read. Remove the source, and add it again with your own`,
      );
    if (takeOver === true) return user;
    const flag = user.name === before.user.name ? undefined : impersonationFlag(this.#context, user, before.user);
    const keepHint = flag === undefined ? "" : ` To keep them, add ${flag}.`;
    throw conflict(
      `the source runs with the rights of ${before.user.name}.${keepHint} If you change it as yourself, the repository gets your rights instead. To confirm that, use --take-over`,
    );
  }

  #replaceDefinition(
    source: StoredSource,
    definition: Definition,
    control: SyncControl,
    verb = "update",
  ): Promise<StoredSource> {
    return this.#modify(source.name, verb, (current) => {
      if (current.uid !== source.uid || !equalJson(current.definition, source.definition))
        throw conflict("the source was changed by another request. Try again");
      return { definition, control: { ...control, pausedBy: current.pausedBy } };
    });
  }

  /** Requests a sync. With `rebuild`, the images are built again even if their inputs are unchanged. */
  sync(name: string, { rebuild = false, ...once }: SyncRequest = {}): Promise<StoredSource> {
    return this.#modify(name, "patch", ({ pausedBy, status }) => {
      if (once.pull && status.deployment?.type === "manifests") throw invalid(noPullForManifests);
      if (pausedBy !== undefined) throw conflict(`the source is paused. Run: wherry source resume ${name}`);
      return { control: { revision: this.#newRevision(), once }, forceRebuild: rebuild };
    });
  }

  pause(name: string): Promise<StoredSource> {
    return this.#modify(name, "patch", ({ revision, pausedBy, definition: { user, previewOf } }) => {
      if (previewOf !== undefined) throw previewError(name, previewOf.source);
      // The user named in `pausedBy` may resume the source. So if the source is already paused, only its user or an
      // administrator may overwrite that name. Otherwise, a caller could gain the right to resume by pausing again.
      const mayOverwritePausedBy = this.#isAdmin() || this.#caller.name === user.name;
      return { control: { revision, pausedBy: (mayOverwritePausedBy ? undefined : pausedBy) ?? this.#caller.name } };
    });
  }

  /**
   * Resumes a paused source. This is allowed only for the source's user, an administrator, or the user who paused it.
   * The restriction matters because a pause may be keeping an untrusted repository from deploying.
   */
  resume(name: string): Promise<StoredSource> {
    return this.#modify(name, "patch", ({ pausedBy, revision, definition: { user } }) => {
      if (pausedBy === undefined) return { control: { revision } };
      if (!this.#isAdmin() && ![user.name, pausedBy].includes(this.#caller.name))
        throw new SourceError("Forbidden", `${pausedBy} paused the source. Ask them or an administrator to resume it`);
      return { control: { revision: this.#newRevision() } };
    });
  }

  #isAdmin(): boolean {
    return this.#context.isAllowed(this.#caller, { verb: "*", group: "*", resource: "*" });
  }

  async remove(name: string): Promise<StoredSource> {
    const source = await this.get(name, "delete");
    await this.#context.client.delete(secretKind, secretOfSource(name), { preconditions: { uid: source.uid } });
    await this.#context.detachApps(name);
    return source;
  }

  /**
   * Validates a draft definition by fetching the newest commit and previewing it as the caller. Returns the complete
   * definition.
   */
  async #validateDraft(request: DraftValidationRequest, signal: AbortSignal): Promise<Definition> {
    const { name, source, defaultNamespace, revision, allow = [], change = {} } = request;
    let { draft } = request;
    const attempt = createAttemptContext(this.#context, draft, signal);
    try {
      const ref = await resolveNewestCommit(this.#context, draft, signal);
      let files: NewSourceFiles | undefined;
      const load = (one: DraftDefinition) =>
        withCommit(this.#context, attempt, { name, draft: one, ref, defaultNamespace }, (open) => {
          files = { read: open.readResult, files: open.usedFiles() };
          return open.convert();
        });
      // The stored definition is read, so that no error can show a file that the change has selected.
      if (change.keepUser && source && !this.#isAdmin() && this.#caller.name !== source.definition.user.name) {
        const loaded = await load(source.definition);
        if (files === undefined && "error" in loaded) throw loaded.error;
        if (files) requireSameFiles(change, files.read);
      }
      let loaded = await load(draft);
      const app = { name, namespace: draft.namespace };
      const taken = Object.entries(
        source === undefined && files ? await savedVariables(attempt.api, app, files) : {},
      ).filter(([variable]) => !Object.hasOwn(request.given ?? {}, variable));
      if (taken.length > 0) {
        draft = { ...draft, variables: { ...Object.fromEntries(taken), ...draft.variables } };
        loaded = await load(draft);
      }
      // If the path changed, retry without the stored type, because the new path may hold manifests instead of a
      // Compose file or vice versa. Such a switch is then reported as a hazard.
      if ("error" in loaded && source !== undefined && source.definition.spec.path !== draft.spec.path)
        loaded = await load({ ...draft, type: undefined, isDockerfileApp: undefined });
      if ("error" in loaded) throw loaded.error;
      const { bundle, commit } = loaded;
      const { namespace, project } = bundle;
      if (!change.keepUser) this.#authorize("create", namespace);
      else if (project !== source?.definition.project)
        throw invalid(`the newest commit renames the app to ${project}. Ask an administrator to approve that first`);
      if (change.keepUser)
        await requireSameBackups(createAttemptContext(this.#context, { user: this.#caller }, signal), bundle);
      const { items } = await this.#context.client.list(namespaceKind, { fieldSelector: `metadata.name=${namespace}` });
      if (items.some(isFork))
        throw invalid(`the namespace ${namespace} is a fork, which has no sources. To deploy branches, use --previews`);
      await resolvePolicy(attempt, bundle, { ...sourcePolicyOf(draft.spec), skipRehearsal: change.keepUser });
      if (loaded.hasUnbuiltImages) requireBuildPermission(this.#context, draft.user, namespace);
      const others = (await listStoredSources(this.#context.client)).filter((other) => other.name !== name);
      const duplicateSource = others.find(
        ({ definition }) =>
          project !== undefined && definition.project === project && definition.namespace === namespace,
      );
      if (duplicateSource !== undefined)
        throw invalid(
          `the source ${duplicateSource.name} already deploys the project ${project} to ${namespace}. Use another namespace`,
        );
      const statuses = others.map(({ status }) => status);
      const previous = toRecordedObjects(source?.status.objects ?? [], statuses);
      const previewResult = await preview(attempt, bundle, { previous, prunes: draft.spec.prune, allow });
      request.onPreview?.(previewResult);
      const isNewProject = source === undefined && project !== undefined;
      const saved = isNewProject ? await readSettings(attempt.api, { name: project, namespace }) : undefined;
      const sourceHazards =
        source === undefined
          ? [...unrecordedOwnerHazards(bundle, others), ...droppedSettingsHazards(bundle, saved, draft)]
          : projectSwitchHazards(source.status.deployment, bundle);
      requireNoProblems(previewResult, sourceHazards);
      // Some settings, such as the poll interval, do not affect the deployed objects. Changing them is allowed even if
      // the newest commit has hazards. Those hazards stay unconfirmed.
      const skipsHazardCheck =
        source !== undefined &&
        (change.sync === false || (allow.length === 0 && deploysSameObjects(source.definition, draft)));
      // If the app is built from a Dockerfile alone, its volumes are not known until the image is built. So do not
      // require confirmation of its data-loss hazards here. The leader checks for them after the build.
      const { isDockerfileApp, domain } = loaded;
      const knownHazards = previewResult.hazards.filter(
        (one) => !isDockerfileApp || one.kind !== "data" || isAddedDatabaseHazard(one) || allow.includes(one.id),
      );
      const allHazards = skipsHazardCheck ? [] : [...sourceHazards, ...knownHazards];
      const hazards = [...new Map(allHazards.map((hazard) => [hazard.id, hazard])).values()];
      const ids = hazards.map(({ id }) => id);
      const flags = ids.map((id) => `--allow ${id}`).join(" ");
      requireConfirmed(hazards, allow, `Nothing was changed. To accept that, add: ${flags}`);
      // The source already exists, so `sourceHazards` can only report that the newest commit switches to another
      // project. The caller has not confirmed that switch, so keep the stored project name.
      if (skipsHazardCheck && sourceHazards.length > 0)
        return { ...source.definition, ...draft, namespace, approval: undefined };
      const approval = ids.length === 0 ? undefined : { commit: commit.id, revision, hazards: ids };
      const type = project === undefined ? "manifests" : "compose";
      // Store the hostname together with its service, as "SERVICE=HOSTNAME", so that a later commit cannot route the
      // hostname to another service.
      const spec =
        domain && !isDockerfileApp
          ? { ...draft.spec, host: withService(draft.spec.host ?? domain.host, domain.service) }
          : draft.spec;
      return { ...draft, spec, namespace, project, type, isDockerfileApp: isDockerfileApp || undefined, approval };
    } catch (error) {
      if (error instanceof NeedsApproval || (error instanceof StatusError && error.code >= 500)) throw error;
      const { reason, message } = failureOf(error, draft);
      const consoleText = consoleTextOf(error);
      throw new SourceError(reason, message, consoleText && failureOf(new Error(consoleText), draft).message);
    }
  }

  /**
   * Updates the source's Secret. Retries on a conflict, which happens if the leader writes a status between the read
   * and the write.
   */
  #modify(
    name: string,
    verb: string,
    plan: (current: StoredSource) => {
      readonly control: SyncControl;
      readonly definition?: Definition;
      readonly forceRebuild?: boolean;
    },
  ): Promise<StoredSource> {
    const { client, signingKey } = this.#context;
    const read = () => this.get(name, verb);
    return updateSource(client, read, (current) => {
      const { control, definition, forceRebuild } = plan(current);
      return {
        control: encodeValue(control),
        ...(forceRebuild && { rebuild: btoa(control.revision) }),
        ...(definition && signedData(signingKey, name, definition)),
      };
    });
  }

  #newRevision(): string {
    return nameSuffix(this.#context.random, 10);
  }

  #isAllowed(verb: string, namespace: string, name?: string): boolean {
    return this.#context.isAllowed(this.#caller, sourcePermission(verb, namespace, name));
  }

  #authorize(verb: string, namespace: string, name?: string): void {
    if (!this.#isAllowed(verb, namespace, name))
      throw new SourceError(
        "Forbidden",
        `User "${this.#caller.name}" cannot ${verb} resource "sources" in API group "wherry" in the namespace "${namespace}". Ask an administrator for a Role that allows it`,
      );
  }
}
