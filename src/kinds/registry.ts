import { type AnyKind, isStoredVersion } from "./kind.ts";
import { qualifiedResource } from "./meta/status_error.ts";

/**
 * Looks up kinds by URL, by object, or by a name that a user types. Built-in kinds are always present. Custom kinds are
 * added and removed with their CRDs (`setCustom`), and do not slow down lookups of built-in kinds.
 */
export class KindRegistry {
  readonly #builtIn: readonly AnyKind[];
  readonly #listeners = new Set<() => void>();
  #custom: readonly AnyKind[] = [];
  /** What other servers serve in place of kinds that stand in. */
  #replaced: ReadonlySet<string> = new Set();
  #kinds: readonly AnyKind[] = [];
  #generation = 0;
  #byResource = new Map<string, AnyKind>();
  #byKind = new Map<string, AnyKind>();
  #byWord = new Map<string, AnyKind>();

  constructor(kinds: readonly AnyKind[]) {
    this.#builtIn = kinds;
    this.setCustom([]);
  }

  /** A new list each time that something changes. */
  get kinds(): readonly AnyKind[] {
    return this.#kinds;
  }

  /** Goes up with each change: what was derived from the kinds before is old. */
  get generation(): number {
    return this.#generation;
  }

  /** Puts these in the place of all custom kinds. None may have the place of a built-in resource, in whatever version. */
  setCustom(custom: readonly AnyKind[]): void {
    this.#custom = custom;
    this.#arrange();
  }

  /** `apiVersions` are served elsewhere: of them, kinds that only stand in are not found any more, but by `ownResource`. */
  setReplaced(apiVersions: ReadonlySet<string>): void {
    const present = this.#replaced;
    if (apiVersions.size === present.size && apiVersions.isSubsetOf(present)) return;
    this.#replaced = apiVersions;
    this.#arrange();
  }

  #arrange(): void {
    this.#generation++;
    this.#byResource = new Map();
    this.#byKind = new Map();
    this.#byWord = new Map();
    const taken = new Set(this.#builtIn.map(qualifiedResource));
    const free = this.#custom.filter((kind) => !taken.has(qualifiedResource(kind)));
    const present = this.#builtIn.filter(({ standsIn, apiVersion }) => !(standsIn && this.#replaced.has(apiVersion)));
    this.#kinds = [...present, ...free].filter((kind) => this.#add(kind));
    for (const listener of this.#listeners) listener();
  }

  /** Calls `changed` after each change, until the returned function is called. */
  onChange(changed: () => void): () => void {
    this.#listeners.add(changed);
    return () => this.#listeners.delete(changed);
  }

  #add(kind: AnyKind): boolean {
    const resource = `${kind.apiVersion}/${kind.plural}`;
    if (this.#byResource.has(resource)) return false;
    this.#byResource.set(resource, kind);
    this.#byKind.set(`${kind.apiVersion}/${kind.kind}`, kind);
    for (const word of wordsOf(kind)) {
      this.#say(word, kind);
      if (kind.group === "") continue;
      this.#say(`${word}.${kind.group}`, kind);
      this.#say(`${word}.${kind.version}.${kind.group}`, kind);
    }
    return true;
  }

  /** Where two kinds answer to one word, the first wins: core before groups, as kubectl does. */
  #say(word: string, kind: AnyKind): void {
    if (!this.#byWord.has(word)) this.#byWord.set(word, kind);
  }

  /** By what stands in a URL: ("apps", "v1", "deployments"). */
  byResource(group: string, version: string, plural: string): AnyKind | undefined {
    return this.#byResource.get(`${group === "" ? version : `${group}/${version}`}/${plural}`);
  }

  /** The same, also of a kind that stands in while another server has its place: for who is in this process, and asks no other. */
  ownResource(group: string, version: string, plural: string): AnyKind | undefined {
    const standsIn = (kind: AnyKind) =>
      kind.standsIn === true && kind.group === group && kind.version === version && kind.plural === plural;
    return this.byResource(group, version, plural) ?? this.#builtIn.find(standsIn);
  }

  /** By what stands in an object: ("apps/v1", "Deployment"). */
  byKind(apiVersion: string, kind: string): AnyKind | undefined {
    return this.#byKind.get(`${apiVersion}/${kind}`);
  }

  /** By any word of a command line, in any case: "deploy", "Deployments", "deployment.apps", "deployments.v1.apps". */
  byWord(word: string): AnyKind | undefined {
    return this.#byWord.get(word.toLowerCase());
  }

  /** The kinds of a category: "all"; of each resource one version. */
  inCategory(category: string): AnyKind[] {
    return this.kinds.filter((kind) => kind.categories?.includes(category) === true && isStoredVersion(kind));
  }

  /** Every word that byWord knows, for completion and for the nearest word to a typo. */
  words(): string[] {
    return [...this.#byWord.keys()];
  }
}

function wordsOf(kind: AnyKind): string[] {
  const words = [kind.plural, kind.singular, kind.kind.toLowerCase(), ...(kind.shortNames ?? [])];
  return words.filter((word) => word !== "");
}
