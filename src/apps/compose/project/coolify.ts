/**
 * Supports the Compose extensions of Coolify, a self-hosted deployment platform: variables with generated values,
 * variables that declare domains, and undeclared volumes.
 */
import { isRecord } from "../../../lib/record.ts";
import type { YamlMapping } from "../syntax/short_syntax.ts";
import { templateNameOf } from "./header.ts";

type Values = Readonly<Record<string, string | undefined>>;

/** Describes how to generate the value of a variable such as SERVICE_PASSWORD_DB. */
export interface ValueGenerator {
  readonly type: "secret" | "user";
  readonly encoding: "alphanumeric" | "symbols" | "lowercase" | "hex" | "base64";
  /** In characters; for base64, in bytes before encoding. */
  readonly length: number;
}

/**
 * The encoding for each generator name, such as the PASSWORD in SERVICE_PASSWORD_DB. Coolify's BASE64 is alphanumeric,
 * despite its name.
 */
const encodings: Readonly<Record<string, ValueGenerator["encoding"]>> = {
  PASSWORD: "alphanumeric",
  PASSWORDWITHSYMBOLS: "symbols",
  BASE64: "alphanumeric",
  REALBASE64: "base64",
  HEX: "hex",
};

export function coolifyGeneratorOf(variable: string): ValueGenerator | undefined {
  const [, generatorName = "", length = 32] = /^SERVICE_([A-Z0-9]+)(?:_(32|64|128))?_\w+$/.exec(variable) ?? [];
  if (generatorName === "USER") return { type: "user", encoding: "alphanumeric", length: 16 };
  if (generatorName === "LOWERCASEUSER") return { type: "user", encoding: "lowercase", length: 16 };
  const encoding = encodings[generatorName];
  return encoding === undefined ? undefined : { type: "secret", encoding, length: Number(length) };
}

const domainVariablePattern = /^SERVICE_(FQDN|URL)_([\w-]+?)(?:_([1-9]\d{1,4}))?$/;
const serviceVariablesIn = (text: string) => text.match(/\bSERVICE_\w+/g) ?? [];

/** Maps SERVICE_FQDN_APP, SERVICE_URL_APP and SERVICE_URL_APP_3000 to one ID. Other names are returned unchanged. */
export const canonicalVariableName = (variable: string) => variable.replace(domainVariablePattern, "domain $2");

