/** Finds the debugging that a container's command and files certainly turn on. */
import { posix } from "node:path";
import { debuggingVariables } from "../../compose/source_code/exposures.ts";
import { type ContainerModel, findFile, valueInEnvFile } from "./container_files.ts";
import { djangoRules, pythonCodeOf } from "./django.ts";
import type { DebugRule } from "./rule.ts";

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

async function flaskRules(container: ContainerModel, start: string): Promise<DebugRule[]> {
  const command = /^.*\bflask\b.* run\b.*/m.exec(start)?.[0] ?? "";
  const flag = /--debug(ger)?\b|\bFLASK_DEBUG=(1|true)\b/i.exec(command)?.[0];
  if (flag !== undefined && !command.includes("--no-debug"))
    return [{ source: `${flag} in the start command`, remedy: `remove ${flag} from the start command` }];
  // Gunicorn imports the module, so it never reaches its call of run().
  const programs = start.matchAll(/\bpython[\d.]*(?: +-[uBO]+)* +(?:([\w./-]+\.py)\b|-m +([\w.]+))/g);
  const [, script, module] = [...programs].at(-1) ?? [];
  const name = script ?? module?.replaceAll(".", "/").concat(".py");
  const code = pythonCodeOf((name && (await findFile(container, name))?.text) ?? "");
  // The call is at the top level, or directly below the test for the main module.
  const calls = code.matchAll(/^([ \t]*)(?:\w+|create_app\(\))\.run\((?:[^()]|\([^()]*\))*\)/gm);
  const isOn = [...calls].some(({ 0: call, 1: indentation = "", index }) => {
    const outerLines = code.slice(0, index).split("\n");
    const block = outerLines.findLast((line) => line.trim() !== "" && !line.startsWith(indentation));
    const isUnconditional = block === undefined || /^(if __name__\s*==\s*\S+|def main\(\).*):\s*$/.test(block);
    const hasDebugger = /\bdebug\s*=\s*True\s*[,)]/.test(call) && !/use_debugger\s*=\s*False/.test(call);
    return isUnconditional && hasDebugger && !/^\s*asyncio\./.test(call);
  });
  return isOn ? [{ source: `debug=True in ${name}`, remedy: `remove debug=True from ${name}` }] : [];
}
