/** Looks at a container's image, to find the directories that a volume can cover without hiding code. */
import { dataKindOf, isInSkippedDirectory, storeOf } from "./content.ts";
import { type LayerEntry, type Layers, mapInBatches, readHead } from "./layers.ts";
import { ancestorsOf, parentOf } from "./paths.ts";
import type { FoundFile } from "./records.ts";

/** Directories that belong to the system, even if the image leaves them empty. */
const systemDirectory =
  /^(\/(bin|boot|etc|home|lib\w*|mnt|opt|root|sbin|srv|usr(\/(local|share|src|lib))?|var(\/(lib|opt|spool|www))?))?$/;
/** Directories in which a picture of the image is part of the site, and not a sample upload. */
const assetDirectory = /\/(public|static|assets|dist|build|html|www|wwwroot)$/;
/** Only the image's source files are code there. Node-RED's has its first flows, and its start adds settings.js. */
const dataDirectory = /\/\.?(data|node-red)$/;
const placeholder = /^(\.(git)?keep|\.gitignore|\.empty|\.placeholder|\.htaccess|\.DS_Store|README(\.\w+)?)$/i;
/** An index page that only keeps a web server from listing its directory: empty, a comment, or a refusal. */
const listingGuard = /^\s*(<\?php\s*((\/\/|#).*\s*)?(\?>\s*)?)?$|<title>403 Forbidden</;
const sourceFile = /\.([cm]?[jt]s|py|php|rb|css|jar)$/;
const entryPoint = /\/(main|index|app|server|manage|[aw]sgi)\.([cm]?[jt]s|py|rb|jar)$/;
/** A start may write this many source files into a store, as its settings and themes. */
const maxSettingsCount = 10;
/** A directory with more files of the image counts as code. */
const maxSampleCount = 2000;
const maxListedCount = 50_000;

type Listing = ReadonlyMap<string, LayerEntry & { readonly layer: string }>;

/** `database` is the path that names its database, if it is one of several files. */
export type UnplacedFile = FoundFile & { readonly database?: string | undefined };

export interface PlacedFiles {
  readonly files: FoundFile[];
  /** Returns the outermost directory with data that `path` is, or is in. Only a store's can have code. */
  directoryOf(path: string): FoundFile["place"];
  isInStore(path: string): boolean;
}

/** Some containers fetch or compile their code as they start. A volume there would keep the code of one version. */
function directoriesWithStartCode(files: readonly FoundFile[]): string[] {
  const counts = new Map<string, number>();
  const withCode = new Set<string>();
  for (const { path } of files.filter((file) => file.isFromStart && sourceFile.test(file.path)))
    for (const directory of ancestorsOf(path)) {
      const count = (counts.get(directory) ?? 0) + 1;
      counts.set(directory, count);
      if (count > maxSettingsCount || entryPoint.test(path)) withCode.add(directory);
    }
  return [...withCode].filter((directory) => !dataDirectory.test(directory));
}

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

  /**
   * Gives each file that is data by itself its place: its database, or the highest directory without code. A store's
   * files get theirs from `directoryOf`.
   */
  async withPlaces(files: readonly UnplacedFile[]): Promise<PlacedFiles> {
    const verdicts = new Map(directoriesWithStartCode(files).map((directory) => [directory, true]));
    const rewritten = new Set(files.flatMap(({ path, isFromStart }) => (isFromStart ? [] : path)));
    const highestWithoutCode = async (path: string) => {
      // A later version may add a stylesheet to a directory such as public.
      for (const directory of ancestorsOf(path).filter((one) => one === parentOf(path) || !assetDirectory.test(one))) {
        const hasCode = verdicts.get(directory) ?? (await this.#hasCode(directory, rewritten));
        verdicts.set(directory, hasCode);
        if (!hasCode) return directory;
      }
      return undefined;
    };
    const stores = new Set(files.flatMap(({ path }) => storeOf(path) ?? []));
    const isInStore = (path: string) => ancestorsOf(path).some((one) => stores.has(one));
    const directories = new Map<string, FoundFile["place"]>();
    for (const path of stores)
      directories.set(path, { path, isBesideCode: (await highestWithoutCode(`${path}/`)) === undefined });
    const placeOf = async ({ path, kind, database, isFromStart }: UnplacedFile) => {
      if ((isFromStart || path.endsWith(".pyc")) && kind !== "database") return undefined;
      const directory = await highestWithoutCode(path);
      if (directory !== undefined && !isFromStart && !isInSkippedDirectory(`${directory}/`))
        directories.set(directory, { path: directory, isBesideCode: false });
      if (isInStore(path)) return undefined;
      if (kind === "database") return { path: database ?? path, isBesideCode: directory === undefined };
      if (directory !== undefined) return { path: directory, isBesideCode: false };
      return kind === undefined ? undefined : { path: parentOf(path) || "/", isBesideCode: true };
    };
    const placed: FoundFile[] = [];
    for (const { database, ...file } of files) placed.push({ ...file, place: await placeOf({ ...file, database }) });
    const directoryOf = (path: string) => [...ancestorsOf(path), path].flatMap((one) => directories.get(one) ?? [])[0];
    return { files: placed, directoryOf, isInStore };
  }

  /** A file of the image that the service has `rewritten` is its initial data, unless it is a source file. */
  async #hasCode(top: string, rewritten: ReadonlySet<string>): Promise<boolean> {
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
        if (sourceFile.test(name)) return true;
        const isSample = dataDirectory.test(top) || rewritten.has(path) || dataKindOf(path, head) !== undefined;
        if (bytes > 0 && !isSample) return true;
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
