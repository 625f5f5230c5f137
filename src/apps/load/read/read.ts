import { DeployError } from "../../model/api/context.ts";
import { decodeExactly } from "../../model/api/text.ts";
import {
  type DeployInput,
  failedRead,
  fileTreeProblem,
  type ParsedObject,
  type ReadResult,
} from "../../model/deploy_input.ts";
import { limits } from "../../model/objects/input_limits.ts";
import { appKindOf, checkSettings } from "../../model/settings/schema.ts";
import { readCompose, readDockerfileApp } from "./compose.ts";
import { readManifests } from "./manifests.ts";
import { selectInput } from "./select.ts";

/**
 * Parses Compose files or manifests in the current process. It limits the size of the result, but not the time or
 * memory that parsing takes.
 */
export async function readInput(input: DeployInput): Promise<ReadResult> {
  try {
    const problem = fileTreeProblem(input.files);
    if (problem !== undefined) return failedRead(problem);
    const { type, paths, notes, isDockerfileApp, ambiguity, code } = selectInput(input);
    checkSettings(input, appKindOf({ type, isDockerfileApp }));
    const result = isDockerfileApp
      ? await readDockerfileApp(input, paths[0] ?? "", code)
      : await (type === "compose" ? readCompose : readAllManifests)(input, paths);
    checkSize(result.objects);
    return {
      ...result,
      type,
      paths,
      isDockerfileApp,
      ambiguity,
      notes: [...notes, ...result.notes].slice(0, limits.objects),
    };
  } catch (error) {
    if (error instanceof DeployError) return failedRead(error.message, error.consoleText);
    if (error instanceof RangeError)
      return failedRead("the files are nested too deeply, refer to each other in a cycle, or expand to too much text");
    throw error;
  }
}

async function readAllManifests({ files }: DeployInput, paths: readonly string[]): Promise<ReadResult> {
  const objects: ParsedObject[] = [];
  for (const path of paths)
    objects.push(...(await readManifests(path, decodeExactly(path, files.get(path)?.bytes ?? new Uint8Array()))));
  if (objects.length === 0) throw new DeployError(`there are no objects in ${paths.join(", ")}`);
  return {
    objects,
    notes: [],
    variables: [],
    missingFiles: [],
    unusedFiles: [...files.keys()].filter((path) => !paths.includes(path)),
  };
}

function checkSize(objects: readonly ParsedObject[]): void {
  if (objects.length > limits.objects)
    throw new DeployError(`the files define ${objects.length} objects, and the limit is ${limits.objects}: split them`);
  let bytes = 0;
  const visit = (value: unknown, depth: number, source: string): void => {
    if (depth > limits.depth) throw new DeployError(`${source} is nested more than ${limits.depth} levels deep`);
    bytes += typeof value === "string" ? value.length + 4 : 4;
    if (bytes > limits.objectBytes)
      throw new DeployError(`the objects are larger than ${limits.objectBytes >> 20} MiB in total: split them`);
    if (typeof value !== "object" || value === null) return;
    for (const [key, inner] of Object.entries(value)) {
      bytes += key.length;
      visit(inner, depth + 1, source);
    }
  };
  for (const { object, source } of objects) visit(object, 0, source);
}
