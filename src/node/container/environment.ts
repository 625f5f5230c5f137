/**
 * Computes a container's environment, and expands $(VAR) references in its command and arguments. Pure: the referenced
 * objects are passed in.
 */
import type { ConfigMap } from "../../kinds/core/config_map.ts";
import type { Container } from "../../kinds/core/pod/container.ts";
import type { ServiceAccountTokenProjection } from "../../kinds/core/pod/volume.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Secret } from "../../kinds/core/secret.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { integerValue, milliValue, parseQuantity, type Quantity, quantityOf } from "../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";

export type AnyContainer = DeepReadonly<Container>;
export type TokenProjection = DeepReadonly<ServiceAccountTokenProjection>;

/**
 * The container's configuration is invalid or refers to something missing. The container waits with
 * CreateContainerConfigError, and the message appears in its status.
 */
export class ConfigError extends Error {
  override readonly name = "ConfigError";
}

/** The files of a `clusterTrustBundle` or `podCertificate` projection, or the reason why they are unavailable. */
export type CertificateFiles =
  { readonly files: readonly { readonly path: string; readonly text: string }[] } | { readonly problem: string };

export interface EnvironmentSources {
  readonly pod: Observed<Pod>;
  /** Returns undefined if the pod's namespace has no ConfigMap with that name. */
  configMap(name: string): Observed<ConfigMap> | undefined;
  secret(name: string): Observed<Secret> | undefined;
  /** Returns the pod's service account token for a projected volume. */
  token(projection: TokenProjection): string;
  /** The files of the pod's certificate projections, with one entry for each projected volume source. */
  readonly certificates?: ReadonlyMap<string, CertificateFiles>;
  /** The Service `default/kubernetes`, plus the Services in the pod's namespace if `enableServiceLinks` is true. */
  readonly services: readonly Observed<Service>[];
  readonly podIp: string;
  readonly nodeIp: string;
  readonly allocatable: { readonly cpuMillis: number; readonly memoryBytes: number; readonly storageBytes: number };
}

/** Returns the names of the ConfigMaps and Secrets that the container's environment refers to. */
export function environmentReferences(container: AnyContainer): { configMaps: string[]; secrets: string[] } {
  const configMaps = new Set<string>();
  const secrets = new Set<string>();
  for (const source of container.envFrom ?? []) {
    if (source.configMapRef?.name) configMaps.add(source.configMapRef.name);
    if (source.secretRef?.name) secrets.add(source.secretRef.name);
  }
  for (const { valueFrom } of container.env ?? []) {
    if (valueFrom?.configMapKeyRef?.name) configMaps.add(valueFrom.configMapKeyRef.name);
    if (valueFrom?.secretKeyRef?.name) secrets.add(valueFrom.secretKeyRef.name);
  }
  return { configMaps: [...configMaps], secrets: [...secrets] };
}

const decodeBase64 = (text: string) => Buffer.from(text, "base64").toString("utf8");

/** Replaces $(NAME) with its value. $$(NAME) is an escape for $(NAME), and undefined names are left unchanged. */
export function expand(text: string, variables: ReadonlyMap<string, string>): string {
  return text.replace(/\$\$|\$\(([^)]*)\)/g, (match, name: string | undefined) =>
    name === undefined ? "$" : (variables.get(name) ?? match),
  );
}

/** Like `expand`, but throws ConfigError if a variable is undefined or empty. */
export function expandStrict(text: string, variables: ReadonlyMap<string, string>): string {
  const names = [...text.matchAll(/\$\$|\$\(([^)]*)\)/g)].flatMap(([, name]) => name ?? []);
  const missing = [...new Set(names)].filter((name) => !variables.get(name)).sort();
  if (missing.length > 0) throw new ConfigError(`missing value for ${missing.join(", ")}`);
  return expand(text, variables);
}

export function environmentOf(
  container: AnyContainer,
  sources: EnvironmentSources,
  fileKeyValues: ReadonlyMap<FileKeySelector, string> = new Map(),
): { readonly name: string; readonly value: string }[] {
  const result = new Map<string, string>();
  for (const service of sources.services) addServiceVariables(service, result);
  for (const source of container.envFrom ?? []) {
    const prefix = source.prefix ?? "";
    if (source.configMapRef) {
      const { name = "", optional } = source.configMapRef;
      const found = sources.configMap(name);
      if (!found && !optional) throw new ConfigError(`configmap "${name}" not found`);
      for (const [key, value] of Object.entries(found?.data ?? {})) result.set(prefix + key, value);
    }
    if (source.secretRef) {
      const { name = "", optional } = source.secretRef;
      const found = sources.secret(name);
      if (!found && !optional) throw new ConfigError(`secret "${name}" not found`);
      for (const [key, value] of Object.entries(found?.data ?? {})) result.set(prefix + key, decodeBase64(value));
    }
  }
  for (const variable of container.env ?? []) {
    if (variable.valueFrom) {
      const { fileKeyRef } = variable.valueFrom;
      const value = fileKeyRef ? fileKeyValues.get(fileKeyRef) : valueFrom(container, variable.valueFrom, sources);
      if (value !== undefined) result.set(variable.name, value);
    } else result.set(variable.name, expand(variable.value ?? "", result));
  }
  return [...result].map(([name, value]) => ({ name, value }));
}

type ValueFrom = NonNullable<NonNullable<AnyContainer["env"]>[number]["valueFrom"]>;
export type FileKeySelector = NonNullable<ValueFrom["fileKeyRef"]>;

