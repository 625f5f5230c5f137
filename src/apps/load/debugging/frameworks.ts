/** Finds the debugging that a container's command and files certainly turn on. */
import { posix } from "node:path";
import { debuggingVariables, trueWords } from "../../compose/source_code/exposures.ts";
import type { DebugRule } from "../../model/record/debug_rules.ts";
import { type ContainerModel, findFile, findInEnvFiles, mayChangeEnvFiles, valueInEnvFile } from "./container_files.ts";
import { djangoRules, pythonCodeOf } from "./django.ts";

export async function debugRulesOf(container: ContainerModel): Promise<DebugRule[]> {
  const { commandLine, imageVariables } = container;
  const scripts = await scriptsOf(container);
  const start = [commandLine, ...scripts].join("\n");
  // A script may choose between a development server and another.
  const certainStart = [commandLine, ...scripts.filter((text) => !/^\s*(else|elif|case)\b/m.test(text))].join("\n");
  const inDockerfile = debuggingVariables(undefined, new Map(Object.entries(imageVariables)));
  return [
    ...inDockerfile.map(({ name, offValue }) => ({ variable: name, source: name, remedy: `set ${name}=${offValue}` })),
    ...(await laravelRules(container, start)),
    ...(await symfonyRules(container, start)),
    ...(await flaskRules(container, certainStart)),
    ...(await djangoRules(container, start)),
  ];
}

