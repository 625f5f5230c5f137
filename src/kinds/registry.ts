import { type AnyKind, isPrimaryVersion } from "./kind.ts";
import { qualifiedResource } from "./meta/status_error.ts";

/**
 * Looks up kinds by URL path, by apiVersion and kind, or by a name that a user types. The constructor registers the
 * built-in kinds. Custom kinds are added and removed with their CRDs (`setCustom`), and do not slow down lookups of
 * built-in kinds.
 */
export class KindRegistry {
  readonly #builtIn: readonly AnyKind[];
  readonly #listeners = new Set<() => void>();
  #custom: readonly AnyKind[] = [];
  /**
   * The API versions that extension API servers currently serve. Some built-in kinds, such as those of metrics.k8s.io,
   * are only fallbacks (`isFallback`). A fallback kind is hidden while its API version is in this set.
   */
  #extensionApiVersions: ReadonlySet<string> = new Set();
  #kinds: readonly AnyKind[] = [];
  #generation = 0;
  #byResource = new Map<string, AnyKind>();
  #byKind = new Map<string, AnyKind>();
  #byName = new Map<string, AnyKind>();

  constructor(kinds: readonly AnyKind[]) {
    this.#builtIn = kinds;
    this.setCustom([]);
  }

  /** All currently served kinds. Each change creates a new array. */
  get kinds(): readonly AnyKind[] {
    return this.#kinds;
  }

  /** Incremented on each change, so that callers can invalidate data that they derived from the kinds. */
  get generation(): number {
    return this.#generation;
  }

  /** Replaces all custom kinds. Kinds that collide with a built-in resource, in any version, are ignored. */
  setCustom(custom: readonly AnyKind[]): void {
    this.#custom = custom;
    this.#rebuild();
  }

  /**
   * Sets the API versions that extension API servers serve. The fallback kinds of those versions are then hidden from
   * every lookup except `byResourceOrFallback`.
   */
  setExtensionApiVersions(apiVersions: ReadonlySet<string>): void {
    const current = this.#extensionApiVersions;
    if (apiVersions.size === current.size && apiVersions.isSubsetOf(current)) return;
    this.#extensionApiVersions = apiVersions;
    this.#rebuild();
  }

  #rebuild(): void {
    this.#generation++;
    this.#byResource = new Map();
    this.#byKind = new Map();
    this.#byName = new Map();
    const builtInResources = new Set(this.#builtIn.map(qualifiedResource));
    const nonConflicting = this.#custom.filter((kind) => !builtInResources.has(qualifiedResource(kind)));
    const visibleBuiltIns = this.#builtIn.filter(
      ({ isFallback, apiVersion }) => !(isFallback && this.#extensionApiVersions.has(apiVersion)),
    );
    this.#kinds = [...visibleBuiltIns, ...nonConflicting].filter((kind) => this.#add(kind));
    for (const listener of this.#listeners) listener();
  }

  /** Calls `listener` after each change, until the returned function is called. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Indexes a kind. Returns false if a kind with the same apiVersion and plural is already registered. */
  #add(kind: AnyKind): boolean {
    const resource = `${kind.apiVersion}/${kind.plural}`;
    if (this.#byResource.has(resource)) return false;
    this.#byResource.set(resource, kind);
    this.#byKind.set(`${kind.apiVersion}/${kind.kind}`, kind);
    for (const name of namesOf(kind)) {
      this.#addName(name, kind);
      if (kind.group === "") continue;
      this.#addName(`${name}.${kind.group}`, kind);
      this.#addName(`${name}.${kind.version}.${kind.group}`, kind);
    }
    return true;
  }

  /**
   * Registers a name for a kind. If two kinds have the same name, the kind that was registered first keeps it. The core
   * group is registered first, so it takes precedence, as in kubectl.
   */
  #addName(name: string, kind: AnyKind): void {
    if (!this.#byName.has(name)) this.#byName.set(name, kind);
  }

  /** Looks up a kind by the parts of its URL: ("apps", "v1", "deployments"). */
  byResource(group: string, version: string, plural: string): AnyKind | undefined {
    return this.#byResource.get(`${group === "" ? version : `${group}/${version}`}/${plural}`);
  }

  /**
   * Like `byResource`, but also finds a fallback kind that an extension API server has replaced. In-process clients use
   * this, because their requests are not proxied to extension API servers.
   */
  byResourceOrFallback(group: string, version: string, plural: string): AnyKind | undefined {
    const isMatchingFallback = (kind: AnyKind) =>
      kind.isFallback === true && kind.group === group && kind.version === version && kind.plural === plural;
    return this.byResource(group, version, plural) ?? this.#builtIn.find(isMatchingFallback);
  }

  /** Looks up a kind by an object's apiVersion and kind: ("apps/v1", "Deployment"). */
  byKind(apiVersion: string, kind: string): AnyKind | undefined {
    return this.#byKind.get(`${apiVersion}/${kind}`);
  }

  /** Looks up a kind by a case-insensitive name: "deploy", "Deployments", "deployment.apps", "deployments.v1.apps". */
  byName(name: string): AnyKind | undefined {
    return this.#byName.get(name.toLowerCase());
  }

  /** The kinds in a category such as "all", with one version of each resource. */
  inCategory(category: string): AnyKind[] {
    return this.kinds.filter((kind) => kind.categories?.includes(category) === true && isPrimaryVersion(kind));
  }

  /** Every name that `byName` accepts, for completion and typo suggestions. */
  names(): string[] {
    return [...this.#byName.keys()];
  }
}

function namesOf(kind: AnyKind): string[] {
  const names = [kind.plural, kind.singular, kind.kind.toLowerCase(), ...(kind.shortNames ?? [])];
  return names.filter((name) => name !== "");
}
