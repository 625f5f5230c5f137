/** One source on the leader: checks its repository, applies new commits, and records the result. */
import { applyBundle } from "../deploy/apply.ts";
import { DeployError } from "../deploy/context.ts";
import { type Preview, preview } from "../deploy/preview.ts";
import { rfc3339 } from "../env/clock.ts";
import { secretKind } from "../kinds/core/secret.ts";
import { canonicalJson } from "../lib/json/fields.ts";
import type { SourceContext } from "./context.ts";
import type { Commit } from "./git/git.ts";
import { driftOf, nextInventory, objectKey } from "./inventory.ts";
import {
  type Attempt,
  attemptOf,
  failureOf,
  type LoadedCommit,
  loadCommit,
  newestCommit,
  type RejectedCommit,
  requireNoProblems,
  withoutSecrets,
} from "./load_commit.ts";
import { createdUids, prune } from "./prune.ts";
import type { Failure, SourceObject, SourceStatus } from "./source.ts";
import { SourceError } from "./source_error.ts";
import { secretOfSource } from "./source_secrets.ts";
import { authorizeSource } from "./source_user.ts";
import { encodeValue, type StoredSource } from "./stored_source.ts";

export interface SyncContext extends SourceContext {
  /** Whether another source applies the object. */
  isShared(source: StoredSource, object: SourceObject): boolean;
}

const comparable = ({ changedAt: _, ...status }: SourceStatus) => canonicalJson(JSON.parse(JSON.stringify(status)));

export class SourceSync {
  checkedAt: string | undefined;
  readonly #context: SyncContext;
  /** This object is the status's only writer, so its copy is never older than the stored one. */
  #status: SourceStatus;
  #stored: string;
  #newest: { readonly revision: string; readonly loaded: LoadedCommit | RejectedCommit } | undefined;
  /** The applied commit, which drift is measured against. */
  #current: LoadedCommit | undefined;

  constructor(context: SyncContext, { status }: StoredSource) {
    this.#context = context;
    this.#status = status;
    this.#stored = comparable(status);
  }

  /** Rejects only if the status cannot be stored, or if `signal` is aborted. */
  async poll(source: StoredSource, signal: AbortSignal): Promise<void> {
    const { definition, revision } = source;
    const attempt = attemptOf(this.#context, definition, signal);
    let error: Failure | undefined;
    try {
      await authorizeSource(this.#context, source);
      error = await this.#deploy(source, attempt);
      if (this.#current === undefined) this.#update({ drift: [] });
      else {
        const changes = await this.#preview(attempt, this.#current);
        this.#update(driftOf(changes.changes));
        requireNoProblems(changes);
      }
    } catch (cause) {
      error ??= failureOf(cause, definition);
    }
    signal.throwIfAborted();
    this.checkedAt = rfc3339(this.#context.clock.now());
    if (error !== undefined && error.message !== this.#status.error?.message)
      this.#context.log.warn("a Git source failed", { source: source.name, reason: error.reason });
    this.#update({ revision, error, applying: undefined });
    await this.#store(source);
  }

  async #deploy(source: StoredSource, attempt: Attempt): Promise<Failure | undefined> {
    let commit: Commit | undefined;
    try {
      const loaded = await this.#loadNewest(source, attempt);
      commit = loaded.commit;
      if ("error" in loaded) throw loaded.error;
      const { applied } = this.#status;
      if (applied?.commit.id === commit.id && applied.revision === source.revision) this.#current = loaded;
      else await this.#apply(source, attempt, loaded);
      return this.#status.applied?.error;
    } catch (cause) {
      return failureOf(cause, source.definition, commit);
    }
  }

  async #loadNewest({ name, definition, revision }: StoredSource, attempt: Attempt) {
    const ref = await newestCommit(this.#context, definition, attempt.signal);
    if (this.#newest?.revision !== revision || this.#newest.loaded.commit.id !== ref.commitId)
      this.#newest = { revision, loaded: await loadCommit(this.#context, attempt, name, definition, ref) };
    return this.#newest.loaded;
  }

  #preview(attempt: Attempt, { bundle }: LoadedCommit): Promise<Preview> {
    return preview(attempt, bundle, { previous: this.#status.objects });
  }

  /** If this rejects, the next poll tries again. A completed apply is not repeated, because it may have run a Job. */
  async #apply(source: StoredSource, attempt: Attempt, loaded: LoadedCommit): Promise<void> {
    const { clock, log } = this.#context;
    const { definition, revision } = source;
    const { commit, bundle } = loaded;
    requireNoProblems(await this.#preview(attempt, loaded));
    const { applied: before, objects: previous } = this.#status;
    const onChecked = async () => {
      // If this apply is interrupted, the earlier commit is no longer complete either.
      this.#update({ applying: commit, applied: before && { ...before, revision: "" } });
      await this.#store(source);
    };
    const result = await applyBundle(attempt, bundle, { previous, onChecked }).catch((cause: unknown) => {
      // Admission rejected it in a new namespace. Each retry would create and delete that namespace.
      if (cause instanceof DeployError)
        this.#newest = { revision, loaded: { commit, error: new SourceError("Invalid", cause.message) } };
      throw cause;
    });
    attempt.signal.throwIfAborted();
    const { changes, notes } = result.preview;
    this.#current = loaded;
    this.#update({
      objects: nextInventory(previous, changes, await createdUids(attempt.api, changes)),
      notes: [...loaded.notes, ...notes].slice(0, 50).map((note) => withoutSecrets(note, definition).slice(0, 1000)),
    });
    const retry = `To try again, run: wherry source sync ${source.name}`;
    const failure = result.isOk
      ? await this.#prune(source, attempt, driftOf(changes).removed).catch((cause: unknown) => cause)
      : new SourceError("ApplyFailed", [...result.errors, retry].join("\n"));
    attempt.signal.throwIfAborted();
    const error = failure === undefined ? undefined : failureOf(failure, definition, commit);
    this.#update({ applied: { commit, revision, at: rfc3339(clock.now()), error } });
    log.info("applied a commit", { source: source.name, commit: commit.id, user: definition.user.name });
  }

  async #prune(source: StoredSource, { api }: Attempt, removed: readonly SourceObject[]): Promise<void> {
    if (!source.definition.spec.prune) return;
    const keys = new Set(removed.filter((object) => !this.#context.isShared(source, object)).map(objectKey));
    await prune(
      api,
      this.#status.objects.filter((object) => keys.has(objectKey(object))),
    );
  }

  #update(change: Partial<SourceStatus>): void {
    this.#status = { ...this.#status, ...change };
  }

  async #store({ name, uid }: StoredSource): Promise<void> {
    const { client, clock } = this.#context;
    const text = comparable(this.#status);
    if (text === this.#stored) return;
    const status = encodeValue({ ...this.#status, changedAt: rfc3339(clock.now()) });
    // The UID prevents writing to a new source of the same name.
    const patch = { metadata: { uid }, data: { status } };
    await client.patch(secretKind, secretOfSource(name), "application/merge-patch+json", patch);
    this.#stored = text;
  }
}
