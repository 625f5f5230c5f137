/** Finds out how the settings that a container uses decide Django's DEBUG. */
import { posix } from "node:path";
import { trueWords } from "../../compose/source_code/exposures.ts";
import { type DebugRule, turnsOn } from "../../model/record/debug_rules.ts";
import { type ContainerModel, editedText, findFile, findInEnvFiles, mayChangeEnvFiles } from "./container_files.ts";

const settingsVariable = "DJANGO_SETTINGS_MODULE";
const maxImportDepth = 5;

export const pythonCodeOf = (text: string): string => text.replace(/("""|''').*?\1/gs, "").replace(/(^|\s)#.*/g, "$1");

/** `start` is the command line, with the scripts and the configuration files that it names. */
export async function djangoRules(given: ContainerModel, start: string): Promise<DebugRule[]> {
  const directory = /(?:--chdir[ =]|\bcd +)([\w./-]+)/.exec(start)?.[1] ?? ".";
  const container = { ...given, roots: [posix.resolve(given.workingDirectory, directory), ...given.roots] };
  const application = /\b(?:\w+\.)+[wa]sgi\b/.exec(start)?.[0].replaceAll(".", "/").concat(".py");
  const launcherName = application ?? /[\w./-]*manage\.py(?= +runserver)|[\w./-]+\/wsgi\.py/.exec(start)?.[0];
  const launcher = launcherName === undefined ? undefined : await findFile(container, launcherName);
  if (launcher === undefined) return [];
  const launcherCode = pythonCodeOf(launcher.text);
  const module = await settingsModuleOf(container, start, launcherCode);
  if (module === undefined) return [];
  const root = launcher.path.endsWith("/manage.py") ? posix.dirname(launcher.path) : launcher.root;
  const file = await findModule(container, posix.join(root, module.replaceAll(".", "/")));
  const assignment = file && (await decidingAssignment(container, root, file, 0));
  if (file === undefined || assignment === undefined || assignment === "unknown") return [];
  const name = posix.relative(root, assignment.path);
  if (/^(True|1)$/.test(assignment.expression)) {
    const rule = { source: `DEBUG = True in ${name}`, remedy: `set DEBUG = False in ${name}` };
    // A variable that is added later chooses other settings.
    return [container.variables.has(settingsVariable) ? rule : { ...rule, variable: settingsVariable }];
  }
  const reading = variableReadBy(assignment.expression);
  if (reading === undefined || new RegExp(`\\b${reading.variable}=`).test(start)) return [];
  const { variable, onValues, fallback = "" } = reading;
  const inImage = container.imageVariables[variable];
  const code = [launcherCode, file.code, assignment.code].join("\n");
  const envFiles = envFilesLoadedBy(code, [posix.dirname(assignment.path), container.workingDirectory]);
  const inFile = await findInEnvFiles(container, envFiles ?? [], variable);
  const isDefaultUsed = inFile === undefined && envFiles !== undefined && !mayChangeEnvFiles(start);
  const value = inImage ?? (isDefaultUsed ? fallback : inFile?.value);
  const place = inImage !== undefined ? "the Dockerfile" : (inFile?.name ?? name);
  const source = turnsOn(onValues, value) ? `${variable} in ${place}` : undefined;
  return [{ variable, onValues, source, remedy: remedyFor(variable, onValues, name) }];
}

function remedyFor(variable: string, onValues: Reading["onValues"], file: string): string {
  if (Array.isArray(onValues)) {
    const offValue = onValues.includes("") ? "1" : onValues.join() === "1" ? "0" : "False";
    return `set ${variable}=${offValue}`;
  }
  const [offValue] = onValues.except;
  return offValue
    ? `set ${variable}=${offValue}`
    : `give ${variable} an empty value, because ${file} takes any other text for true`;
}

const withParents = (directory: string): string[] =>
  directory === "/" ? [directory] : [directory, ...withParents(posix.dirname(directory))];

/** Returns the paths at which the code may look for its env file, or undefined if it computes the file's name. */
function envFilesLoadedBy(code: string, directories: readonly string[]): string[] | undefined {
  if (!/dotenv|decouple|read_env/.test(code)) return [];
  const literals = [...code.matchAll(/["']([^\s"']*\.env\b[^\s"']*)["']/g)].map(([, name = ""]) => name);
  const hasPath = /(load_dotenv|read_env|RepositoryEnv)\((?!\s*(\)|find_dotenv\(\)|over|verbose))/.test(code);
  if ((hasPath && literals.length === 0) || literals.some((name) => /[{%]|\.$/.test(name))) return undefined;
  const names = [...literals, ".env", "settings.ini"];
  return directories.flatMap(withParents).flatMap((directory) => names.map((name) => posix.resolve(directory, name)));
}

/** Returns undefined if the code chooses the module when it runs. */
async function settingsModuleOf(container: ContainerModel, start: string, launcher: string) {
  const { variables, imageVariables } = container;
  const serverConfiguration = (await findFile(container, "gunicorn.conf.py"))?.text ?? "";
  const inStart = [...start.matchAll(/(?:DJANGO_SETTINGS_MODULE|--settings)[ =]+["']?([^\s"']*)/g)];
  if (inStart.length > 1 || serverConfiguration.includes(settingsVariable)) return undefined;
  const fallback = /setdefault\(\s*["']DJANGO_SETTINGS_MODULE["'],\s*["']([\w.]+)["'],?\s*\)/.exec(launcher)?.[1];
  if (launcher.split(settingsVariable).length > 2 || /environ\[["']DJANGO_SETTINGS/.test(launcher)) return undefined;
  if (inStart[0]) return inStart[0][1];
  if (variables.has(settingsVariable)) return variables.get(settingsVariable);
  const mayComeFromFile = /dotenv|read_env/.test(launcher) || /^\s*(source|\.) /m.test(start);
  return imageVariables[settingsVariable] ?? (mayComeFromFile ? undefined : fallback);
}

interface Module {
  readonly path: string;
  readonly code: string;
}

async function findModule({ read }: ContainerModel, base: string): Promise<Module | undefined> {
  for (const path of [`${base}/__init__.py`, `${base}.py`]) {
    const text = await read(path);
    if (text !== undefined) return { path, code: pythonCodeOf(text) };
  }
  return undefined;
}

type Assignment = Module & { readonly expression: string };

/** Returns the last assignment to DEBUG, or undefined if there is none. One under a condition is "unknown". */
async function decidingAssignment(
  container: ContainerModel,
  root: string,
  file: Module,
  depth: number,
): Promise<Assignment | "unknown" | undefined> {
  if (file.code === editedText || depth > maxImportDepth) return "unknown";
  const lines = file.code.split("\n").filter((line) => line.trim() !== "");
  for (const [index, line] of [...lines.entries()].reverse()) {
    if (/\b(exec|include|setattr|vars)\(|(globals|locals)\(\)[.[]|Dynaconf|import .*\bDEBUG\b/.test(line))
      return "unknown";
    const expression = /^DEBUG\s*(?::\s*bool\s*)?=(?!=)(.*)/.exec(line)?.[1];
    if (expression !== undefined) return { ...file, expression: wholeExpression(expression, lines.slice(index + 1)) };
    if (/(^|[:=;])\s*DEBUG\s*(:\s*bool\s*)?[&|]?=(?!=)/.test(line)) return "unknown";
    const [, before, dots = "", name = ""] = /^(.*?)from\s+(\.*)([\w.]*)\s+import\s+\*/.exec(line) ?? [];
    if (before === undefined) continue;
    const base = dots === "" ? root : posix.join(file.path, "../".repeat(dots.length));
    const imported = await findModule(container, posix.join(base, name.replaceAll(".", "/")));
    const isOptional = lines[index - 1]?.trimEnd() === "try:";
    if (imported === undefined && !isOptional) return "unknown";
    const found = imported && (await decidingAssignment(container, root, imported, depth + 1));
    if (found !== undefined) return before === "" || isOptional ? found : "unknown";
  }
  return undefined;
}

/** Adds the following lines until the brackets are closed. */
function wholeExpression(first: string, following: readonly string[]): string {
  let text = first.trim();
  for (const line of following.slice(0, 10))
    if (text.split(/[([{]/).length > text.split(/[)\]}]/).length) text += line.trim();
  return text;
}

const spellingsOf = (word: string) => [word, word.toUpperCase(), word.charAt(0).toUpperCase() + word.slice(1)];

/** How an expression depends on a variable. `fallback` is the value that it takes without the variable. */
interface Reading {
  readonly variable: string;
  readonly onValues: NonNullable<DebugRule["onValues"]>;
  readonly fallback: string | undefined;
}

function negated(reading: Reading | undefined): Reading | undefined {
  if (reading === undefined) return undefined;
  const { onValues } = reading;
  return { ...reading, onValues: Array.isArray(onValues) ? { except: onValues } : onValues.except };
}

/** Understands the usual ways to read a variable. Any other expression gives undefined. */
function variableReadBy(expression: string): Reading | undefined {
  const text = expression.replace(/^True if (.*) else False$/, "$1");
  const opposite = /^False if (.*) else True$/.exec(text)?.[1] ?? /^not (.*)/.exec(text)?.[1];
  if (opposite !== undefined) return negated(variableReadBy(opposite));
  if (/!=|\bnot in\b/.test(text)) return negated(variableReadBy(text.replace("!=", "==").replace("not in", "in")));
  const tested = /^["'](\w+)["'] in (?:os\.)?environ$/.exec(text)?.[1];
  if (tested !== undefined) return { variable: tested, onValues: { except: [""] }, fallback: undefined };
  const [, calls = "", variable, options = "", rest = ""] =
    /^((?:[\w.]*[([]\s*)+)["'](\w+)["']([^()[\]]*)[)\]]+(.*)$/.exec(text) ?? [];
  if (variable === undefined || !/env|config/i.test(calls)) return undefined;
  const written = /(?:^\s*,|\bdefault\s*=)\s*(?:["'](\w*)["']|(True|1)\b)/.exec(options);
  const fallback = written?.[1] ?? written?.[2];
  const [, methods = "", compared] = /^((?:\.\w+\(\))*)\)*\s*(?:==|in\b)([\s\w"',()[\]{}]+)$/.exec(rest) ?? [];
  if (compared !== undefined && !/\b(and|or|if)\b/.test(compared)) {
    const words = [...compared.matchAll(/["'](\w*)["']/g)].map(([, word = ""]) => word);
    if (words.length === 0) return undefined;
    const onValues = methods.includes("lower") ? words.flatMap(spellingsOf) : words;
    return { variable, onValues, fallback: written?.[1] };
  }
  if (rest !== "") return undefined;
  if (/\bint\b/.test(calls + options)) return { variable, onValues: ["1"], fallback };
  if (/^(bool\()?(os\.)?(getenv|environ(\.get)?)[([]\s*$/.test(calls))
    return { variable, onValues: { except: [""] }, fallback };
  return { variable, onValues: [...new Set(trueWords.flatMap(spellingsOf))], fallback };
}
