/** Compares the annotations, labels, routes and node operations in the source with src/registry/. */
import { isListedKey, registeredKeys } from "../../src/registry/keys.ts";
import { operations } from "../../src/registry/operations.ts";
import { dispatchers, isListedRoute, routes } from "../../src/registry/routes.ts";
import { isTest, lineAt, type SourceFile, type Violation } from "./source.ts";

const isProduct = ({ path }: SourceFile) => !isTest(path) && !/^src\/(sim|registry)\//.test(path);
const mayServe = ({ path }: SourceFile) => /^src\/(api|server|node|cluster\/rpc|console(?!\/app))\//.test(path);

const at = ({ path, code }: SourceFile, index: number, rule: string): Violation => ({
  file: path,
  line: lineAt(code, index),
  rule,
});
const advice = (file: string) => `add it to src/registry/${file}, and run bun scripts/registry_docs.ts`;

const keyPattern = /(?:[\w-]+\.)*wherry\.io\/(?:[\w.-]*\w)?|\bio\.wherry\.[\w.-]*|(?<!apiGroup: )["`]wherry\.io["`]/g;

function checkKeys(file: SourceFile): Violation[] {
  return [...file.code.matchAll(keyPattern)]
    .filter(([key]) => !isListedKey(key))
    .map(({ 0: key, index }) =>
      /\w$/.test(key)
        ? at(file, index, `${key} is not in the registry: ${advice("keys.ts")}`)
        : at(file, index, `a key that is built from ${key} cannot be checked against the registry: write it in full`),
    );
}

/** A string literal, or the name of a constant. */
const expression = String.raw`"[^"\n]*"|\x60[^\x60\n]*\x60|[\w.]+`;
type Resolve = (text: string) => string | undefined;