/** Whether the file passes the domain to a service, as it does with an API that the app's pages call. */
export const refersToDomain = (text: string, variable: string): boolean =>
  [...text.replace(/^[ \t]*#.*/gm, "").matchAll(/\$\{?(SERVICE_\w+)/g)].some(
    ([, name = ""]) => canonicalVariableName(name) === canonicalVariableName(variable),
  );

/**
 * Whether a Compose file follows Coolify's rules: it is from a template, uses a generated secret, or lists a domain
 * variable without a value.
 */
export function isCoolifyTemplate(text: string): boolean {
  return (
    templateNameOf(text) !== undefined ||
    serviceVariablesIn(text).some((name) => coolifyGeneratorOf(name)?.type === "secret") ||
    /[-[,]\s*["']?SERVICE_(FQDN_\w+|URL_\w+_[1-9]\d{1,4})["']?\s*([,\]#]|$)/m.test(text)
  );
}

/**
 * Returns the port and path if an `environment` entry declares a route, as SERVICE_URL_APP_3000=/api does. `value` is
 * null if the entry is only a name.
 */
export function declaredRoute(service: string, variable: string, value: string | null, isCoolify: boolean) {
  const [, variableKind, id = "", port] = domainVariablePattern.exec(variable) ?? [];
  if (variableKind === undefined || (value !== null && !value.startsWith("/"))) return undefined;
  const normalizeName = (text: string) => text.toUpperCase().replaceAll(/[^A-Z0-9]/g, "");
  // A variable such as SERVICE_URL_PAYMENTS is ambiguous if the file was not written for Coolify. It may be an ordinary
  // setting, and treating it as a route would expose the service. So in such a file, it declares a route only if its
  // name includes a port or matches this service's name.
  const declaresRoute =
    isCoolify || variableKind === "FQDN" || port !== undefined || normalizeName(id) === normalizeName(service);
  return declaresRoute ? { port: port === undefined ? undefined : Number(port), path: value ?? "" } : undefined;
}

/** The value of a domain variable that gives its service no domain. */
export const noDomain = "none";

export interface Domain {
  readonly hosts: readonly string[];
  /** The URL path, without a trailing slash. May be empty. */
  readonly path: string;
  /** True if the domain is served over plain HTTP. */
  readonly isPlainHttp: boolean;
}

/**
 * Returns the domain that `variable` refers to. If that variable is unset, the domain comes from a related variable.
 * For example, SERVICE_URL_APP falls back to SERVICE_FQDN_APP. A variable's value is a comma-separated list of
 * hostnames or URLs.
 */
export function domainOf(variable: string, values: Values): Domain | undefined {
  const [, , id, port] = domainVariablePattern.exec(variable) ?? [];
  if (id === undefined) return undefined;
  const relatedNames = [port === undefined ? id : `${id}_${port}`, id].flatMap((rest) => [
    `SERVICE_URL_${rest}`,
    `SERVICE_FQDN_${rest}`,
  ]);
  const sameDomainVariables = Object.keys(values).filter(
    (name) => canonicalVariableName(name) === canonicalVariableName(variable),
  );
  const value = [variable, ...relatedNames, ...sameDomainVariables.sort()]
    .map((name) => values[name]?.trim())
    .find(Boolean);
  if (value === undefined) return undefined;
  const urls = value
    .split(/\s*,\s*/)
    .map((one) => /^(?:(https?):\/\/)?([^/]*?)(?::\d+)?(\/.*?)?\/*$/is.exec(one) ?? []);
  const [, scheme, host = "", path = ""] = urls[0] ?? [];
  return {
    hosts: urls.map(([, , name = ""]) => name.toLowerCase()),
    path: path.replace(/\/+$/, ""),
    // If the value has no scheme, use plain HTTP for names under sslip.io, nip.io and localhost. These names usually
    // resolve to a private address, so no certificate can be issued for them.
    isPlainHttp:
      scheme === undefined ? /(^|\.)(sslip\.io|nip\.io|localhost)$/.test(host) : scheme.toLowerCase() === "http",
  };
}

/** Fills in unset domain variables from related ones, such as SERVICE_URL_APP from SERVICE_FQDN_APP. */
export function derivedDomainVariables(text: string, values: Values): Record<string, string> {
  const missing = [...new Set(serviceVariablesIn(text))].filter((name) => !values[name]);
  return Object.fromEntries(
    missing.flatMap((name) => {
      const domain = domainOf(name, values);
      if (domain === undefined) return [];
      const { hosts, path, isPlainHttp } = domain;
      const scheme = name.startsWith("SERVICE_URL_") ? (isPlainHttp ? "http://" : "https://") : "";
      return [[name, `${scheme}${hosts[0]}${path}`]];
    }),
  );
}

/**
 * In Coolify, the entry NAME=$SERVICE_PASSWORD_X also defines $NAME. Returns the source of each such variable that the
 * file refers to, and gives no default.
 */
export function variableAliasesIn(text: string): ReadonlyMap<string, string> {
  if (!isCoolifyTemplate(text)) return new Map();
  const code = text.replace(/^[ \t]*#.*/gm, "");
  const references = Map.groupBy(code.matchAll(/\$\$|\$\{?(\w+)(:?-[^}])?/g), ([, name]) => name);
  const entries = code.matchAll(/\b(\w+)(?:=|["']?: *["']?)\$\{?(SERVICE_\w+)\}?["']?[ \t]*(?=[,\]}#]|$)/gm);
  const aliases = [...entries].map(([, name = "", source = ""]) => [name, source] as const);
  const isBare = (name: string) => references.get(name)?.every(([, , fallback]) => fallback === undefined);
  return new Map(aliases.filter(([name]) => !name.startsWith("SERVICE_") && isBare(name)).reverse());
}

interface Template {
  readonly services: Readonly<Record<string, YamlMapping>>;
  readonly volumes: Readonly<Record<string, YamlMapping>>;
  readonly isCoolify?: boolean;
}

/**
 * Converts a Coolify template to standard Compose. Declares the named volumes that are mounted but not declared, and
 * removes Coolify's `exclude_from_hc` key. Other projects are returned unchanged.
 */
export function withCoolifyExtensions<T extends Template>(project: T): T {
  const entries = Object.entries(project.services);
  const declaresDomain = entries.some(([service, { environment }]) =>
    Object.entries(isRecord(environment) ? environment : {}).some(
      ([name, value]) => value === null && declaredRoute(service, name, null, /* isCoolify */ false) !== undefined,
    ),
  );
  if (project.isCoolify !== true && !declaresDomain) return project;
  const volumesOf = ({ volumes }: YamlMapping) => (Array.isArray(volumes) ? volumes : []).filter(isRecord);
  const implicitVolumes = entries
    .flatMap(([, service]) => volumesOf(service))
    .flatMap(({ type, source }) => (type === "volume" && typeof source === "string" ? [[source, {}] as const] : []));
  return {
    ...project,
    services: Object.fromEntries(entries.map(([name, { exclude_from_hc: _, ...service }]) => [name, service])),
    volumes: { ...Object.fromEntries(implicitVolumes), ...project.volumes },
  };
}
