import { isMap, isPair, isScalar, isSeq, parse, parseDocument, visit } from "yaml";
import { fieldOf } from "../../../lib/record.ts";
import { normalizeLineEndings } from "../../../lib/yaml/text.ts";
import {
  canonicalVariableName,
  coolifyGeneratorOf,
  declaredRoute,
  isCoolifyTemplate,
  refersToDomain,
  variableAliasesIn,
} from "../../compose/project/coolify.ts";
import { templateNameOf } from "../../compose/project/header.ts";
import { declaredDomainOf, mainDomainOf } from "../../compose/project/main_domain.ts";
import { escapeContent } from "../../compose/syntax/interpolation.ts";
import type { Variable } from "../../model/deploy_input.ts";

const maxVariables = 500;
const variableReferencePattern = /\$\$|\$\{([A-Za-z_]\w*)(?::?([-+?])([^}$]*))?|\$([A-Za-z_]\w*)/g;
const fileKeys = ["build", "volumes", "env_file", "label_file", "extends", "include", "file"];
const builtInVariables = ["COMPOSE_PROJECT_NAME", "PWD"];

/**
 * Lists the variables that the Compose files interpolate or pass through to containers, in order of first use. Invalid
 * YAML is tolerated. `host` is the app's main domain.
 */
export function variablesIn(texts: readonly string[], envFile: string, host?: string): Variable[] {
  const inEnvFile = new Set(Array.from(envFile.matchAll(/^[ \t]*(?:export )?(\w+)[ \t]*[=:]/gm), ([, name]) => name));
  const found = new Map<string, Variable>();
  // Coolify is another hosting platform. Its Compose templates use special variables for generated passwords and
  // domains.
  const isCoolify = texts.some(isCoolifyTemplate);
  /** The names that are used somewhere without a default. */
  const withoutDefault = new Set<string>();
  const domainVariables = new Set<string>();
  const withDefault = new Map<string, string>();
  const demanded = new Set<string>();
  const outsideBuilds = new Set<string>();
  const selectingFiles = new Set<string>();
  const addVariable = (name: string, keys: readonly string[], isNeeded: boolean, fallback?: string) => {
    if (!(keys[0] === "services" && keys[2] === "build")) outsideBuilds.add(name);
    if (keys.some((key, at) => fileKeys.includes(key) && at !== 1)) selectingFiles.add(name);
    if (!fallback) withoutDefault.add(name);
    const existing = found.get(name);
    if (builtInVariables.includes(name) || (existing !== undefined && (existing.isNeeded || !isNeeded))) return;
    found.set(name, { name, isNeeded, fallback, isInEnvFile: inEnvFile.has(name) });
  };
  for (const text of texts)
    visit(parseDocument(normalizeLineEndings(text), { uniqueKeys: false, logLevel: "silent" }), {
      Pair: (_, { key, value }, ancestors) => {
        if (!isScalar(key) || key.value !== "environment") return;
        const service = String(ancestors.findLast(isPair)?.key);
        for (const [name, text] of entriesOf(value)) {
          const isDomain = declaredRoute(service, name, text, isCoolify) !== undefined;
          if (isDomain) domainVariables.add(name);
          if (isDomain || (text === null && /^[A-Za-z_]\w*$/.test(name))) addVariable(name, [], false);
        }
      },
      Scalar: (position, { value }, ancestors) => {
        if (position === "key" || typeof value !== "string") return;
        const keys = ancestors.filter(isPair).map(({ key }) => String(key));
        const source = keys.slice(-2).join() === "volumes,content" ? escapeContent(value) : value;
        for (const [, braced, operator, operand, name = braced] of source.matchAll(variableReferencePattern))
          if (name !== undefined) {
            if (operator === "?") demanded.add(name);
            if (operator === "-" && !withDefault.get(name)) withDefault.set(name, operand ?? "");
            addVariable(name, keys, operator !== "-" && operator !== "+", operator === "-" ? operand : undefined);
          }
      },
    });
  // A template's default also applies to the bare references.
  for (const [name, fallback] of templateNameOf(texts[0] ?? "") ? withDefault : []) {
    const variable = found.get(name);
    if (variable?.isNeeded && !demanded.has(name)) found.set(name, { ...variable, isNeeded: false, fallback });
  }
  for (const name of variableAliasesIn(texts.join("\n")).keys()) {
    const variable = found.get(name);
    if (variable !== undefined) found.set(name, { ...variable, isNeeded: false });
  }
  // Variables for the same domain, such as SERVICE_URL_APP and SERVICE_FQDN_APP, share one domain ID.
  const domainIds = new Set([...domainVariables].map(canonicalVariableName));
  const domainIdsInEnvFile = new Set([...inEnvFile].map((name = "") => canonicalVariableName(name)));
  const setByHost = texts.flatMap((text) => mainDomainOf(text)?.names ?? []);
  const [first = ""] = texts;
  const main = domainVariables.size > 0 ? declaredDomainOf(first, servicesIn(first), host) : undefined;
  return [...found.values()]
    .map((variable) => ({
      ...variable,
      ...(!outsideBuilds.has(variable.name) && { isBuildOnly: true }),
      ...(selectingFiles.has(variable.name) && { selectsFiles: true }),
    }))
    .flatMap((variable): Variable[] => {
      const { name } = variable;
      const id = canonicalVariableName(name);
      if (setByHost.includes(name)) return [];
      if (domainVariables.has(name)) {
        const isMainDomain = main?.names.includes(name);
        const isPrivate = setByHost.length > 0 && !texts.some((text) => refersToDomain(text, name));
        const domain = {
          generate: "domain",
          ...(isPrivate && { isPrivate }),
          ...(isMainDomain && { isMainDomain, isSetByHost: Boolean(host) }),
        } as const;
        return [{ ...variable, isNeeded: false, isInEnvFile: domainIdsInEnvFile.has(id), ...domain }];
      }
      // A Coolify template declares a domain with one variable (such as SERVICE_URL_APP). Omit the related variables
      // (such as SERVICE_FQDN_APP), because their values are derived from the declared one.
      if (domainIds.has(id)) return [];
      const generate = withoutDefault.has(name) ? coolifyGeneratorOf(name)?.type : undefined;
      return [generate === undefined ? variable : { ...variable, isNeeded: false, generate }];
    })
    .slice(0, maxVariables);
}

function servicesIn(text: string): unknown {
  try {
    return fieldOf(
      parse(normalizeLineEndings(text), { merge: true, logLevel: "error", uniqueKeys: false }),
      "services",
    );
  } catch {
    return undefined;
  }
}

/**
 * Returns the entries of a service's `environment`. The value is null for a pass-through entry, which has a name only.
 */
function entriesOf(environment: unknown): (readonly [string, string | null])[] {
  if (isMap(environment))
    return environment.items.flatMap(({ key, value }) =>
      isScalar(key) && isScalar(value) ? [[String(key.value), value.value === null ? null : String(value.value)]] : [],
    );
  return (isSeq(environment) ? environment.items : []).filter(isScalar).map(({ value }) => {
    const [name = "", ...rest] = String(value).split("=");
    return [name, rest.length === 0 ? null : rest.join("=")];
  });
}
