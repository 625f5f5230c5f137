/**
 * Finds what an app's image and variables would give away to visitors. The generator writes what it has found in the
 * source code as comments, because `wherry env` and a saved copy have only the Dockerfile.
 */
import { frameworkOf, hasGeneratedHeading } from "./generated_dockerfile.ts";

/** What a service's Dockerfile says. */
export interface ImageExposures {
  /** The framework, or else the language, of a generated image. */
  readonly kind?: string | undefined;
  /** The variables that the project reads in place of a standard one, each with that standard variable. */
  readonly aliases: Readonly<Record<string, string>>;
  /** The places in the project that turn debugging on, whatever its variables are. */
  readonly debugSources: readonly string[];
  /** A configuration file whose access rules the image's server does not apply. */
  readonly droppedRules?: string | undefined;
  /** The values that the last stage gives to variables for debugging. */
  readonly environment: Readonly<Record<string, string>>;
}

export const debugAliasComment = (alias: string, variable: string): string => `# Debugging: ${alias} sets ${variable}`;
export const debugSourceComment = (source: string): string => `# Debugging is on: ${source}`;
export const droppedRulesComment = (path: string): string => `# Access rules that do not apply: ${path}`;

export const trueWords = ["1", "true", "t", "yes", "y", "on"];
export const safeEndpoints = ["health", "info", "metrics", "prometheus"];
/** No endpoint has this ID. An empty list would expose Spring Boot's default. */
export const noEndpoint = "none";

export const endpointsIn = (value: string): string[] => value.toLowerCase().match(/[\w*-]+/g) ?? [];

interface DebugVariable {
  readonly name: string;
  /** The generated images that read it. Any other image may. */
  readonly kinds: readonly string[];
  readonly offValue: string;
  isOn(value: string, kind: string | undefined): boolean;
}

const isTrue = (value: string) => trueWords.includes(value.toLowerCase());
const showsStackTraces = (value: string) => /^(always|on.?(trace.?)?param)$/i.test(value);

const debugVariables: readonly DebugVariable[] = [
  {
    name: "APP_DEBUG",
    kinds: ["laravel", "symfony"],
    offValue: "0",
    // Laravel takes any other text for true, even "off".
    isOn: (value, kind) => (kind === "laravel" ? !/^(\(?(false|null|empty)\)?|0|)$/i.test(value) : isTrue(value)),
  },
  { name: "FLASK_DEBUG", kinds: ["python"], offValue: "0", isOn: isTrue },
  // A Django image names the variables that can turn its debugging on, as aliases of this one.
  { name: "DJANGO_DEBUG", kinds: [], offValue: "0", isOn: isTrue },
  { name: "SPRING_H2_CONSOLE_ENABLED", kinds: ["spring"], offValue: "false", isOn: isTrue },
  // Spring reads a hyphen as an underscore or as nothing, and Spring Boot 4 has renamed the setting.
  ...["SERVER_ERROR", "SPRING_WEB_ERROR"]
    .flatMap((prefix) => [`${prefix}_INCLUDE_STACKTRACE`, `${prefix}_INCLUDESTACKTRACE`])
    .map((name) => ({ name, kinds: ["spring"], offValue: "never", isOn: showsStackTraces })),
  {
    name: "MANAGEMENT_ENDPOINTS_WEB_EXPOSURE_INCLUDE",
    kinds: ["spring"],
    offValue: "health",
    isOn: (value) => endpointsIn(value).some((id) => id !== noEndpoint && !safeEndpoints.includes(id)),
  },
];

/** `recipe` is the language of a generated Dockerfile. */
export function imageExposuresOf(dockerfile: string, recipe: string | undefined, hasTarget: boolean): ImageExposures {
  const lines = dockerfile.replace(/\\[ \t]*\r?\n/g, " ").split(/\r?\n/);
  const comments = hasGeneratedHeading(dockerfile) ? lines : [];
  const textsAfter = (prefix: string) =>
    comments.flatMap((line) => (line.startsWith(prefix) ? line.slice(prefix.length).trim() : []));
  const aliases = comments.flatMap((line) => {
    const [, alias, variable] = new RegExp(`^${debugAliasComment("(\\w+)", "(\\w+)")}`).exec(line) ?? [];
    return alias && variable ? [[alias, variable]] : [];
  });
  const lastStage = hasTarget ? [] : lines.slice(lines.findLastIndex((line) => /^\s*FROM\s/i.test(line)) + 1);
  const assignments = lastStage
    .filter((line) => /^\s*ENV\s/i.test(line))
    .flatMap((line) => [...line.replace(/^\s*ENV\s+(\w+)\s+/i, " $1=").matchAll(/\s(\w+)=["']?([^\s"']*)/g)])
    .filter(([, name, value]) => !value?.includes("$") && debugVariables.some((one) => one.name === name));
  return {
    kind: frameworkOf(dockerfile).name ?? recipe,
    aliases: Object.fromEntries(aliases),
    debugSources: textsAfter(debugSourceComment("")),
    droppedRules: textsAfter(droppedRulesComment(""))[0],
    environment: Object.fromEntries(assignments.map(([, name, value]) => [name, value])),
  };
}

/** Returns the variables that certainly turn debugging on, each with a value that turns it off. */
export function debuggingVariables(
  image: ImageExposures | undefined,
  given: ReadonlyMap<string, string | undefined>,
): { readonly name: string; readonly offValue: string }[] {
  const { kind, aliases = {}, environment = {} } = image ?? {};
  const values = new Map([...Object.entries(environment), ...given]);
  return debugVariables.flatMap(({ name, kinds, offValue, isOn }) => {
    const ownNames = Object.keys(aliases).filter((alias) => aliases[alias] === name);
    const names = kind === undefined || kinds.includes(kind) ? [name, ...ownNames] : ownNames;
    return names.filter((one) => isOn(values.get(one)?.trim() ?? "", kind)).map((one) => ({ name: one, offValue }));
  });
}
