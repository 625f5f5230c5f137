import type { Clock, Timer } from "../../../env/clock.ts";
import type { KindRegistry } from "../../../kinds/registry.ts";
import { hashOf } from "../etag.ts";
import { type Descriptions, loadDescriptions } from "./descriptions.ts";
import { anyKind } from "./schemas.ts";
import { type DocumentEncoding, definitionsOf } from "./v2.ts";
import { type AggregatedDefinitions, withUniqueNames } from "./v2_aggregated.ts";

/** The encoded definitions of the built-in kinds, and the data needed to encode other definitions. */
interface BuiltIn {
  readonly written: Uint8Array;
  readonly hash: string;
  readonly names: ReadonlySet<string>;
  readonly descriptions: Descriptions;
}

const cacheTtlMs = 60_000;

/**
 * Builds the OpenAPI v2 document in JSON and protobuf. Most of the document describes the built-in kinds, which never
 * change and take 100 ms to encode. Clients that install CRDs fetch the document after each CRD, so the built-in part
 * is cached until a minute after the last request.
 */
export class OpenApiV2Documents {
  readonly #kinds: KindRegistry;
  readonly #clock: Clock;
  readonly #version: string;
  readonly #builtIn = new Map<DocumentEncoding, Promise<BuiltIn>>();
  #cacheExpiry: Timer | undefined;
  readonly #hashes = new Map<DocumentEncoding, string>();
  #generation = 0;

  constructor(kinds: KindRegistry, clock: Clock, version: string) {
    this.#kinds = kinds;
    this.#clock = clock;
    this.#version = version;
  }

  /** The hash of the current document, or undefined if it has not been requested yet. */
  knownHash(form: DocumentEncoding): string | undefined {
    if (this.#generation !== this.#kinds.generation) this.#hashes.clear();
    this.#generation = this.#kinds.generation;
    return this.#hashes.get(form);
  }

  /** Builds the document and its hash. `others` has the definitions of each extension server. */
  async document(
    form: DocumentEncoding,
    others: readonly AggregatedDefinitions[] = [],
  ): Promise<{ readonly bytes: Uint8Array<ArrayBuffer>; readonly hash: string }> {
    const { written, hash: builtInHash, names, descriptions } = await this.#builtInAs(form);
    const { generation } = this.#kinds;
    const customKinds = this.#kinds.kinds.filter((kind) => kind.custom !== undefined);
    const all = Object.entries(definitionsOf(customKinds, descriptions));
    // Skip shared definitions such as ObjectMeta, which the built-in part already has.
    const custom = Object.fromEntries(all.filter(([name]) => !names.has(name)));
    const foreign = others.length === 0 ? {} : withUniqueNames(new Set([...names, ...Object.keys(custom)]), others);
    const added = form.write({ ...custom, ...foreign });
    const hash = hashOf(form.document(`${this.#version} ${builtInHash}`, [added]));
    if (generation === this.#generation && others.length === 0) this.#hashes.set(form, hash);
    return { bytes: form.document(this.#version, [written, added]), hash };
  }

  #builtInAs(form: DocumentEncoding): Promise<BuiltIn> {
    this.#cacheExpiry?.cancel();
    this.#cacheExpiry = this.#clock.schedule(cacheTtlMs, () => this.#builtIn.clear());
    const present = this.#builtIn.get(form);
    if (present) return present;
    const pending = this.#generate(form);
    this.#builtIn.set(form, pending);
    pending.catch(() => this.#builtIn.delete(form));
    return pending;
  }

  async #generate(form: DocumentEncoding): Promise<BuiltIn> {
    const all = await loadDescriptions();
    const builtIn = this.#kinds.kinds.filter((kind) => kind.custom === undefined);
    const definitions = definitionsOf(builtIn, all);
    const written = form.write(definitions);
    const descriptions = { [anyKind]: all[anyKind] };
    return { written, hash: hashOf(written), names: new Set(Object.keys(definitions)), descriptions };
  }
}