/** Returns the scripts and the configuration files that the command names, without their comments. */
async function scriptsOf(container: ContainerModel): Promise<string[]> {
  const names = container.commandLine.match(/[\w./-]+\.(sh|ini|conf)\b(?!\.)|(?<!\S)\.?\/[\w/-]+(?!\S)/g) ?? [];
  const texts: string[] = [];
  for (const name of names) texts.push((await findFile(container, name))?.text ?? "");
  return texts.map((text) => text.replace(/^\s*[#;].*/gm, "").replaceAll("\\\n", " "));
}

async function laravelRules(container: ContainerModel, start: string): Promise<DebugRule[]> {
  const { read, roots, variables, imageVariables } = container;
  if (imageVariables.APP_DEBUG !== undefined || start.includes("APP_DEBUG")) return [];
  if (/\b(cp|mv|ln|envsubst)\b.*\.env\b/.test(start) || /^nginx\b/.test(container.commandLine)) return [];
  const environment = variables.get("APP_ENV") ?? imageVariables.APP_ENV;
  for (const root of roots) {
    // Laravel reads the file of the environment in place of .env.
    const hasOwnFile = environment && (await read(posix.join(root, `.env.${environment}`))) !== undefined;
    const name = hasOwnFile ? `.env.${environment}` : ".env";
    const text = (await read(posix.join(root, name))) ?? "";
    if (!/^(\(?true\)?|1|on|yes)$/i.test(valueInEnvFile(text, "APP_DEBUG") ?? "")) continue;
    // The image may come from a registry, and then only the file shows the framework.
    if (valueInEnvFile(text, "APP_KEY") === undefined && (await read(posix.join(root, "artisan"))) === undefined)
      continue;
    return [{ variable: "APP_DEBUG", source: `APP_DEBUG in ${name}`, remedy: `set APP_DEBUG=false in ${name}` }];
  }
  return [];
}

const isTrue = (value: string | undefined) => trueWords.includes(value?.toLowerCase() ?? "");

/** Symfony's development environments debug, unless APP_DEBUG is set. */
async function symfonyRules(container: ContainerModel, start: string): Promise<DebugRule[]> {
  const { read, variables, imageVariables } = container;
  if (container.isProxy || imageVariables.APP_DEBUG !== undefined) return [];
  if (/APP_(ENV|DEBUG)=/.test(start) || mayChangeEnvFiles(start)) return [];
  const marker = (await findFile(container, "symfony.lock")) ?? (await findFile(container, "config/bundles.php"));
  if (marker === undefined) return [];
  const inRoot = (names: readonly string[]) => names.map((name) => posix.join(marker.root, name));
  // `composer dump-env` writes this file, which replaces the others.
  const isDumped = (await read(posix.join(marker.root, ".env.local.php"))) !== undefined;
  const commonFiles = isDumped ? [] : inRoot([".env.local", ".env"]);
  const inImage = imageVariables.APP_ENV;
  const setting =
    inImage === undefined
      ? await findInEnvFiles(container, commonFiles, "APP_ENV")
      : { name: "the Dockerfile", value: inImage };
  const environment = variables.get("APP_ENV") ?? setting?.value;
  const ownFiles = isDumped ? [] : inRoot([`.env.${environment}.local`, `.env.${environment}`]);
  const debug = await findInEnvFiles(container, [...ownFiles, ...commonFiles], "APP_DEBUG");
  if (debug !== undefined) {
    const rule = { variable: "APP_DEBUG", source: `APP_DEBUG in ${debug.name}`, remedy: "set APP_DEBUG=0" };
    return isTrue(debug.value) ? [rule] : [];
  }
  const onValues = ["dev", "test"];
  const source = setting && onValues.includes(setting.value ?? "") ? `APP_ENV in ${setting.name}` : undefined;
  return [{ variable: "APP_ENV", onValues, overriddenBy: "APP_DEBUG", source, remedy: "set APP_ENV=prod" }];
}

/** A pattern for a call's arguments, with calls in them down to this depth. */
const argumentsPattern = (depth: number): string =>
  depth === 0 ? String.raw`\([^()]*\)` : String.raw`\((?:[^()]|${argumentsPattern(depth - 1)})*\)`;
const runCall = new RegExp(String.raw`^([ \t]*)(\w+|create_app\(\))\.run${argumentsPattern(5)}`, "gm");

async function flaskRules(container: ContainerModel, start: string): Promise<DebugRule[]> {
  const command = /^.*\bflask\b.* run\b.*/m.exec(start)?.[0] ?? "";
  if (command.includes("--no-debug")) return [];
  const flag = /--debug(ger)?\b|\bFLASK_DEBUG=(1|true)\b/i.exec(command)?.[0];
  if (flag !== undefined)
    return [{ source: `${flag} in the start command`, remedy: `remove ${flag} from the start command` }];
  if (command !== "") return flaskVariableRules(container, start, undefined);
  // Gunicorn imports the module, so it never reaches its call of run().
  const programs = start.matchAll(/\bpython[\d.]*(?: +-[uBO]+)* +(?:([\w./-]+\.py)\b|-m +([\w.]+))/g);
  const [, script, module] = [...programs].at(-1) ?? [];
  const name = script ?? module?.replaceAll(".", "/").concat(".py");
  const code = pythonCodeOf((name && (await findFile(container, name))?.text) ?? "");
  const calls = [...code.matchAll(runCall)].filter(
    (call) => isUnconditional(code, call) && call[2] !== "asyncio" && !/use_debugger\s*=\s*False/.test(call[0]),
  );
  if (calls.some(([call]) => /\bdebug\s*=\s*True\s*[,)]/.test(call)))
    return [{ source: `debug=True in ${name}`, remedy: `remove debug=True from ${name}` }];
  const call = calls.find(({ 0: text, 2: app }) => app !== "uvicorn" && !/\b(debug|load_dotenv)\s*=/.test(text));
  if (call === undefined) return [];
  const assignments = code.slice(0, call.index).matchAll(/^([ \t]*)(\w+)\.(?:debug|config\[.DEBUG.\])\s*=(.*)/gm);
  const last = [...assignments].findLast((one) => one[2] === call[2]);
  const isOn = last !== undefined && last[3]?.trim() === "True" && isUnconditional(code, last);
  const assignment = isOn ? last[0].trim() : undefined;
  const ofCode = assignment && { source: `${assignment} in ${name}`, remedy: `remove ${assignment} from ${name}` };
  return flaskVariableRules(container, start, ofCode || undefined);
}

/** Whether the statement is at the top level, or directly below the test for the main module. */
function isUnconditional(code: string, { 1: indentation = "", index }: RegExpExecArray): boolean {
  const outerLines = code.slice(0, index).split("\n");
  const block = outerLines.findLast((line) => line.trim() !== "" && !line.startsWith(indentation));
  return block === undefined || /^(if __name__\s*==\s*\S+|def main\(\).*):\s*$/.test(block);
}

/** Flask's own server takes FLASK_DEBUG from a variable, from .env or from .flaskenv. Without it, `ofCode` decides. */
async function flaskVariableRules(
  container: ContainerModel,
  start: string,
  ofCode: DebugRule | undefined,
): Promise<DebugRule[]> {
  const { imageVariables, variables, workingDirectory } = container;
  const variable = "FLASK_DEBUG";
  if (imageVariables[variable] !== undefined || start.includes(variable) || mayChangeEnvFiles(start)) return [];
  const skipsFiles = isTrue(variables.get("FLASK_SKIP_DOTENV") ?? imageVariables.FLASK_SKIP_DOTENV);
  const paths = skipsFiles ? [] : [".env", ".flaskenv"].map((name) => posix.join(workingDirectory, name));
  const inFile = await findInEnvFiles(container, paths, variable);
  if (inFile === undefined) return ofCode ? [{ ...ofCode, variable }] : [];
  const rule = { variable, source: `${variable} in ${inFile.name}`, remedy: `set ${variable}=0` };
  return isTrue(inFile.value) ? [rule] : [];
}
