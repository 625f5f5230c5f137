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

const baseDirectory = /(^|\/)(bases?)\//;
const partDirectory = /(^|\/)(bases?|overlays|components)\//;

/**
 * Says why a kustomization is applied only by reference. It ignores the other files, because a base's overlay may be
 * broken, removed, or not copied yet.
 */
function whyNotBuilt({ path, directory, references }: Kustomization): string | undefined {
  const isNested = directory.includes("/");
  const [, , part] = (isNested ? partDirectory : baseDirectory).exec(path) ?? [];
  if (part !== undefined) return `it is in a directory named ${part}`;
  return isNested && references.length > 0
    ? `it is nested and refers to ${references[0]}, outside its directory`
    : undefined;
}

/** Names the file that would apply `target`. It is never at the top, where it would replace all other units. */
function fileToAdd(target: string): string {
  const parent = target.slice(0, partDirectory.exec(`${target}/`)?.index ?? 0);
  return parent === ""
    ? `${target.replaceAll("/", "-")}-app/kustomization.yaml with "resources: [../${target}]"`
    : `${parent}/kustomization.yaml with "resources: [${posix.relative(parent, target)}]"`;
}

function plainBaseProblem(path: string): string | undefined {
  const found = baseDirectory.exec(path);
  if (found === null) return undefined;
  const directory = posix.dirname(path);
  const files = `${directory}/kustomization.yaml that lists this file, and ${fileToAdd(directory)}`;
  return `files in a directory named ${found[2]} are applied only through a kustomization. Rename the directory, or add ${files}`;
}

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
    const cause = whyNotBuilt(root);
    if (cause !== undefined)
      return refused(
        root.path,
        `${cause}, so it is applied only if another kustomization names it. To apply it as it is, add ${fileToAdd(root.directory)}. To ignore it, add ${root.directory}.skip`,
      );
    const inputs = allInputsOf(root);
    const base = kustomizations.find(
      (one) =>
        !isWithin(one.path, root.directory) &&
        inputs.includes(one.directory) &&
        whyNotBuilt(one) === undefined &&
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
    const problem = plainBaseProblem(path);
    return [problem === undefined ? { path, file, fingerprint: file.digest } : refused(path, problem)];
  });
}