function valueFrom(container: AnyContainer, from: ValueFrom, sources: EnvironmentSources): string | undefined {
  const { pod } = sources;
  if (from.fieldRef) return resolveFieldRef(pod, from.fieldRef.fieldPath, sources);
  if (from.resourceFieldRef) {
    const { containerName, resource, divisor } = from.resourceFieldRef;
    const namedContainer = [...pod.spec.containers, ...(pod.spec.initContainers ?? [])].find(
      (c) => c.name === containerName,
    );
    return resolveResourceFieldRef(namedContainer ?? container, resource, divisor, sources.allocatable);
  }
  if (from.configMapKeyRef) {
    const { name = "", key, optional } = from.configMapKeyRef;
    const found = sources.configMap(name);
    if (!found) {
      if (optional) return undefined;
      throw new ConfigError(`configmap "${name}" not found`);
    }
    const value = found.data?.[key];
    if (value === undefined && !optional)
      throw new ConfigError(`couldn't find key ${key} in ConfigMap ${pod.metadata.namespace}/${name}`);
    return value;
  }
  if (from.secretKeyRef) {
    const { name = "", key, optional } = from.secretKeyRef;
    const found = sources.secret(name);
    if (!found) {
      if (optional) return undefined;
      throw new ConfigError(`secret "${name}" not found`);
    }
    const value = found.data?.[key];
    if (value === undefined && !optional)
      throw new ConfigError(`couldn't find key ${key} in Secret ${pod.metadata.namespace}/${name}`);
    return value === undefined ? undefined : decodeBase64(value);
  }
  throw new ConfigError("an environment variable has an unsupported valueFrom source");
}

/** Resolves a downward API field. Throws ConfigError if the path is not supported. */
export function resolveFieldRef(
  pod: Observed<Pod>,
  path: string,
  addresses: { readonly podIp: string; readonly nodeIp: string },
): string {
  const { metadata, spec } = pod;
  const subscript = /^metadata\.(annotations|labels)\['(.*)'\]$/.exec(path);
  if (subscript) {
    const map = subscript[1] === "labels" ? metadata.labels : metadata.annotations;
    return map?.[subscript[2] ?? ""] ?? "";
  }
  const formatMap = (map: Readonly<Record<string, string>> | undefined) =>
    Object.entries(map ?? {})
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, value]) => `${key}=${JSON.stringify(value)}`)
      .join("\n");
  switch (path) {
    case "metadata.name":
      return metadata.name;
    case "metadata.namespace":
      return metadata.namespace ?? "";
    case "metadata.uid":
      return metadata.uid;
    case "metadata.labels":
      return formatMap(metadata.labels);
    case "metadata.annotations":
      return formatMap(metadata.annotations);
    case "spec.nodeName":
      return spec.nodeName ?? "";
    case "spec.serviceAccountName":
      return spec.serviceAccountName ?? "";
    case "status.hostIP":
    case "status.hostIPs":
      return addresses.nodeIp;
    case "status.podIP":
    case "status.podIPs":
      return addresses.podIp;
    default:
      throw new ConfigError(`unsupported fieldPath: ${path}`);
  }
}

/**
 * Returns a container's limit or request in units of `divisor`, rounded up. An unset limit defaults to the node's
 * allocatable amount.
 */
export function resolveResourceFieldRef(
  container: AnyContainer,
  resource: string,
  divisor: string | undefined,
  allocatable: EnvironmentSources["allocatable"],
): string {
  const [kind, name = ""] = resource.split(".");
  const configuredAmount =
    kind === "limits" ? container.resources?.limits?.[name] : container.resources?.requests?.[name];
  const nodeAllocatable: Readonly<Record<string, Quantity>> = {
    cpu: { nanos: BigInt(allocatable.cpuMillis) * 1_000_000n, format: "DecimalSI" },
    memory: quantityOf(allocatable.memoryBytes),
    "ephemeral-storage": quantityOf(allocatable.storageBytes),
  };
  const defaultQuantity = kind === "limits" && !name.startsWith("hugepages-") ? nodeAllocatable[name] : quantityOf(0);
  const quantity = configuredAmount === undefined ? defaultQuantity : parseQuantity(configuredAmount);
  if (quantity === undefined || (kind !== "limits" && kind !== "requests"))
    throw new ConfigError(`unsupported container resource: ${resource}`);
  const unit = divisor === undefined || divisor === "0" ? quantityOf(1) : parseQuantity(divisor);
  const useMillis = name === "cpu";
  const amount = useMillis ? milliValue(quantity) : integerValue(quantity);
  const unitAmount = useMillis ? milliValue(unit) : integerValue(unit);
  return String(Math.ceil(amount / Math.max(unitAmount, 1)));
}

/** Adds a Service's Docker-link style variables, as Kubernetes does. */
function addServiceVariables(service: Observed<Service>, variables: Map<string, string>): void {
  const { clusterIP: ip, ports = [] } = service.spec;
  const first = ports[0];
  if (!ip || ip === "None" || first === undefined) return;
  const prefix = service.metadata.name.toUpperCase().replaceAll("-", "_");
  const url = (port: (typeof ports)[number]) => `${(port.protocol ?? "TCP").toLowerCase()}://${ip}:${port.port}`;
  variables.set(`${prefix}_SERVICE_HOST`, ip);
  variables.set(`${prefix}_SERVICE_PORT`, String(first.port));
  for (const { name, port } of ports)
    if (name) variables.set(`${prefix}_SERVICE_PORT_${name.toUpperCase().replaceAll("-", "_")}`, String(port));
  variables.set(`${prefix}_PORT`, url(first));
  for (const port of ports) {
    const base = `${prefix}_PORT_${port.port}_${port.protocol ?? "TCP"}`;
    variables.set(base, url(port));
    variables.set(`${base}_PROTO`, (port.protocol ?? "TCP").toLowerCase());
    variables.set(`${base}_PORT`, String(port.port));
    variables.set(`${base}_ADDR`, ip);
  }
}
