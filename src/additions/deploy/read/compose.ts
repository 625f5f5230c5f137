import { pasteMistake } from "../../../lib/yaml/documents.ts";
import { ComposeError } from "../../compose/compose_error.ts";
import { normalisedProjectName } from "../../compose/namespace.ts";
import { composedObjects } from "../../compose/objects.ts";
import { type Project, readProject } from "../../compose/project.ts";
import { inactiveGuests, withRunningGuests } from "../../compose/selection.ts";
import { DeployError } from "../context.ts";
import { locationOf } from "../location.ts";
import { type DeployInput, failedRead, type ReadResult } from "./input.ts";
import { fieldLines } from "./lines.ts";
import { textOf } from "./text.ts";
import { TreeFiles, toVirtualPath, withRelativePaths } from "./tree_files.ts";
import { variablesIn } from "./variables.ts";

/**
 * Converts the Compose files at `paths` to Kubernetes objects. The result lists the variables and missing files even if
 * the conversion fails.
 */
export async function readCompose(input: DeployInput, paths: readonly string[]): Promise<ReadResult> {
  const texts = new Map(paths.map((path) => [path, textOf(path, input.files.get(path)?.bytes ?? new Uint8Array())]));
  const files = new TreeFiles(input.files);
  const envFile = (paths[0] ?? "").replace(/[^/]*$/, ".env");
  const result = await convert(input, texts, files).catch((error: unknown) => {
    if (!(error instanceof ComposeError || error instanceof DeployError)) throw error;
    for (const [path, text] of texts) {
      const mistake = pasteMistake(text);
      if (mistake !== undefined) return failedRead(`${path} is not valid YAML: ${mistake}`);
    }
    return failedRead(withFileLocation(withRelativePaths(error.message).replace(/:$/, ""), texts));
  });
  const included = [...files.texts].flatMap(([path, text]) => (/\.ya?ml$/.test(path) ? [text] : []));
  const missingTexts = [...files.missingTexts].filter((path) => result.problem?.includes(path));
  return {
    ...result,
    variables: variablesIn([...texts.values(), ...included], files.texts.get(envFile) ?? ""),
    missingFiles: [...missingTexts, ...files.missingMounts],
    unusedFiles: [...input.files.keys()].filter((path) => !texts.has(path) && !files.isUsed(path)),
  };
}

async function convert(input: DeployInput, texts: ReadonlyMap<string, string>, files: TreeFiles): Promise<ReadResult> {
  const project = withRunningGuests(await readNamedProject(input, texts, files), input.running ?? []);
  const buildOnlyService = Object.entries(project.services).find(
    ([, { build, image }]) => build !== undefined && !image,
  );
  if (buildOnlyService !== undefined)
    throw new DeployError(
      `services.${buildOnlyService[0]}.build: the cluster does not build Compose services. Build the image with wherry build or push it to a registry, and set image, or run wherry compose up --build on a host with Docker`,
    );
  const { objects, notes, builds, services, declared, generalNotes } = await composedObjects(project, {
    files,
    directories: files,
  });
  const source = [...texts.keys()].join(", ");
  return {
    objects: objects.map((object) => ({ source, object })),
    project: project.name,
    services,
    declared,
    generalNotes,
    inactiveGuests: inactiveGuests(project),
    notes: [
      ...notes.map(withRelativePaths),
      ...builds.map(({ image }) => `${image} is not built here, so the nodes use the image that they have or can pull`),
    ],
    variables: [],
    missingFiles: [],
  };
}

async function readNamedProject(
  input: DeployInput,
  texts: ReadonlyMap<string, string>,
  files: TreeFiles,
): Promise<Project> {
  const sources = [...texts].map(([path, text]) => ({ path: toVirtualPath(path), text }));
  const read = (name: string | undefined) =>
    readProject(sources, {
      environment: { PWD: ".", ...input.variables, ...(name ? { COMPOSE_PROJECT_NAME: name } : {}) },
      profiles: input.profiles ?? [],
      files,
    });
  const project = await read(input.project);
  const hasExplicitName =
    input.project ||
    !project.directory.endsWith(`/${project.name}`) ||
    [...texts.values()].some((text) => /^name\s*:/m.test(text));
  const name = normalisedProjectName((hasExplicitName ? project.name : input.defaultProject) ?? "");
  if (name === "")
    throw new DeployError(
      "the project has no name with a letter or digit: enter one, or add a line such as name: shop",
    );
  return name === project.name ? project : read(name);
}

/** Adds the file and line to a message that starts with a key, such as "services.web.ports: ...". */
function withFileLocation(message: string, texts: ReadonlyMap<string, string>): string {
  const field = /^(?:services|volumes|networks|configs|secrets)\.[^\s:,]+/.exec(message)?.[0];
  if (field === undefined) return message;
  const topLevelEntry = /^[^.]+\.[^.[]+/.exec(field)?.[0] ?? field;
  const all = [...texts].map(([source, text]) => ({ source, lines: fieldLines(text)[0] ?? {} }));
  const file = all.findLast(({ lines }) => field in lines) ?? all.find(({ lines }) => topLevelEntry in lines);
  return file === undefined ? message : `${locationOf(file, field)}: ${message}`;
}
