/** Reads the project's files at the paths at which a container has them. */
import { posix } from "node:path";
import { matchesPart } from "../../builds/context/copy_sources.ts";
import type { FileStep, ImageModel } from "./image_model.ts";

/** Returns undefined if the file is missing. */
export type ReadText = (path: string) => Promise<string | undefined>;

export interface MountedFiles {
  readonly path: string;
  /** Gets "" for the mount itself. */
  readonly read: ReadText;
}

/** A container, as far as the project's files describe it. */
export interface ContainerModel {
  /** Takes an absolute path. A file that a step of the build may have edited has the text `editedText`. */
  readonly read: ReadText;
  readonly workingDirectory: string;
  /** The directories that may be the top of the app's code, with the working directory first. */
  readonly roots: readonly string[];
  readonly commandLine: string;
  /** True for a web server that may have the app's files, but leaves it to another service to run them. */
  readonly isProxy: boolean;
  readonly imageVariables: Readonly<Record<string, string>>;
  readonly variables: ReadonlyMap<string, string | undefined>;
}

export const editedText = "\0";

/** A Dockerfile can make the search for one file take exponential time. */
const maxStepsPerFile = 20_000;

function relativeTo(directory: string, path: string): string | undefined {
  const relative = posix.relative(directory, path);
  return `${relative}/`.startsWith("../") ? undefined : relative;
}

/** Returns the paths from which the step may have copied `path`. */
function sourcesOf({ from, to, isIntoDirectory }: FileStep & { type: "copy" }, path: string): string[] {
  const relative = relativeTo(to, path);
  if (relative === undefined) return [];
  if (relative === "") return isIntoDirectory ? [] : [from];
  const isOwnName = !relative.includes("/") && matchesPart(posix.basename(from), relative);
  return [...(isOwnName ? [posix.join(posix.dirname(from), relative)] : []), posix.join(from, relative)];
}

/** `readContext` takes a path that starts with a slash. */
export function containerReader(image: ImageModel, readContext: ReadText, mounts: readonly MountedFiles[]): ReadText {
  const innermostFirst = mounts.toSorted((a, b) => b.path.length - a.path.length);
  return (wanted) => {
    for (const { path, read } of innermostFirst) {
      const relative = relativeTo(path, wanted);
      if (relative !== undefined) return read(relative);
    }
    let stepCount = 0;
    const readIn = async ({ steps }: ImageModel, path: string): Promise<string | undefined> => {
      for (const step of steps.toReversed()) {
        if (stepCount++ > maxStepsPerFile) return editedText;
        if (step.type === "edit") {
          const isSameDirectory = posix.dirname(step.to) === posix.dirname(path);
          if (isSameDirectory && matchesPart(posix.basename(step.to), posix.basename(path))) return editedText;
          continue;
        }
        for (const source of sourcesOf(step, path)) {
          const text = await (step.stage ? readIn(step.stage, source) : readContext(source));
          if (text !== undefined) return text;
        }
      }
      return undefined;
    };
    return readIn(image, wanted);
  };
}

/** Returns the first of the roots that has the file. */
export async function findFile({ roots, read }: ContainerModel, name: string) {
  for (const root of roots) {
    const path = posix.resolve(root, name);
    const text = await read(path);
    if (text !== undefined) return { root, path, text };
  }
  return undefined;
}

export interface EnvFileSetting {
  readonly name: string;
  /** Undefined if the file's text is not known. */
  readonly value: string | undefined;
}

/** Returns the first of the env files that sets the variable, or that may set it. */
export async function findInEnvFiles(
  { read }: ContainerModel,
  paths: readonly string[],
  variable: string,
): Promise<EnvFileSetting | undefined> {
  for (const path of paths) {
    const text = (await read(path)) ?? "";
    const value = valueInEnvFile(text, variable);
    if (value !== undefined || text === editedText) return { name: posix.basename(path), value };
  }
  return undefined;
}

/** Whether the start command may write an env file, or load one that the app's code does not name. */
export const mayChangeEnvFiles = (start: string): boolean =>
  /(\b(cp|mv|ln|sed|envsubst|source)\b|>|(^|[;&])\s*\. ).*\.(flask)?env\b|dump-env/m.test(start);

/** Returns the value that an env file gives the variable. */
export function valueInEnvFile(text: string, name: string): string | undefined {
  const assignments = text.matchAll(/^[ \t]*(?:export[ \t]+)?(\w+)[ \t]*=[ \t]*["']?([^\s"'#]*)/gm);
  return [...assignments].findLast(([, key]) => key === name)?.[2];
}
