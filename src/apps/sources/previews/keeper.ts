/** Runs on the leader, and creates and removes previews to match the branches. Their own sources deploy them. */
import { describeError } from "../../../env/log.ts";
import { nameSuffix } from "../../../env/random.ts";
import { type Namespace, namespaceKind } from "../../../kinds/core/namespace.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isAlreadyExists, isNotFound } from "../../../kinds/meta/status_error.ts";
import { roleKind } from "../../../kinds/rbac/role.ts";
import { roleBindingKind } from "../../../kinds/rbac/role_binding.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { forkAnnotation, forkNamespace, forkOf } from "../../../wherry_api/storage/fork.ts";
import type { SourceContext } from "../definition/context.ts";
import type { PreviewBranch, PreviewSettings, PreviewState } from "../definition/previews.ts";
import { secretOfSource, sourceSecretType } from "../definition/source_secrets.ts";
import { authorizeSource } from "../definition/source_user.ts";
import { encodeValue, listStoredSources, type StoredSource, signedData } from "../definition/stored_source.ts";
import { PollTrigger } from "../webhooks/poll_trigger.ts";
import { definitionOf, forkRecordOf, type Preview, rightsOf, statusTargetOf } from "./preview_objects.ts";
import { planPreviews } from "./preview_plan.ts";

export interface KeeperContext extends SourceContext {
  triggerPoll(source: StoredSource): void;
}

interface Cluster {
  readonly sources: readonly StoredSource[];
  readonly namespaces: readonly Observed<Namespace>[];
}

const retryMs = 5000;
const idleMs = 3_600_000;
const mergePatch = "application/merge-patch+json";

const ignoring = (isExpected: (error: unknown) => boolean) => (error: unknown) => {
  if (!isExpected(error)) throw error;
};
const isSame = (a: unknown, b: unknown) => equalJson(JSON.parse(JSON.stringify([a])), JSON.parse(JSON.stringify([b])));

/** Everything about a source that its previews depend on. */
const inputsOf = ({ previews, definition, revision, pausedBy, statusTarget, webhook }: StoredSource) =>
  JSON.stringify([previews?.id, definition, revision, pausedBy, statusTarget?.id, webhook?.pushCount]);

export class PreviewKeeper {
  readonly stopped: Promise<void>;
  readonly #context: KeeperContext;
  readonly #trigger = new PollTrigger();
  /** By the UID of each source that has previews. */
  #nextPolls = new Map<string, { readonly inputs: string; readonly atMs: number }>();
  #seenInputs = "";

  constructor(context: KeeperContext, signal: AbortSignal) {
    this.#context = context;
    this.stopped = this.#run(signal);
  }

