/**
 * Gives an invited user's deploy the values that the app runs with. They are in env files, secret files and a shell
 * that only the owner has: a colleague's are for development, and a job's checkout lacks them. What a job does have is
 * there on purpose, so it counts.
 */

import { posix } from "node:path";
import { parseEnvFile, parseRawEnvFile } from "../../../apps/compose/syntax/env_file.ts";
import { overrideFileNames } from "../../../apps/compose/syntax/file_names.ts";
import { type AppDefinition, toFileTree, unsavedBuildValue } from "../../../apps/model/settings/definition.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import type { Cli } from "../../cli.ts";
import { showNotices } from "../../output/events.ts";
import { printable } from "../../output/table.ts";
import { baseName, directoryOf } from "../../path.ts";
import type { ProjectDefinition } from "../definition.ts";
import { projectFiles } from "../files.ts";
import type { TargetWithFiles } from "../target.ts";

/** These steer the command line itself, so they come from the shell. Any editor can write a release. */
const clientVariable = /^((COMPOSE|DOCKER|WHERRY|BUILDX)_|(HOME|PWD|PATH|KUBECONFIG|TERM|NO_COLOR)$)/;

/** `find` reads the project with its saved settings. Throws if a build would lose a value. */
export async function withDeployedEnv(
  cli: Cli,
  { name, deployed, isJob }: { readonly name: string; readonly deployed: AppDefinition; readonly isJob: boolean },
  lookedUp: ProjectDefinition,
  find: (cli: Cli) => Promise<TargetWithFiles>,
): Promise<Cli> {
  const dotEnv = `${directoryOf(lookedUp.paths[0] ?? "")}/.env`;
  const ownDotEnv = parseEnvFile((await projectFiles(cli).readText(dotEnv)) ?? "", dotEnv, cli.env.environment);
  const own = { ...ownDotEnv, ...cli.env.environment };
  const values = Object.entries(deployed.environment ?? {}).filter(
    ([variable]) => !clientVariable.test(variable) && !(isJob && variable in own),
  );
  const kept = Object.fromEntries(values.filter(([, value]) => value !== unsavedBuildValue));
  const replacedFiles = new Map<string, Uint8Array | undefined>();
  const shell = Object.entries(cli.env.environment).filter(([variable]) => isJob || clientVariable.test(variable));
  const environment = { ...Object.fromEntries(shell), ...kept };
  const deployer = { ...cli, env: { ...cli.env, environment }, replacedFiles };
  // Where the deployer's value differs from the app's. A job's is used, and a colleague's is not.
  const differing: string[] = [];
  const replace = async (path: string, directory: string, { format, isOptional }: PrivateFile) => {
    const text = await projectFiles(cli).readText(path);
    const stored = storedFile(deployed, directory, path);
    if (stored === undefined && (isJob || !isOptional)) return;
    const storedText = new TextDecoder().decode(stored);
    if (format === "secret") {
      if (!isJob || text === undefined) replacedFiles.set(path, stored);
      if (stored !== undefined && (text ?? storedText) !== storedText) differing.push(posix.relative(directory, path));
      return;
    }
    // The stored file is resolved here, so that it cannot read the deployer's shell.
    const parse = format === "raw" ? parseRawEnvFile : parseEnvFile;
    const theirs = parse(storedText, path, kept);
    const mine = parse(text ?? "", path, own);
    const lines = Object.entries(theirs)
      .filter(([variable]) => !(isJob && variable in mine) && !/^COMPOSE_(FILE|ENV_FILES)$/.test(variable))
      .map(([variable, value]) => `${variable}=${format === "raw" ? rawValue(value) : quotedValue(value)}\n`);
    replacedFiles.set(path, stored && Buffer.from(lines.join("") + (isJob ? (text ?? "") : "")));
    const running = { ...kept, ...theirs };
    differing.push(...Object.keys(mine).filter((one) => mine[one] !== running[one] && (!isJob || one in theirs)));
  };
  await replace(dotEnv, directoryOf(dotEnv), { format: "env", isOptional: true });
  const { fullProject, settings, paths } = (await find({ ...deployer, warn: async () => {} })).definition;
  if (settings?.files === undefined) requireSameOverride(name, paths, deployed.paths ?? [], isJob);
  for (const [path, file] of privateFilesOf(fullProject))
    if (path !== dotEnv) await replace(path, fullProject.directory, file);

  const storedDotEnv = new TextDecoder().decode(storedFile(deployed, directoryOf(dotEnv), dotEnv));
  const before = { ...parseEnvFile(storedDotEnv, dotEnv, kept), ...deployed.environment };
  const referenced = [...(fullProject.referencedVariables ?? [])];
  const isReplaced = (variable: string) =>
    !clientVariable.test(variable) && ![undefined, unsavedBuildValue, own[variable]].includes(before[variable]);
  const variables = isJob
    ? [...referenced, ...Object.keys(deployed.environment ?? {})].filter(isReplaced)
    : referenced.filter((variable) => own[variable] !== fullProject.environment[variable]);
  differing.push(...variables.filter((variable) => variable in own));

  const isLost = (variable: string) =>
    !(variable in kept) && fullProject.referencedVariables?.has(variable) && !(variable in (settings?.variables ?? {}));
  const [lost] = values.filter(([variable]) => isLost(variable)).map(([variable]) => variable);
  if (lost !== undefined)
    throw new Error(
      printable(
        `nothing was changed, because ${name} was built with a value for ${lost}, which its release does not keep. Save it once with: wherry deploy -e ${lost}=VALUE`,
      ),
    );
  // A saved variable outranks a job's too.
  const names = [...new Set(differing)].filter((one) => !(isJob && one in (settings?.variables ?? {}))).join(", ");
  const note = isJob
    ? `this job's values replace those that ${name} runs with, for: ${names}`
    : `${name} keeps the values that it runs with, and not yours for: ${names}. To change a variable, use: wherry env ${name}`;
  if (names !== "") await showNotices(cli, noteOf`ValuesDiffer: ${printable(note)}`);
  return deployer;
}

