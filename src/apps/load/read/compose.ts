import { posix } from "node:path";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { usesProcfile } from "../../compose/dockerfile_app.ts";
import type { ServiceBuild } from "../../compose/pods/service_builds.ts";
import { normalisedProjectName } from "../../compose/project/namespace.ts";
import type { Project } from "../../compose/project/project.ts";
import { withRunningGuests } from "../../compose/project/selection.ts";
import { ComposeError, MissingFileError } from "../../compose/syntax/compose_error.ts";
import { DeployError } from "../../model/api/context.ts";
import { decodeExactly, decodeText } from "../../model/api/text.ts";
import { type DeployInput, failedRead, type ReadResult, type SourceCode } from "../../model/deploy_input.ts";
import { locationOf } from "../../model/objects/location.ts";
import { type AppFiles, mainHostOf, readAppProject } from "./app_project.ts";
import { convertApp, readResultOf } from "./convert.ts";
import { dockerfileAppVariables } from "./generated.ts";
import { fieldLines } from "./lines.ts";
import { imagesOrPlaceholders, withProjectRelativePaths } from "./project_relative_paths.ts";
import { generateFor } from "./source_code.ts";
import { TreeFiles, withRelativePaths } from "./tree_files.ts";
import { variablesIn } from "./variables.ts";

/**
 * Converts the Compose files at `paths` to Kubernetes objects. The result lists the variables and missing files even if
 * the conversion fails.
 */
export async function readCompose(input: DeployInput, paths: readonly string[]): Promise<ReadResult> {
  const texts = new Map(
    paths.map((path) => [path, decodeExactly(path, input.files.get(path)?.bytes ?? new Uint8Array())]),
  );
  const files = new TreeFiles(input.files, input.origin);
  const envFile = (paths[0] ?? "").replace(/[^/]*$/, ".env");
  const read = async () => {
    // A "guest" is a service that runs in another service's pod. A running guest is kept even if its profile is
    // inactive.
    const project = withRunningGuests(
      await readNamedProject(input, appFilesOf(input, texts, files)),
      input.running ?? [],
    );
    return convert(input, project, paths.join(", "), files);
  };
  const missingRequiredFiles: string[] = [];
  const result = await read().catch((error: unknown) => {
    if (!(error instanceof ComposeError || error instanceof DeployError)) throw error;
    if (error instanceof MissingFileError) missingRequiredFiles.push(posix.relative(files.root, error.path));
    const field = error instanceof ComposeError ? error.field : undefined;
    return failedRead(
      withFileLocation(withRelativePaths(error.message).replace(/:$/, ""), field, texts),
      error.consoleText,
    );
  });
  const includedYamlTexts = [...files.texts].flatMap(([path, text]) => (/\.ya?ml$/.test(path) ? [text] : []));
  return {
    ...result,
    variables: variablesIn(
      [...texts.values(), ...includedYamlTexts],
      files.texts.get(envFile) ?? "",
      mainHostOf(input),
    ).map((one) =>
      one.name in (input.environment ?? {}) ? { ...one, isNeeded: false, fallback: undefined, isInEnvFile: true } : one,
    ),
    missingFiles: [...missingRequiredFiles, ...files.missingMounts],
    requestedPaths: files.requestedPaths,
    // If the project builds an image, report no unused files, because the build may read any of them.
    unusedFiles: result.builds?.length
      ? []
      : [...input.files.keys()].filter((path) => !texts.has(path) && !files.isUsed(path)),
  };
}

/** Converts a Dockerfile to the objects of an app. With `code`, the Dockerfile at `path` is generated first. */
export async function readDockerfileApp(input: DeployInput, path: string, code?: SourceCode): Promise<ReadResult> {
  const files = new TreeFiles(input.files, input.origin);
  const name = input.project || input.defaultProject;
  let text = new TextDecoder().decode(input.files.get(path)?.bytes);
  const known = () => ({
    variables: dockerfileAppVariables({ ...input, dockerfile: { text } }),
    code: code && { ...code, app: normalisedProjectName(name ?? "") },
  });
  try {
    const generated = code && generateFor(input, code);
    text = generated?.dockerfile ?? text;
    const project = await readAppProject(
      appFilesOf(input, new Map([[path, text]]), files, true, generated?.notes),
      name,
      input,
    );
    const result = await convert(input, project, path, files);
    const notes = [...(generated?.summary ?? []), ...result.notes];
    const procfile = usesProcfile(path, input) ? [posix.join(path, "../Procfile")] : [];
    return { ...result, ...known(), generated, notes, requestedPaths: [...files.requestedPaths, ...procfile] };
  } catch (error) {
    if (error instanceof ComposeError || error instanceof DeployError)
      return { ...failedRead(error.message, error.consoleText), ...known() };
    throw error;
  }
}

