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
import { conversionWebhook } from "./conversion_webhook.ts";

const prefix = collectionPrefix(customResourceDefinitionKind);
const retryMs = 1_000;

interface Known {
  readonly revision: number;
  readonly definition: Observed<CustomResourceDefinition>;
  /** Made when it is first published. */
  kinds?: readonly AnyKind[];
}

export interface DefinitionsOptions {
  readonly storage: ObjectStorage;
  readonly hub: WatchHub;
  readonly kinds: KindRegistry;
  readonly webhooks: WebhookClient;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Definitions that count while the store has none of their names. */
  readonly builtIn?: (() => Promise<readonly Observed<CustomResourceDefinition>[]>) | undefined;
}

/**
 * Keeps the custom kinds of this server's registry as the stored definitions say: by a watch, and by `refresh` for who must not be told of
 * yesterday.
 */
export class Definitions {
  readonly #options: DefinitionsOptions;
  #known = new Map<string, Known>();
  /** Everything up to here is in #known. */
  #revision = 0;
  #published: readonly AnyKind[] = [];
  #engine: SchemaCompiler | undefined;
  /** By the keys that they would have. */
  #builtIn: ReadonlyMap<string, readonly AnyKind[]> | undefined;
  #subscription: Subscription | undefined;
  #closed = false;
  #reading: Promise<void> | undefined;
  #next: Promise<void> | undefined;

  constructor(options: DefinitionsOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the registry is as the store was at the time of the call, or later. Calls that come while one reads share the next
   * reading. Rejects with StoreError when the store does not answer.
   */
  refresh(): Promise<void> {
    if (this.#reading === undefined) return this.#read();
    this.#next ??= this.#reading
      .catch(() => undefined)
      .then(() => {
        this.#next = undefined;
        return this.#read();
      });
    return this.#next;
  }

  close(): void {
    this.#closed = true;
    this.#subscription?.cancel();
  }

  #read(): Promise<void> {
    this.#reading = this.#list().finally(() => {
      this.#reading = undefined;
    });
    return this.#reading;
  }

  async #list(): Promise<void> {
    this.#options.hub.open(prefix);
    const { entries, revision } = await this.#options.storage.list(prefix);
    if (revision >= this.#revision) {
      const before = this.#known;
      this.#known = new Map(
        entries.map(({ key, object, modRevision }) => {
          const old = before.get(key);
          return [key, old?.revision === modRevision ? old : knownOf(object, modRevision, old)];
        }),
      );
      this.#revision = revision;
    }
    if (!this.#closed) this.#subscription ??= this.#follow(revision);
    await this.#publish();
  }

  #follow(revision: number): Subscription {
    return this.#options.hub.subscribe(prefix, revision, {
      event: (event) => {
        if (event.revision <= this.#revision) return;
        if (event.type === "delete") this.#known.delete(event.key);
        else this.#known.set(event.key, knownOf(event.object, event.revision, this.#known.get(event.key)));
        this.#revision = event.revision;
        this.#publish().catch((error: unknown) => this.#failed(error));
      },
      ended: () => {
        this.#subscription = undefined;
        this.#again();
      },
    });
  }

  #failed(error: unknown): void {
    this.#options.log.warn("cannot read the CustomResourceDefinitions", { error: describeError(error) });
    this.#again();
  }

  #again(): void {
    if (this.#closed) return;
    this.#options.clock.schedule(retryMs, () => {
      if (!this.#closed) this.refresh().catch((error: unknown) => this.#failed(error));
    });
  }

  /** Puts the kinds of all known definitions into the registry, if that changes anything. */
  async #publish(): Promise<void> {
    const isNew = ({ kinds }: Known) => kinds === undefined;
    if (
      this.#engine === undefined &&
      [...this.#known.values()].some((one) => isNew(one) && needsCompiler(one.definition.spec))
    )
      this.#engine = await loadSchemaCompiler();
    this.#builtIn ??= await this.#loadBuiltIn();
    const stored = [...this.#known.values()].flatMap((one) => {
      one.kinds ??= this.#made(one.definition);
      return one.kinds;
    });
    const standIns = [...this.#builtIn].flatMap(([key, kinds]) => (this.#known.get(key)?.kinds?.length ? [] : kinds));
    const kinds = [...stored, ...standIns];
    const before = this.#published;
    if (kinds.length === before.length && kinds.every((kind, index) => kind === before[index])) return;
    this.#published = kinds;
    this.#options.kinds.setCustom(kinds);
  }

  async #loadBuiltIn(): Promise<ReadonlyMap<string, readonly AnyKind[]>> {
    const definitions = (await this.#options.builtIn?.()) ?? [];
    return new Map(
      definitions.map((definition) => [
        objectKey(customResourceDefinitionKind, undefined, definition.metadata.name),
        customKinds(definition, { loadCompiler: loadSchemaCompiler }),
      ]),
    );
  }

  #made(definition: Observed<CustomResourceDefinition>): readonly AnyKind[] {
    try {
      const converter = conversionWebhook(definition, this.#options.webhooks, this.#options.random);
      return customKinds(definition, { compiler: this.#engine, converter });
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

function knownOf(object: StoredObject, revision: number, before: Known | undefined): Known {
  // What stands under this prefix was checked against the definition's descriptors when it was written.
  const definition = object as unknown as Observed<CustomResourceDefinition>;
  // New kinds end watches, and are published anew: a condition that changes is no reason.
  const kinds = before && servesSame(before.definition, definition) ? before.kinds : undefined;
  return { revision, definition, ...(kinds ? { kinds } : {}) };
}

function servesSame(a: Observed<CustomResourceDefinition>, b: Observed<CustomResourceDefinition>): boolean {
  const relevant = ({ metadata, status }: typeof a) => [
    metadata.uid,
    metadata.generation,
    metadata.deletionTimestamp !== undefined,
    status.acceptedNames,
    status.conditions
      ?.filter(({ type }) => type === "NamesAccepted" || type === "Established")
      .map((one) => one.status),
  ];
  return sameValue(relevant(a), relevant(b));
}