const quotedValue = (value: string) => `"${value.replace(/[\\"$]/g, "\\$&").replaceAll("\r", "\\r")}"`;
/** The raw format has no escapes, and a further line could name a variable of the deployer's shell. */
const rawValue = (value: string) => value.replace(/[\r\n]+/g, " ");

/** An override file is often one machine's own, with its values. A job's is in the repository. */
function requireSameOverride(app: string, local: readonly string[], deployed: readonly string[], isJob: boolean) {
  const [own, running] = [local, deployed].map((paths) =>
    paths.map(baseName).find((one) => overrideFileNames.includes(one)),
  );
  if (own === running || (isJob && own !== undefined)) return;
  const problem = own ? `without your ${own}` : `with ${running}, which is not in this directory`;
  throw new Error(
    `nothing was changed, because ${app} runs ${problem}. To deploy without it, add: -f ${baseName(local[0] ?? "")}`,
  );
}

function storedFile({ files, paths = [], origin }: AppDefinition, directory: string, path: string) {
  const relative = posix.relative(directory, path);
  // A file that is mounted from the server is stored with its mount.
  const mounted = origin?.mounts[posix.join(origin.directory, relative)]?.files;
  const base64 = Array.isArray(mounted) ? mounted[0]?.base64 : undefined;
  if (base64 !== undefined) return Uint8Array.fromBase64(base64);
  return toFileTree(files).get(posix.join(posix.dirname(paths[0] ?? ""), relative))?.bytes;
}

interface PrivateFile {
  readonly format: "env" | "raw" | "secret";
  /** If the app runs without such a file, it gets no colleague's either. */
  readonly isOptional: boolean;
}

export function privateFilesOf({ services, secrets }: ProjectDefinition["fullProject"]): Map<string, PrivateFile> {
  const files = new Map<string, PrivateFile>();
  for (const one of Object.values(services).flatMap((service) => listAt(service, "env_file"))) {
    const format = fieldOf(one, "format") === "raw" ? "raw" : "env";
    files.set(String(fieldOf(one, "path") ?? one), { format, isOptional: fieldOf(one, "required") === false });
  }
  for (const { file } of Object.values(secrets))
    if (typeof file === "string") files.set(file, { format: "secret", isOptional: false });
  return files;
}