/** `texts` are the tree's Compose files or its Dockerfile, by relative path. */
export function appFilesOf(
  input: DeployInput,
  texts: ReadonlyMap<string, string>,
  files: TreeFiles,
  isDockerfileApp = false,
  notes?: readonly Note[],
): AppFiles {
  const isBeside = (name: string) => [...texts.keys()].some((path) => input.files.has(path.replace(/[^/]*$/, name)));
  const [hasEnvFile, hasArtisan] = [".env", "artisan"].map(isBeside);
  const procfile = input.files.get(posix.join([...texts.keys()][0] ?? "", "../Procfile"));
  const procfileText = procfile && decodeText(procfile.bytes);
  return {
    sources: [...texts].map(([path, text]) => ({ path: posix.join(files.root, path), text })),
    dockerfileApp: isDockerfileApp ? { root: files.root, hasEnvFile, hasArtisan, procfileText, notes } : undefined,
    environment: { PWD: ".", ...input.environment },
    directory: input.origin?.directory,
    files,
  };
}

async function convert(input: DeployInput, project: Project, source: string, files: TreeFiles): Promise<ReadResult> {
  const images = input.keptImages ?? imagesOrPlaceholders(project, input);
  const { files: _, ...settings } = input;
  const options = { images, earlier: input.earlier };
  const converted = await convertApp(project, { files, directories: files }, settings, options, input.previewOf);
  const { notes, builds } = converted;
  const isBuiltHere = ({ service }: ServiceBuild) => Object.hasOwn(images, service);
  return {
    ...readResultOf(project, converted, source),
    builds: input.keptImages ? [] : builds.filter(isBuiltHere).map(withProjectRelativePaths),
    keptBuilds:
      input.keptImages &&
      Object.fromEntries(
        builds.map(({ service, build }) => [service, JSON.stringify([build, project.dockerfile?.text])]),
      ),
    notes: [
      ...notes.map((one) => ({
        ...one,
        text: withRelativePaths(one.text),
        values: one.values?.map(withRelativePaths),
      })),
      ...builds
        .filter((build) => !isBuiltHere(build) && !input.keptImages)
        .map(
          ({ image }) =>
            noteOf`NotBuilt: ${image} is not built here, so the servers use the image that they have or can pull`,
        ),
    ],
  };
}

async function readNamedProject(input: DeployInput, app: AppFiles): Promise<Project> {
  const read = (name: string | undefined) => readAppProject(app, name, input);
  const project = await read(input.project);
  const hasExplicitName =
    input.project ||
    !project.directory.endsWith(`/${project.name}`) ||
    app.sources.some(({ text }) => /^name\s*:/m.test(text));
  const name = normalisedProjectName((hasExplicitName ? project.name : input.defaultProject) ?? "");
  if (name === "")
    throw new DeployError(
      "the project has no name with a letter or digit: enter one, or add a line such as name: shop",
    );
  return name === project.name ? project : read(name);
}

/** Adds the file and line of the key `field` to a message. */
function withFileLocation(message: string, field: string | undefined, texts: ReadonlyMap<string, string>): string {
  if (field === undefined) return message;
  const topLevelEntry = /^[^.]+\.[^.[]+/.exec(field)?.[0] ?? field;
  const filesWithFieldLines = [...texts].map(([source, text]) => ({ source, lines: fieldLines(text)[0] ?? {} }));
  const file =
    filesWithFieldLines.findLast(({ lines }) => field in lines) ??
    filesWithFieldLines.find(({ lines }) => topLevelEntry in lines);
  return file === undefined ? message : `${locationOf(file, field)}: ${message}`;
}
