import type { Clock } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { customResourceDefinitionKind } from "../../../kinds/apiextensions/custom_resource_definition.ts";
import type { CustomResourceDefinition } from "../../../kinds/apiextensions/definition_messages.ts";
import { needsCompiler, type SchemaCompiler } from "../../../kinds/custom/compiler.ts";
import { customKinds } from "../../../kinds/custom/custom_kind.ts";
import type { AnyKind, Observed } from "../../../kinds/kind.ts";
import { sameValue } from "../../../kinds/machinery/equality.ts";
import type { KindRegistry } from "../../../kinds/registry.ts";
import { loadSchemaCompiler } from "../../schema_compiler.ts";
import type { WebhookClient } from "../../webhook_client.ts";
import type { StoredObject } from "../object.ts";
import { collectionPrefix, objectKey } from "../storage/keys.ts";
import type { ObjectStorage } from "../storage/object_storage.ts";
import type { Subscription, WatchHub } from "../watch/hub.ts";
import { createWebhookConverter } from "./conversion_webhook.ts";

const prefix = collectionPrefix(customResourceDefinitionKind);
const retryMs = 1_000;

interface TrackedDefinition {
  readonly revision: number;
  readonly definition: Observed<CustomResourceDefinition>;
  /** The kinds that the CRD defines. They are created when the CRD is first added to the kind registry. */
  kinds?: readonly AnyKind[];
}

export interface CrdTrackerOptions {
  readonly storage: ObjectStorage;
  readonly hub: WatchHub;
  readonly kinds: KindRegistry;
  readonly webhooks: WebhookClient;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Definitions that are served unless the store has a definition with the same name. */
  readonly loadBuiltIn?: (() => Promise<readonly Observed<CustomResourceDefinition>[]>) | undefined;
}

/**
 * Keeps this server's custom kinds in sync with the stored CustomResourceDefinitions. A watch applies changes in the
 * background. Callers that cannot tolerate stale data call `refresh`.
 */
export class CrdTracker {
  readonly #options: CrdTrackerOptions;
  #definitions = new Map<string, TrackedDefinition>();
  /** The revision up to which `#definitions` is current. */
  #revision = 0;
  #publishedKinds: readonly AnyKind[] = [];
  #compiler: SchemaCompiler | undefined;
  /** The kinds of each built-in CRD, indexed by the store key that the CRD would have if it were stored. */
  #builtInKinds: ReadonlyMap<string, readonly AnyKind[]> | undefined;
  #subscription: Subscription | undefined;
  #closed = false;
  #currentReload: Promise<void> | undefined;
  #nextReload: Promise<void> | undefined;

  constructor(options: CrdTrackerOptions) {
    this.#options = options;
  }