  update(sources: readonly StoredSource[]): void {
    const inputs = sources.flatMap((source) => (source.previews ? [source.uid, inputsOf(source)] : [])).join();
    if (inputs !== this.#seenInputs) this.#trigger.fire();
    this.#seenInputs = inputs;
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#context;
    for (let lastError = ""; !signal.aborted;) {
      const seenCount = this.#trigger.count;
      const iteration = childAbortController(signal);
      const error = await this.#reconcile(iteration.signal).then(() => "", describeError);
      iteration.abort();
      if (error !== "" && error !== lastError && !signal.aborted)
        log.warn("cannot update previews; retrying", { error });
      lastError = error;
      const waits = [...this.#nextPolls.values()].map(({ atMs }) => atMs - clock.monotonicMs());
      const waitMs = error === "" ? Math.max(100, Math.min(idleMs, ...waits)) : retryMs;
      await this.#trigger.sleep(clock, waitMs, seenCount, signal);
    }
  }

  async #observe(): Promise<Cluster> {
    const { client } = this.#context;
    return { sources: await listStoredSources(client), namespaces: (await client.list(namespaceKind)).items };
  }

  async #reconcile(signal: AbortSignal): Promise<void> {
    const { clock, client } = this.#context;
    const parents = (await listStoredSources(client)).filter(({ previews }) => previews !== undefined);
    const nextPolls = new Map([...this.#nextPolls].filter(([uid]) => parents.some((one) => one.uid === uid)));
    this.#nextPolls = nextPolls;
    for (const parent of parents) {
      const next = nextPolls.get(parent.uid);
      const inputs = inputsOf(parent);
      if (parent.previews === undefined || (next?.inputs === inputs && next.atMs > clock.monotonicMs())) continue;
      const waitMs = await this.#poll(parent, parent.previews, signal);
      nextPolls.set(parent.uid, { inputs, atMs: clock.monotonicMs() + waitMs });
    }
    await this.#removeUnwanted(await this.#observe());
  }

  /** Returns the time until the next poll. */
  async #poll(parent: StoredSource, settings: PreviewSettings, signal: AbortSignal): Promise<number> {
    const { clock } = this.#context;
    const before = parent.previewState?.branches ?? [];
    let stored = parent.previewState;
    const store = async (state: PreviewState) => {
      if (!isSame(state, stored)) await this.#patchSource(parent, { previewState: encodeValue(state) });
      stored = state;
    };
    const problems: string[] = [];
    let waitMs = parent.definition.spec.intervalSeconds * 1000;
    const branches = await this.#plan(parent, settings, signal).catch((error: unknown) => {
      problems.push(describeError(error));
      return before;
    });
    signal.throwIfAborted();
    // The names are stored before anything is created under them, so that the next leader finds them.
    await store({ settingsId: stored?.settingsId ?? "", branches, error: stored?.error });
    const cluster = await this.#observe();
    // Removing first keeps the number of running previews within the limit.
    await this.#removeUnwanted(cluster);
    const stopReason = await this.#stopReason(parent, settings);
    for (const branch of branches.filter(({ state }) => state === "active")) {
      const source = cluster.sources.find(({ name }) => name === branch.name);
      const isOurs = source?.definition.previewOf?.source === parent.name;
      if (source && isOurs && stopReason !== undefined && source.pausedBy === undefined)
        await this.#patchSource(source, { control: encodeValue({ revision: source.revision, pausedBy: parent.name }) });
      if (branches === before) continue;
      waitMs = Math.min(waitMs, Math.max(1000, branch.pushedAtMs + settings.ttlMs - clock.now()));
      const isReady = await this.#ensure({ ...branch, parent, settings }, cluster).catch((error: unknown) => {
        problems.push(`${branch.branch}: ${describeError(error)}`);
        return true;
      });
      if (!isReady) waitMs = Math.min(waitMs, retryMs);
      if (source && isOurs && !before.some(({ name, commit }) => name === branch.name && commit === branch.commit))
        this.#context.triggerPoll(source);
    }
    await store({ settingsId: settings.id, branches, error: problems.join("\n").slice(0, 4000) || undefined });
    return waitMs;
  }

  /** Previews are not updated while the repository may be untrusted. */
  async #stopReason(parent: StoredSource, settings: PreviewSettings): Promise<string | undefined> {
    if (parent.pausedBy !== undefined) return "previews are not updated while the source is paused";
    if (parent.definition.spec.url !== settings.sourceUrl)
      return "the source's URL has changed. An administrator must set --previews again";
    return authorizeSource(this.#context, parent).then(() => undefined, describeError);
  }

  async #plan(parent: StoredSource, settings: PreviewSettings, signal: AbortSignal): Promise<PreviewBranch[]> {
    const stopReason = await this.#stopReason(parent, settings);
    if (stopReason !== undefined) throw new Error(stopReason);
    const { spec, credentials } = parent.definition;
    const remote = await this.#context.git.branches({ url: spec.url, credentials }, signal);
    const { sources, namespaces } = await this.#observe();
    const live = namespaces.flatMap(({ metadata }) => (metadata.deletionTimestamp === undefined ? metadata.name : []));
    const lost = sources.filter(({ name, definition }) => definition.previewOf && !live.includes(name));
    return planPreviews({
      source: parent.name,
      ref: spec.ref,
      settings,
      remote,
      nowMs: this.#context.clock.now(),
      before: parent.previewState?.branches ?? [],
      takenNames: new Set([...sources.map(({ name }) => name), ...namespaces.map(({ metadata }) => metadata.name)]),
      lostNames: new Set(lost.map(({ name }) => name)),
    });
  }

  /** Returns false if an earlier fork of that name is still being deleted. */
  async #ensure(preview: Preview, { sources, namespaces }: Cluster): Promise<boolean> {
    const { client, signingKey, random } = this.#context;
    const { name, parent } = preview;
    const namespace = namespaces.find(({ metadata }) => metadata.name === name);
    let source = sources.find((one) => one.name === name);
    const isForeignNamespace = namespace !== undefined && forkOf(namespace)?.preview?.source !== parent.name;
    if (isForeignNamespace || (source !== undefined && source.definition.previewOf?.source !== parent.name))
      throw new Error(
        `the name ${name} is taken by a namespace or a source that is not this preview. Rename the branch`,
      );
    const isLive = namespace !== undefined && namespace.metadata.deletionTimestamp === undefined;
    if (!isLive && source !== undefined) {
      await this.#deleteSource(source);
      source = undefined;
    }
    const origin = parent.definition.namespace;
    const originLabels = namespaces.find(({ metadata }) => metadata.name === origin)?.metadata.labels;
    const fork = forkNamespace(name, origin, forkRecordOf(preview), originLabels);
    const record = fork.metadata?.annotations?.[forkAnnotation];
    if (namespace === undefined) await client.create(namespaceKind, fork);
    else if (!isLive) return false;
    else if (namespace.metadata.annotations?.[forkAnnotation] !== record)
      await client.patch(namespaceKind, { name }, mergePatch, {
        metadata: { uid: namespace.metadata.uid, annotations: { [forkAnnotation]: record } },
      });
    const definition = definitionOf(preview, signingKey);
    const target = statusTargetOf(preview);
    const control = encodeValue({ revision: nameSuffix(random, 10) });
    const data = { ...signedData(signingKey, name, definition), control };
    if (source === undefined) {
      const { role, bindings } = rightsOf(preview);
      await client.create(roleKind, role).catch(ignoring(isAlreadyExists));
      for (const binding of bindings) await client.create(roleBindingKind, binding).catch(ignoring(isAlreadyExists));
      const secret = { metadata: secretOfSource(name), type: sourceSecretType };
      await client.create(secretKind, {
        ...secret,
        data: { ...data, ...(target && { statusTarget: encodeValue(target) }) },
      });
      return true;
    }
    if (!isSame(source.definition, definition) || source.pausedBy !== undefined) await this.#patchSource(source, data);
    if (source.statusTarget?.id !== target?.id)
      await this.#patchSource(source, { statusTarget: target ? encodeValue(target) : null });
    return true;
  }

  async #removeUnwanted({ sources, namespaces }: Cluster): Promise<void> {
    const wanted = new Set(
      sources.flatMap(({ name: parent, previews, previewState }) =>
        (previews && previewState ? previewState.branches : []).flatMap(({ name, state }) =>
          state === "active" ? `${parent}/${name}` : [],
        ),
      ),
    );
    for (const source of sources) {
      const parent = source.definition.previewOf?.source;
      if (parent !== undefined && !wanted.has(`${parent}/${source.name}`)) await this.#deleteSource(source);
    }
    for (const namespace of namespaces) {
      const { name, uid, deletionTimestamp } = namespace.metadata;
      const parent = forkOf(namespace)?.preview?.source;
      if (parent === undefined || wanted.has(`${parent}/${name}`) || deletionTimestamp !== undefined) continue;
      await this.#context.client
        .delete(namespaceKind, { name }, { preconditions: { uid } })
        .catch(ignoring(isNotFound));
    }
  }

  async #patchSource({ name, uid }: StoredSource, data: Readonly<Record<string, string | null>>): Promise<void> {
    await this.#context.client.patch(secretKind, secretOfSource(name), mergePatch, { metadata: { uid }, data });
  }

  async #deleteSource({ name, uid }: StoredSource): Promise<void> {
    const { client } = this.#context;
    await client.delete(secretKind, secretOfSource(name), { preconditions: { uid } }).catch(ignoring(isNotFound));
  }
}
