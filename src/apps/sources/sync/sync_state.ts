/** What the leader knows about one Git source. */

import { rfc3339 } from "../../../env/clock.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { canonicalJson } from "../../../lib/json/fields.ts";
import type { PreviewOptions } from "../../check/preview.ts";
import { coolifyGeneratorOf } from "../../compose/project/coolify.ts";
import type { EarlyReport } from "../../judge/trial/early_report.ts";
import { withGenerated } from "../../load/read/generated.ts";
import { CrashCount } from "../../model/readiness/crashes.ts";
import type { DraftDefinition, LoadedCommit, RejectedCommit } from "../commit/load_commit.ts";
import { finishLog } from "../definition/build_log.ts";
import type { SourceContext } from "../definition/context.ts";
import { toRecordedObjects } from "../definition/inventory.ts";
import type { Failure, SourceStatus } from "../definition/source.ts";
import { secretOfSource } from "../definition/source_secrets.ts";
import type { StoredBuilds } from "../definition/stored_builds.ts";
import { encodeValue, type StoredSource } from "../definition/stored_source.ts";

export interface SyncContext extends SourceContext {
  /** The statuses of all other sources. */
  otherSourceStatuses(source: StoredSource): readonly SourceStatus[];
  /** Polls the source as soon as possible. */
  triggerPoll(source: StoredSource): void;
}

const comparableStatusJson = ({ changedAt: _, ...status }: SourceStatus) =>
  canonicalJson(JSON.parse(JSON.stringify(status)));

export class SyncState {
  readonly context: SyncContext;
  /**
   * The image cache and the last build log. To change them, assign a new object to this field. `store()` compares
   * object identities, so it would not notice a mutation.
   */
  builds: StoredBuilds;
  /**
   * The newest commit that has been loaded. `revision` is not a Git revision: it is a random token of the source, which
   * changes to trigger a sync.
   */
  newestCommit: { readonly revision: string; readonly loaded: LoadedCommit | RejectedCommit } | undefined;
  /** The applied commit, which drift is measured against. */
  appliedCommit: LoadedCommit | undefined;
  /** Why the newest commit is not applied, as of the last poll. */
  failure: Failure | undefined;
  /** True once the source's deployment record (the stored list of the objects that it deployed) is known to exist. */
  hasDeploymentRecord = false;
  /** The Compose project that a version before 0.2.1 deployed for this source. Set when its objects are adopted. */
  legacyProject: string | undefined;
  /** What this leader has seen of the applied commit's crashes, and has put in the log. */
  crashes = new CrashCount();
  earlyReport: EarlyReport | undefined;
  readonly #generatedSecrets: Record<string, string> = {};
  #status: SourceStatus;
  #storedStatusJson: string;
  #storedBuilds: StoredBuilds;

  constructor(context: SyncContext, source: StoredSource) {
    this.context = context;
    this.#storedBuilds = source.readBuilds();
    const { log } = this.#storedBuilds;
    // An apply ends with its leader.
    this.builds = log?.isRunning ? { ...this.#storedBuilds, log: finishLog(log, "") } : this.#storedBuilds;
    this.#status = source.status;
    this.#storedStatusJson = comparableStatusJson(source.status);
  }

  /** Only this instance writes the status, so this copy is never older than the stored status. */
  get status(): SourceStatus {
    return this.#status;
  }

  isApplied({ revision }: StoredSource, commitId: string): boolean {
    const { applied } = this.#status;
    return applied?.commit.id === commitId && applied.revision === revision;
  }

  previewOptions(source: StoredSource): PreviewOptions {
    const previous = toRecordedObjects(this.#status.objects, this.context.otherSourceStatuses(source));
    return { previous, prunes: source.definition.spec.prune };
  }

  /** What the last sync has asked for, unless an apply has done that. */
  pendingRequest({ once = {}, revision }: StoredSource) {
    return this.#status.applied?.revision === revision ? {} : once;
  }

  /**
   * Adds generated passwords and user names to the values that are masked. Generated domains are skipped, because they
   * are not secret.
   */
  addGeneratedValues(values: DraftDefinition["variables"] = {}): void {
    // `coolifyGeneratorOf` recognises the names of password and user name variables, such as SERVICE_PASSWORD_DB.
    for (const [name, value] of Object.entries(values))
      if (coolifyGeneratorOf(name)) this.#generatedSecrets[name] = value;
  }

  /**
   * Returns the secret values to mask in the status. Users who can see the status are not necessarily allowed to read
   * Secrets.
   */
  valuesToMask({ definition }: StoredSource): Pick<DraftDefinition, "variables"> {
    return { variables: withGenerated(definition.variables, this.#generatedSecrets) };
  }

  update(change: Partial<SourceStatus>): void {
    const status = { ...this.#status, ...change };
    // The user's rights are kept only while a rollback can follow.
    const hasTrialEnded = status.trial === undefined || status.trial.failure?.notRolledBack !== undefined;
    this.#status = hasTrialEnded ? { ...status, trialUser: undefined } : status;
  }

  async store(source: StoredSource): Promise<void> {
    const { clock } = this.context;
    const { builds } = this;
    const text = comparableStatusJson(this.#status);
    if (text === this.#storedStatusJson && builds === this.#storedBuilds) return;
    const status = encodeValue({ ...this.#status, changedAt: rfc3339(clock.now()) });
    const data = builds === this.#storedBuilds ? { status } : { status, builds: encodeValue(builds) };
    await this.#patch(source, data);
    this.#storedStatusJson = text;
    this.#storedBuilds = builds;
  }

  /** Leaves the status alone. Between a build and its apply, it would tell a waiting command that the sync is done. */
  async storeBuilds(source: StoredSource): Promise<void> {
    const { builds } = this;
    if (builds === this.#storedBuilds) return;
    await this.#patch(source, { builds: encodeValue(builds) });
    this.#storedBuilds = builds;
  }

  async #patch({ name, uid }: StoredSource, data: { status?: string; builds?: string }): Promise<void> {
    const { client } = this.context;
    // Include the UID, so that the patch fails if the source was deleted and re-created under the same name.
    await client.patch(secretKind, secretOfSource(name), "application/merge-patch+json", { metadata: { uid }, data });
  }
}
