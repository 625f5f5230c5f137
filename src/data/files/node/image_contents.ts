/** Looks at a container's image, to find the directories that a volume can cover without hiding code. */
import { dataKindOf } from "./content.ts";
import { type LayerEntry, type Layers, mapInBatches, readHead } from "./layers.ts";
import type { FoundFile } from "./records.ts";

/** Directories that belong to the system, even if the image leaves them empty. */
const systemDirectory =
  /^(\/(bin|boot|etc|home|lib\w*|mnt|opt|root|sbin|srv|usr(\/(local|share|src|lib))?|var(\/(lib|opt|spool|www))?))?$/;
/** Directories in which a picture of the image is part of the site, and not a sample upload. */
const assetDirectory = /\/(public|static|assets|dist|build|html|www|wwwroot)$/;
const placeholder = /^(\.(git)?keep|\.gitignore|\.empty|\.placeholder|\.htaccess|\.DS_Store|README(\.\w+)?)$/i;
/** An index page that only keeps a web server from listing its directory: empty, a comment, or a refusal. */
const listingGuard = /^\s*(<\?php\s*((\/\/|#).*\s*)?(\?>\s*)?)?$|<title>403 Forbidden</;
const sourceFile = /\.([cm]?[jt]s|py|php|rb|css|jar)$/;
/** A directory with more files of the image counts as code. */
const maxSampleCount = 2000;
const maxListedCount = 50_000;

type Listing = ReadonlyMap<string, LayerEntry & { readonly layer: string }>;

const parentOf = (path: string) => path.slice(0, path.lastIndexOf("/"));
/** For /a/b/c: "", /a and /a/b. */
const ancestorsOf = (path: string) => [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index));

export class ImageContents {
  readonly #layers: Layers;
  readonly #lowerDirectories: readonly string[];
  readonly #listings = new Map<string, Promise<Listing>>();

  constructor(layers: Layers, lowerDirectories: readonly string[]) {
    this.#layers = layers;
    this.#lowerDirectories = lowerDirectories;
  }

  async hasSame(path: string, { name, bytes, modifiedMs }: LayerEntry): Promise<boolean> {
    const original = (await this.#list(parentOf(path))).get(name);
    return original?.bytes === bytes && original.modifiedMs === modifiedMs;
  }

  /** Gives each file that is data its place: its database, or the highest directory without code. */
  async withPlaces(files: readonly FoundFile[]): Promise<FoundFile[]> {
    // Some containers fetch or compile their code as they start.
    const fetched = files.filter(({ path, isFromStart }) => isFromStart && sourceFile.test(path));
    const verdicts = new Map(fetched.flatMap(({ path }) => ancestorsOf(path)).map((directory) => [directory, true]));
    const hasCode = async (directory: string) => {
      const verdict = verdicts.get(directory) ?? (await this.#hasCode(directory));
      verdicts.set(directory, verdict);
      return verdict;
    };
    const placeOf = async ({ path, kind, journalOf }: FoundFile) => {
      if (kind === "database") return { path: journalOf ?? path, isBesideCode: await hasCode(parentOf(path)) };
      // A later version may add a stylesheet to a directory such as public.
      for (const directory of ancestorsOf(path).filter((one) => one === parentOf(path) || !assetDirectory.test(one)))
        if (!(await hasCode(directory))) return { path: directory, isBesideCode: false };
      return { path: parentOf(path) || "/", isBesideCode: true };
    };
    const placed: FoundFile[] = [];
    for (const file of files) placed.push(file.kind === undefined ? file : { ...file, place: await placeOf(file) });
    return placed;
  }

  async #hasCode(top: string): Promise<boolean> {
    if (systemDirectory.test(top) || this.#lowerDirectories.length === 0) return true;
    const directories = [top];
    let count = 0;
    for (const directory of directories)
      for (const { name, type, bytes, layer } of (await this.#list(directory)).values()) {
        const path = `${directory}/${name}`;
        // Laravel compiles its views into that directory.
        if (++count > maxSampleCount || path.endsWith("/storage/framework")) return true;
        if (type === "directory") directories.push(path);
        if (type === "directory" || (type === "file" && placeholder.test(name))) continue;
        if (type !== "file" || assetDirectory.test(top)) return true;
        const head = Buffer.from(await readHead(this.#layers, layer, path));
        if (/^index\.(html?|php)$/.test(name) && bytes <= head.length && listingGuard.test(head.toString())) continue;
        if (sourceFile.test(name) || (bytes > 0 && dataKindOf(path, head) === undefined)) return true;
      }
    return false;
  }

  #list(directory: string): Promise<Listing> {
    const listing = this.#listings.get(directory) ?? this.#merge(directory);
    this.#listings.set(directory, listing);
    return listing;
  }

  /** A deleted file remains as its whiteout, which errs towards code. */
  async #merge(directory: string): Promise<Listing> {
    const name = directory.slice(directory.lastIndexOf("/") + 1);
    if (directory !== "" && !(await this.#list(parentOf(directory))).has(name)) return new Map();
    const listings = await mapInBatches(this.#lowerDirectories.toReversed(), async (layer) =>
      ((await this.#layers.list(layer, directory, maxListedCount)) ?? []).map((entry) => ({ ...entry, layer })),
    );
    return new Map(listings.flat().map((entry) => [entry.name, entry]));
  }
}
