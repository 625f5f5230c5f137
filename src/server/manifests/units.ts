/** Decides what a manifests directory applies, without I/O. See DESIGN.md. */
import { posix } from "node:path";

export interface DirectoryFile {
  readonly digest: string;
  /** Only for manifests and kustomization files. */
  readonly bytes?: Uint8Array;
  /** Why the file cannot be read or applied. */
  readonly problem?: string;
}

export interface Unit {
  /** Of the manifest, or of the kustomization's own file. */
  readonly path: string;
  readonly file: DirectoryFile;
  /** Changes if any file of the unit does. */
  readonly fingerprint: string;
}

export const isManifestFile = (path: string) => /\.(ya?ml|json)$/i.test(path);
export const isKustomizationFile = (path: string) => /(^|\/)(kustomization\.ya?ml|Kustomization)$/.test(path);

const isWithin = (path: string, parent: string) => parent === "." || path === parent || path.startsWith(`${parent}/`);

interface Kustomization {
  readonly path: string;
  readonly directory: string;
  /** The paths outside its directory that it names. */
  readonly references: readonly string[];
  readonly isComponent: boolean;
}

/** Does not parse the YAML, because a syntax error in an overlay must not cause its base to be applied alone. */
function readKustomization(path: string, { bytes }: DirectoryFile): Kustomization {
  const directory = posix.dirname(path);
  const text = new TextDecoder().decode(bytes).replace(/(^|\s)#.*/g, "$1");
  const references = (text.match(/(?<![\w.])\.\.(\/[^\s"',\]}]*)?(?![\w.])/g) ?? [])
    .map((reference) => posix.join(directory, reference).replace(/\/$/, ""))
    .filter((reference) => !isWithin(directory, reference));
  return { path, directory, references, isComponent: /^kind:\s*["']?Component\b/m.test(text) };
}

const isInBase = (path: string) => /(^|\/)bases?\//.test(path);
/** Depends only on the path, because a base's overlay may be broken, removed, or not copied yet. */
const mayBeBuilt = ({ path, directory }: Kustomization) => !directory.includes("/") && !isInBase(path);

const unusedProblem =
  "a directory named base, or a nested kustomization, is applied only by reference, and nothing names this one. Put the app in one directory, with a kustomization.yaml at its top that names the overlay to apply. To ignore a directory, add a file NAME.skip beside it";

/** Returns the units in the order of their paths. */
export function unitsOf(files: ReadonlyMap<string, DirectoryFile>): Unit[] {
  const entries = [...files].sort(([a], [b]) => (a < b ? -1 : 1));
  const kustomizations = entries.flatMap(([path, file]) =>
    isKustomizationFile(path) ? readKustomization(path, file) : [],
  );
  const isSkipped = (path: string): boolean =>
    path !== "." &&
    (posix.basename(path).startsWith(".") || files.has(`${path}.skip`) || isSkipped(posix.dirname(path)));
  const inputsOf = ({ directory, references }: Kustomization) => [directory, ...references];

  const allInputsOf = (root: Kustomization) => {
    // A Set's iterator also visits what is added meanwhile.
    const inputs = new Set([root.directory]);
    for (const input of inputs)
      for (const { path, references } of kustomizations)
        if (isWithin(path, input)) for (const reference of references) inputs.add(reference);
    return [...inputs];
  };
  const refused = (path: string, problem: string): Unit => ({
    path,
    file: { digest: "", problem },
    fingerprint: problem,
  });
  const unitOfKustomization = (root: Kustomization, file: DirectoryFile): Unit => {
    if (!mayBeBuilt(root)) return refused(root.path, unusedProblem);
    const inputs = allInputsOf(root);
    const base = kustomizations.find(
      (one) =>
        !isWithin(one.path, root.directory) &&
        inputs.includes(one.directory) &&
        mayBeBuilt(one) &&
        !one.isComponent &&
        !isSkipped(one.path),
    );
    if (base !== undefined)
      return refused(
        root.path,
        `its base ${base.directory} would be applied alone if this file were removed. To prevent that, add a file ${base.directory}.skip`,
      );
    const fingerprint = entries
      .filter(([path]) => inputs.some((input) => isWithin(path, input)))
      .map(([path, { digest }]) => `${path} ${digest}`)
      .join("\n");
    return { path: root.path, file, fingerprint };
  };

  return entries.flatMap(([path, file]): Unit[] => {
    const own = kustomizations.find((one) => one.path === path);
    const isInput = kustomizations.some(
      (other) => other.directory !== own?.directory && inputsOf(other).some((input) => isWithin(path, input)),
    );
    if (isInput || isSkipped(path) || own?.isComponent) return [];
    if (own !== undefined) return [unitOfKustomization(own, file)];
    if (!isManifestFile(path)) return [];
    // A base's files may arrive before its kustomization.
    return [isInBase(path) ? refused(path, unusedProblem) : { path, file, fingerprint: file.digest }];
  });
}
