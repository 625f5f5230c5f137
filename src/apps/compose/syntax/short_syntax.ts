/** Converts Compose's short syntax to the long syntax, so that files can be merged and other code reads one form. */

import { isRecord } from "../../../lib/record.ts";
import { hasDrive } from "../../../lib/windows/path.ts";
import { ComposeError } from "./compose_error.ts";
import { shellSplit } from "./shell_split.ts";

export type YamlMapping = Readonly<Record<string, unknown>>;

/**
 * Converts a service's definition to the long syntax. `where` is its location for error messages, such as
 * "services.web". `resolve` makes a relative path absolute.
 */
export function toLongSyntax(service: YamlMapping, where: string, resolve: (path: string) => string): YamlMapping {
  const out: Record<string, unknown> = { ...service };
  const convertKey = (key: string, convert: (value: unknown, fieldPath: string) => unknown) => {
    if (service[key] !== undefined && service[key] !== null) out[key] = convert(service[key], `${where}.${key}`);
  };
  for (const key of ["environment", "labels", "annotations", "sysctls"]) convertKey(key, keyValueParser("="));
  convertKey("extra_hosts", parseExtraHosts);
  for (const key of ["depends_on", "networks"]) convertKey(key, namesToMap);
  for (const key of ["command", "entrypoint"])
    convertKey(key, (value) => (typeof value === "string" ? shellSplit(value) : value));
  for (const key of ["dns", "dns_opt", "dns_search", "tmpfs", "profiles"]) convertKey(key, (value) => [value].flat());
  convertKey("ports", (value, fieldPath) =>
    requireList(value, fieldPath).flatMap((one) => parsePortMapping(one, fieldPath)),
  );
  convertKey("volumes", (value, fieldPath) =>
    requireList(value, fieldPath).map((one) => parseVolume(one, fieldPath, resolve)),
  );
  for (const key of ["secrets", "configs"])
    convertKey(key, (value, fieldPath) =>
      requireList(value, fieldPath).map((one) => (typeof one === "string" ? { source: one } : one)),
    );
  convertKey("devices", (value, fieldPath) => requireList(value, fieldPath).map(parseDevice));
  convertKey("deploy", (value, fieldPath) =>
    isRecord(value) && value.labels
      ? { ...value, labels: keyValueParser("=")(value.labels, `${fieldPath}.labels`) }
      : value,
  );
  convertKey("label_file", (value) => [value].flat().map((path) => resolve(String(path))));
  convertKey("env_file", (value) =>
    [value].flat().map((one) => {
      const entry = isRecord(one) ? one : { path: one };
      return { ...entry, path: resolve(String(entry.path)) };
    }),
  );
  convertKey("build", (value, fieldPath) =>
    parseBuild(isRecord(value) ? value : { context: value }, fieldPath, resolve),
  );
  return out;
}

/** Whether a build context is a path, and not a URL, an image or another service. */
export const isLocalContext = (source: string): boolean => !/^([\w+-]+:\/\/|git@|service:)/.test(source);

/**
 * Converts a `build` section. A missing `context` gets no default here, because the default would override the context
 * from an earlier file when the files are merged.
 */
function parseBuild(section: YamlMapping, where: string, resolve: (path: string) => string): YamlMapping {
  const build = Object.fromEntries(Object.entries(section).filter(([, value]) => value !== null));
  const resolveContext = (source: unknown) => (isLocalContext(String(source)) ? resolve(String(source)) : source);
  for (const key of ["args", "labels", "additional_contexts"])
    if (key in build) build[key] = keyValueParser("=")(build[key], `${where}.${key}`);
  if ("context" in build) build.context = resolveContext(build.context);
  if (isRecord(build.additional_contexts))
    build.additional_contexts = Object.fromEntries(
      Object.entries(build.additional_contexts).map(([name, source]) => [name, source && resolveContext(source)]),
    );
  if ("secrets" in build)
    build.secrets = requireList(build.secrets, `${where}.secrets`).map((one) =>
      isRecord(one) ? one : { source: one },
    );
  return build;
}

/** Sets `build.context` to `directory` wherever it is missing. Call this after the Compose files are merged. */
export function withDefaultContexts(project: YamlMapping, directory: string): YamlMapping {
  if (!isRecord(project.services)) return project;
  const services = Object.entries(project.services).map(([name, service]) =>
    isRecord(service) && isRecord(service.build)
      ? [name, { ...service, build: { context: directory, ...service.build } }]
      : [name, service],
  );
  return { ...project, services: Object.fromEntries(services) };
}

function requireList(value: unknown, where: string): readonly unknown[] {
  if (Array.isArray(value)) return value;
  throw ComposeError.at(where, " must be a list");
}

/** Returns a parser that converts ["A=b", "C"] to { A: "b", C: null }. */
const keyValueParser =
  (separator: string) =>
  (value: unknown, where: string): YamlMapping => {
    if (isRecord(value)) return value;
    return Object.fromEntries(
      requireList(value, where).map((one) => {
        const text = String(one);
        const separatorIndex = text.indexOf(separator);
        return separatorIndex < 0 ? [text, null] : [text.slice(0, separatorIndex), text.slice(separatorIndex + 1)];
      }),
    );
  };