/** Evaluates expressions that consist of path constants. Those of the file itself take precedence. */
function resolver(files: readonly SourceFile[]): (file: SourceFile) => Resolve {
  const constantsOf = ({ code }: SourceFile): [string, string][] => [
    ...[...code.matchAll(/\bconst (\w+) = ("\/[^"\n]*"|`(?:\/|\$\{\w+Path\})[^`\n]*`);/g)].map(
      ([, name = "", text = ""]): [string, string] => [name, text],
    ),
    ...[...code.matchAll(/\bconst (\w+Paths) = \{([^}]*)\}/g)].flatMap(([, name, body = ""]) =>
      [...body.matchAll(/(\w+): ("\/[^"]*")/g)].map(([, key, text = ""]): [string, string] => [`${name}.${key}`, text]),
    ),
  ];
  const shared = new Map(files.flatMap(constantsOf).filter(([name]) => /Paths?\b/.test(name)));
  return (file) => {
    const own = new Map(constantsOf(file));
    const resolve: Resolve = (text) => {
      if (!/^["`]/.test(text)) {
        const value = own.get(text) ?? shared.get(text);
        return value && resolve(value);
      }
      return text.slice(1, -1).replace(/\$\{([^}]*)\}/g, (_, inner: string) => resolve(inner) ?? ":value");
    };
    return resolve;
  };
}

/** The ways in which a router selects a route. */
const selectors = [
  String.raw`(?:\bapp\.(?<method>get|post|put|patch|delete|all)|(?<![.\w])get(?:Served)?)\(\s*(?<route>${expression})\s*,`,
  String.raw`\bcase (?<route>${expression}):`,
  String.raw`\b(?:pathname|path|route) [!=]== (?<route>${expression})`,
  String.raw`\b(?:pathname|url)\.(?:startsWith|endsWith)\((?<route>${expression})\)`,
  String.raw`\bpath: (?<route>${expression}),\s*(?:async )?handle\b`,
].map((source) => new RegExp(source, "g"));

function checkSelectors(file: SourceFile, resolve: Resolve): Violation[] {
  if (!/\b(Request|Response|Hono|CallerRoute)\b/.test(file.bare)) return [];
  if (dispatchers.some((dispatcher) => dispatcher.file === file.path && dispatcher.cases.source.includes("<method>")))
    return [];
  return selectors
    .flatMap((selector) => [...file.code.matchAll(selector)])
    .flatMap(({ groups = {}, index }) => {
      const [, method = groups.method?.toUpperCase(), path] =
        /^(?:([A-Z]+) )?(\/.*)$/.exec(resolve(groups.route ?? "") ?? "") ?? [];
      // Computed paths are checked by the test of the running router instead.
      if (path === undefined || path.startsWith("/:value") || isListedRoute(path, method)) return [];
      return [at(file, index, `${method ?? "the route"} ${path} is not in the registry: ${advice("routes.ts")}`)];
    });
}

/**
 * Checks every mention of a route. This also covers routers that `selectors` misses, because clients name the route.
 */
function checkMentions(file: SourceFile, resolve: Resolve): Violation[] {
  const fits = (listed: string, path: string) => {
    const segments = listed.split("/");
    return path
      .split("/")
      .every((part, n) => n < segments.length && (part === segments[n] || `${part}/${segments[n]}`.match(/(^|\/):/)));
  };
  return [...file.code.matchAll(/"\/wherry\/v\d[^"\n]*"|`(?:[^`\s]*\/wherry\/v\d|\$\{\w+Path\}\/)[^`\n]*`/g)].flatMap(
    ({ 0: text, index }) => {
      const path = /\/wherry\/v\d[\w/:.-]*/.exec(resolve(text) ?? "")?.[0].replace(/(\/|(?<=\w):value.*)$/, "");
      if (path === undefined || routes.some((route) => fits(route.path, path))) return [];
      return [at(file, index, `the route ${path} is not in the registry: ${advice("routes.ts")}`)];
    },
  );
}

function checkDispatchers(file: SourceFile): Violation[] {
  return dispatchers
    .filter((dispatcher) => dispatcher.file === file.path)
    .flatMap(({ cases, prefix }) => [...file.code.matchAll(cases)].map((match) => ({ match, prefix })))
    .flatMap(({ match: { groups: { method, path } = {}, index }, prefix }) =>
      isListedRoute(prefix + path, method)
        ? []
        : [at(file, index, `${method ?? "the route"} ${prefix}${path} is not in the registry: ${advice("routes.ts")}`)],
    );
}

const operationPattern =
  /\bname: "(?<name>[\w-]+)",\s*allowed: "(?<allowed>\w+)"|: (?:Operation|Download)<[^=]*= \{[^;]*?\bname: "(?<derived>[\w-]+)"(?!,\s*allowed)/g;

function checkOperations(file: SourceFile): Violation[] {
  return [...file.code.matchAll(operationPattern)].flatMap(({ groups = {}, index }) => {
    const { allowed, name = groups.derived } = groups;
    const listed = operations.find((operation) => operation.name === name);
    if (listed === undefined)
      return [at(file, index, `the operation ${name} is not in the registry: ${advice("operations.ts")}`)];
    return allowed === undefined || allowed === listed.allowed
      ? []
      : [at(file, index, `the operation ${name} allows ${allowed}, but the registry says ${listed.allowed}`)];
  });
}

/** Finds the keys, routes and operations that are missing from the registry. */
export function checkRegistered(sources: readonly SourceFile[]): Violation[] {
  const files = sources.filter(isProduct);
  const resolverOf = resolver(files);
  return files.flatMap((file) => {
    const resolve = resolverOf(file);
    return [
      ...checkKeys(file),
      ...checkMentions(file, resolve),
      ...(mayServe(file) ? checkSelectors(file, resolve) : []),
      ...checkDispatchers(file),
      ...checkOperations(file),
    ];
  });
}

/** Finds registry entries that no longer appear in the source. `sources` must be the complete source. */
export function checkStale(sources: readonly SourceFile[]): Violation[] {
  const files = sources.filter(isProduct);
  const text = files.map(({ code }) => code).join("\n");
  const used = new Set(text.match(keyPattern));
  const stale = (file: string, what: string) => ({
    file: `src/registry/${file}`,
    line: 1,
    rule: `${what} is not in the source: update or remove its entry`,
  });
  return [
    ...registeredKeys.filter(({ key }) => !used.has(key.replace(/\*$/, ""))).map(({ key }) => stale("keys.ts", key)),
    ...operations.filter(({ name }) => !text.includes(`"${name}"`)).map(({ name }) => stale("operations.ts", name)),
    ...dispatchers
      .filter(({ file, cases }) => !files.find(({ path }) => path === file)?.code.match(cases))
      .map(({ mount }) => stale("routes.ts", `the dispatcher of ${mount}`)),
  ];
}
