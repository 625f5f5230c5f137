import type { Clock, Timer } from "../../../env/clock.ts";
import type { KindRegistry } from "../../../kinds/registry.ts";
import { hashOf } from "../etag.ts";
import { type Descriptions, loadDescriptions } from "./descriptions.ts";
import { commonFieldsDefinition } from "./schemas.ts";
import { type DocumentEncoding, definitionsOf } from "./v2.ts";
import { type AggregatedDefinitions, mergeWithUniqueNames } from "./v2_aggregated.ts";

/**
 * The built-in part of the document. `names` and `descriptions` are needed later, to add the definitions of custom
 * resources.
 */
interface EncodedBuiltInKinds {
  readonly encoded: Uint8Array;
  readonly hash: string;
  readonly names: ReadonlySet<string>;
  readonly descriptions: Descriptions;
}

const cacheTtlMs = 60_000;

/**
 * Builds the OpenAPI v2 document in JSON and protobuf. Most of the document describes the built-in kinds, which never
 * change and take 100 ms to encode. Clients that install CRDs fetch the document after each CRD, so the built-in part
 * is cached. The cache expires one minute after the last request.
 */
export class OpenApiV2Documents {
  readonly #kinds: KindRegistry;
  readonly #clock: Clock;
  readonly #version: string;
  readonly #builtInCache = new Map<DocumentEncoding, Promise<EncodedBuiltInKinds>>();
  #cacheExpiry: Timer | undefined;
  readonly #hashes = new Map<DocumentEncoding, string>();
  /** The generation of the kind registry for which `#hashes` is valid. */
  #generation = 0;

  constructor(kinds: KindRegistry, clock: Clock, version: string) {
    this.#kinds = kinds;
    this.#clock = clock;
    this.#version = version;
  }

  /** The hash of the current document, or undefined if it has not been requested yet. */
  cachedHash(encoding: DocumentEncoding): string | undefined {
    if (this.#generation !== this.#kinds.generation) this.#hashes.clear();
    this.#generation = this.#kinds.generation;
    return this.#hashes.get(encoding);
  }

  /** Builds the document and its hash. `extensionDefinitions` has the definitions of each extension server. */
  async document(
    encoding: DocumentEncoding,
    extensionDefinitions: readonly AggregatedDefinitions[] = [],
  ): Promise<{ readonly bytes: Uint8Array<ArrayBuffer>; readonly hash: string }> {
    const { encoded, hash: builtInHash, names, descriptions } = await this.#cachedBuiltInKinds(encoding);
    const { generation } = this.#kinds;
    const customKinds = this.#kinds.kinds.filter((kind) => kind.custom !== undefined);
    const customEntries = Object.entries(definitionsOf(customKinds, descriptions));
    // Skip shared definitions such as ObjectMeta, which the built-in part already has.
    const custom = Object.fromEntries(customEntries.filter(([name]) => !names.has(name)));
    const fromExtensions =
      extensionDefinitions.length === 0
        ? {}
        : mergeWithUniqueNames(new Set([...names, ...Object.keys(custom)]), extensionDefinitions);
    const encodedExtras = encoding.encodeDefinitions({ ...custom, ...fromExtensions });
    // Avoid hashing the large built-in part again. Instead, hash a small stand-in document, in which `builtInHash`
    // represents that part.
    const hash = hashOf(encoding.assembleDocument(`${this.#version} ${builtInHash}`, [encodedExtras]));
    if (generation === this.#generation && extensionDefinitions.length === 0) this.#hashes.set(encoding, hash);
    return { bytes: encoding.assembleDocument(this.#version, [encoded, encodedExtras]), hash };
  }

  #cachedBuiltInKinds(encoding: DocumentEncoding): Promise<EncodedBuiltInKinds> {
    this.#cacheExpiry?.cancel();
    this.#cacheExpiry = this.#clock.schedule(cacheTtlMs, () => this.#builtInCache.clear());
    const cached = this.#builtInCache.get(encoding);
    if (cached) return cached;
    const pending = this.#encodeBuiltInKinds(encoding);
    this.#builtInCache.set(encoding, pending);
    pending.catch(() => this.#builtInCache.delete(encoding));
    return pending;
  }

  async #encodeBuiltInKinds(encoding: DocumentEncoding): Promise<EncodedBuiltInKinds> {
    const allDescriptions = await loadDescriptions();
    const builtIn = this.#kinds.kinds.filter((kind) => kind.custom === undefined);
    const definitions = definitionsOf(builtIn, allDescriptions);
    const encoded = encoding.encodeDefinitions(definitions);
    const descriptions = { [commonFieldsDefinition]: allDescriptions[commonFieldsDefinition] };
    return { encoded, hash: hashOf(encoded), names: new Set(Object.keys(definitions)), descriptions };
  }
}