/** Parses "name:1.2.3.4" and "name=1.2.3.4". An IPv6 address may be in brackets. */
function parseExtraHosts(value: unknown, where: string): YamlMapping {
  if (isRecord(value)) return value;
  return Object.fromEntries(
    requireList(value, where).map((one) => {
      const [, name, address] = /^([^:=]+)[:=]\[?([^\]]+)\]?$/.exec(String(one)) ?? [];
      if (name === undefined) throw ComposeError.at(where, `: "${String(one)}" is not of the form NAME:ADDRESS`);
      return [name, address];
    }),
  );
}

/** Parses a device such as "/dev/ttyUSB0:/dev/zigbee:rw". The target and the permissions are optional. */
function parseDevice(value: unknown): unknown {
  if (typeof value !== "string") return value;
  const [source = "", ...rest] = value.split(":");
  const permissions = /^[rwm]{1,3}$/.test(rest.at(-1) ?? "") ? rest.pop() : undefined;
  return { source, target: rest[0] ?? source, ...(permissions === undefined ? {} : { permissions }) };
}

/** Converts ["a"] to { a: {} }. */
function namesToMap(value: unknown, where: string): YamlMapping {
  if (isRecord(value)) return Object.fromEntries(Object.entries(value).map(([name, entry]) => [name, entry ?? {}]));
  return Object.fromEntries(requireList(value, where).map((name) => [String(name), {}]));
}

/** Expands a mapping such as "127.0.0.1:8080-8081:80-81/udp" to one entry per port. */
function parsePortMapping(value: unknown, where: string): YamlMapping[] {
  if (isRecord(value)) {
    if (value.published === undefined) return [value];
    // Docker would pick any free port from a published range. Wherry uses the first port of the range.
    return [
      { ...value, published: value.published === "" ? undefined : parsePortRange(String(value.published), where)[0] },
    ];
  }
  const text = String(value);
  const [, ip, published, target = "", protocol] =
    /^(?:(?:(\[[^\]]+\]|[\d.]*|[\da-f]*:[\da-f:]+):)?([\d-]*):)?([\d-]+)(?:\/(\w+))?$/.exec(text) ?? [];
  if (target === "") throw ComposeError.at(where, `: "${text}" is not a port mapping such as "8080:80"`);
  const targets = parsePortRange(target, where);
  const publishedPorts = published ? parsePortRange(published, where) : [];
  if (publishedPorts.length > 0 && publishedPorts.length !== targets.length && targets.length !== 1)
    throw ComposeError.at(
      where,
      `: "${text}" maps ${publishedPorts.length} published ports to ${targets.length} container ports`,
    );
  return targets.map((containerPort, at) => ({
    target: containerPort,
    ...(publishedPorts[at] === undefined ? {} : { published: publishedPorts[at] }),
    ...(ip === undefined || ip === "" ? {} : { host_ip: ip.replace(/^\[|\]$/g, "") }),
    ...(protocol === undefined ? {} : { protocol }),
  }));
}

export function parsePortRange(text: string, where: string): number[] {
  const [first = Number.NaN, last = first] = text.split("-").map(Number);
  if (!(first >= 1 && last >= first && last <= 65535)) throw ComposeError.at(where, `: "${text}" is not a valid port`);
  return Array.from({ length: last - first + 1 }, (_, at) => first + at);
}

/** Parses a volume such as "./site:/usr/share/nginx/html:ro", "data:/var/lib/data" or "/var/cache". */
function parseVolume(value: unknown, where: string, resolve: (path: string) => string): YamlMapping {
  if (isRecord(value)) {
    const isPath = value.type === "bind" && typeof value.source === "string";
    return isPath ? { ...value, source: resolve(String(value.source)) } : value;
  }
  const text = String(value);
  // In "c:/data:ro", c is a volume. It is a drive only if a target follows the path.
  const parts = hasDrive(text) && /:.*:\//.test(text) ? text.split(/(?<!^\/?[a-z]):/i) : text.split(":");
  if (parts.length > 3) throw ComposeError.at(where, `: "${text}" is not of the form SOURCE:TARGET:MODE`);
  const [first = "", second, mode = ""] = parts;
  if (second === undefined) return { type: "volume", target: first };
  const readOnly = mode.split(",").includes("ro") ? { read_only: true } : {};
  const isPath = /^[./~\\]/.test(first) || hasDrive(first);
  const propagation = mode.split(",").find((option) => /^r?(shared|slave)$/.test(option));
  const selinux = isPath ? mode.split(",").find((option) => /^z$/i.test(option)) : undefined;
  const bind = { ...(propagation === undefined ? {} : { propagation }), ...(selinux === undefined ? {} : { selinux }) };
  return {
    type: isPath ? "bind" : "volume",
    source: isPath ? resolve(first) : first,
    target: second,
    ...readOnly,
    ...(mode.split(",").includes("nocopy") ? { volume: { nocopy: true } } : {}),
    ...(Object.keys(bind).length === 0 ? {} : { bind }),
  };
}