  /**
   * Reloads the CRDs. When this resolves, the kinds reflect every CRD change that was stored before the call. If a
   * reload is already running, one more is queued, and all waiting callers share it. Throws StoreError if the store is
   * unavailable.
   */
  refresh(): Promise<void> {
    if (this.#currentReload === undefined) return this.#startReload();
    this.#nextReload ??= this.#currentReload
      .catch(() => undefined)
      .then(() => {
        this.#nextReload = undefined;
        return this.#startReload();
      });
    return this.#nextReload;
  }

  close(): void {
    this.#closed = true;
    this.#subscription?.cancel();
  }

  #startReload(): Promise<void> {
    this.#currentReload = this.#reload().finally(() => {
      this.#currentReload = undefined;
    });
    return this.#currentReload;
  }

  async #reload(): Promise<void> {
    this.#options.hub.startRetainingEvents(prefix);
    const { entries, revision } = await this.#options.storage.list(prefix);
    if (revision >= this.#revision) {
      const before = this.#definitions;
      this.#definitions = new Map(
        entries.map(({ key, object, modRevision }) => {
          const old = before.get(key);
          return [key, old?.revision === modRevision ? old : trackDefinition(object, modRevision, old)];
        }),
      );
      this.#revision = revision;
    }
    if (!this.#closed) this.#subscription ??= this.#watchDefinitions(revision);
    await this.#publish();
  }

  #watchDefinitions(revision: number): Subscription {
    return this.#options.hub.subscribe(prefix, revision, {
      event: (event) => {
        if (event.revision <= this.#revision) return;
        if (event.type === "delete") this.#definitions.delete(event.key);
        else
          this.#definitions.set(
            event.key,
            trackDefinition(event.object, event.revision, this.#definitions.get(event.key)),
          );
        this.#revision = event.revision;
        this.#publish().catch((error: unknown) => this.#logAndRetry(error));
      },
      ended: () => {
        this.#subscription = undefined;
        this.#scheduleRetry();
      },
    });
  }

  #logAndRetry(error: unknown): void {
    this.#options.log.warn("cannot read the CustomResourceDefinitions", { error: describeError(error) });
    this.#scheduleRetry();
  }

  #scheduleRetry(): void {
    if (this.#closed) return;
    this.#options.clock.schedule(retryMs, () => {
      if (!this.#closed) this.refresh().catch((error: unknown) => this.#logAndRetry(error));
    });
  }

  /** Publishes the kinds of all known definitions to the kind registry, if they have changed. */
  async #publish(): Promise<void> {
    const lacksKinds = ({ kinds }: TrackedDefinition) => kinds === undefined;
    if (
      this.#compiler === undefined &&
      [...this.#definitions.values()].some((one) => lacksKinds(one) && needsCompiler(one.definition.spec))
    )
      this.#compiler = await loadSchemaCompiler();
    this.#builtInKinds ??= await this.#loadBuiltIn();
    const storedKinds = [...this.#definitions.values()].flatMap((one) => {
      one.kinds ??= this.#createKinds(one.definition);
      return one.kinds;
    });
    const builtInKinds = [...this.#builtInKinds].flatMap(([key, kinds]) =>
      this.#definitions.get(key)?.kinds?.length ? [] : kinds,
    );
    const kinds = [...storedKinds, ...builtInKinds];
    const previousKinds = this.#publishedKinds;
    if (kinds.length === previousKinds.length && kinds.every((kind, index) => kind === previousKinds[index])) return;
    this.#publishedKinds = kinds;
    this.#options.kinds.setCustom(kinds);
  }

  async #loadBuiltIn(): Promise<ReadonlyMap<string, readonly AnyKind[]>> {
    const definitions = (await this.#options.loadBuiltIn?.()) ?? [];
    return new Map(
      definitions.map((definition) => [
        objectKey(customResourceDefinitionKind, undefined, definition.metadata.name),
        customKinds(definition, { loadCompiler: loadSchemaCompiler }),
      ]),
    );
  }

  #createKinds(definition: Observed<CustomResourceDefinition>): readonly AnyKind[] {
    try {
      const converter = createWebhookConverter(definition, this.#options.webhooks, this.#options.random);
      return customKinds(definition, { compiler: this.#compiler, converter });
    } catch (error) {
      const { name } = definition.metadata;
      this.#options.log.error("a CustomResourceDefinition is invalid and is not served", {
        name,
        error: describeError(error),
      });
      return [];
    }
  }
}

function trackDefinition(
  object: StoredObject,
  revision: number,
  previous: TrackedDefinition | undefined,
): TrackedDefinition {
  // Safe cast: objects under this prefix were checked against the CustomResourceDefinition schema when they were
  // written.
  const definition = object as unknown as Observed<CustomResourceDefinition>;
  // Reuse the existing kinds unless the CRD's change affects what is served, because replacing a kind in the registry
  // ends all watches on that kind.
  const kinds = previous && servesSameKinds(previous.definition, definition) ? previous.kinds : undefined;
  return { revision, definition, ...(kinds ? { kinds } : {}) };
}

function servesSameKinds(a: Observed<CustomResourceDefinition>, b: Observed<CustomResourceDefinition>): boolean {
  const relevantFields = ({ metadata, status }: typeof a) => [
    metadata.uid,
    metadata.generation,
    metadata.deletionTimestamp !== undefined,
    status.acceptedNames,
    status.conditions
      ?.filter(({ type }) => type === "NamesAccepted" || type === "Established")
      .map((one) => one.status),
  ];
  return sameValue(relevantFields(a), relevantFields(b));
}
