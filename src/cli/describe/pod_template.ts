import type { AnyMeta } from "../../client/rest/object.ts";
import type { Container, Probe } from "../../kinds/core/pod/container.ts";
import type { PodSpec, PodTemplateSpec } from "../../kinds/core/pod/spec.ts";
import type { Volume } from "../../kinds/core/pod/volume.ts";
import { integerValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { isRecord } from "../../lib/record.ts";
import { annotationLines, keyValueLines } from "./lines.ts";

type ReadonlyContainer = DeepReadonly<Container>;

/** Formats a pod template. The caller adds the title. */
export function podTemplateLines(template: DeepReadonly<PodTemplateSpec> | undefined, indent: string): string[] {
  if (template === undefined) return [`${indent}<unset>`];
  const { metadata, spec } = template;
  const lines = keyValueLines("Labels", metadata?.labels, { indent });
  if (Object.keys(metadata?.annotations ?? {}).length > 0) lines.push(...annotationLines(metadata ?? {}, indent));
  if (spec?.serviceAccountName) lines.push(`${indent}Service Account:\t${spec.serviceAccountName}`);
  if ((spec?.initContainers?.length ?? 0) > 0)
    lines.push(`${indent}Init Containers:`, ...templateContainerLines(spec?.initContainers ?? [], ` ${indent}`));
  lines.push(`${indent}Containers:`, ...templateContainerLines(spec?.containers ?? [], ` ${indent}`));
  lines.push(...volumeLines(spec?.volumes, indent));
  lines.push(...schedulingLines(spec, indent));
  return lines;
}

function templateContainerLines(containers: readonly ReadonlyContainer[], indent: string): string[] {
  return containers.flatMap((container) => [
    `${indent}${container.name}:`,
    ...imageAndPortLines(container, `${indent} `),
    ...commandAndArgsLines(container, `${indent} `),
    ...settingLines(container, `${indent} `),
  ]);
}

/**
 * Formats a container's image and ports. `ids` is the container ID followed by the image ID, or empty if the container
 * has no status.
 */
export function imageAndPortLines(
  { image, ports = [] }: ReadonlyContainer,
  indent: string,
  ids: readonly string[] = [],
): string[] {
  const port = (number: number | undefined, protocol = "TCP") => `${number ?? 0}/${protocol}`;
  const title = ports.length > 1 ? "Ports" : "Port";
  const containerPorts = ports
    .map((p) => port(p.containerPort, p.protocol) + (p.name ? ` (${p.name})` : ""))
    .join(", ");
  const hostPorts = ports.map((p) => port(p.hostPort, p.protocol) + (p.name ? ` (${p.name})` : "")).join(", ");
  const [containerId, imageId] = ids;
  return [
    ...(containerId === undefined ? [] : [`${indent}Container ID:\t${containerId}`]),
    `${indent}Image:\t${image ?? ""}`,
    ...(imageId === undefined ? [] : [`${indent}Image ID:\t${imageId}`]),
    `${indent}${title}:\t${containerPorts || "<none>"}`,
    `${indent}Host ${title}:\t${hostPorts || "<none>"}`,
  ];
}

export function commandAndArgsLines({ command = [], args = [] }: ReadonlyContainer, indent: string): string[] {
  const block = (title: string, values: readonly string[]) =>
    values.length === 0
      ? []
      : [`${indent}${title}:`, ...values.flatMap((value) => value.split("\n")).map((line) => `${indent}  ${line}`)];
  return [...block("Command", command), ...block("Args", args)];
}

/** Formats a container's resources, probes, environment and mounts. */
export function settingLines(container: ReadonlyContainer, indent: string, podMetadata?: AnyMeta): string[] {
  const lines: string[] = [];
  const addAmounts = (title: string, values: Readonly<Record<string, string>> | undefined) => {
    const names = Object.keys(values ?? {}).sort();
    if (names.length === 0) return;
    lines.push(`${indent}${title}:`, ...names.map((name) => `${indent}  ${name}:\t${values?.[name]}`));
  };
  addAmounts("Limits", container.resources?.limits);
  addAmounts("Requests", container.resources?.requests);
  if (container.livenessProbe) lines.push(`${indent}Liveness:\t${probeText(container.livenessProbe)}`);
  if (container.readinessProbe) lines.push(`${indent}Readiness:\t${probeText(container.readinessProbe)}`);
  if (container.startupProbe) lines.push(`${indent}Startup:\t${probeText(container.startupProbe)}`);
  if (container.envFrom?.length) lines.push(`${indent}Environment Variables from:`);
  for (const { prefix = "", configMapRef, secretRef } of container.envFrom ?? []) {
    const from = configMapRef
      ? `ConfigMap\tOptional: ${configMapRef.optional === true}`
      : `Secret\tOptional: ${secretRef?.optional === true}`;
    const prefixText = prefix === "" ? "" : ` with prefix '${prefix}'`;
    lines.push(`${indent}  ${configMapRef?.name ?? secretRef?.name ?? ""}\t${from.replace("\t", `${prefixText}\t`)}`);
  }
  const variables = container.env ?? [];
  lines.push(`${indent}Environment:${variables.length === 0 ? "\t<none>" : ""}`);
  for (const { name, value = "", valueFrom } of variables)
    lines.push(
      `${indent}  ${name}:\t${valueFrom ? valueFromText(valueFrom, container, podMetadata) : value.split("\n").join(`\n${indent}  \t`)}`,
    );
  const mounts = container.volumeMounts ?? [];
  lines.push(`${indent}Mounts:${mounts.length === 0 ? "\t<none>" : ""}`);
  for (const { mountPath, name, readOnly, subPath } of [...mounts].sort((a, b) =>
    a.mountPath < b.mountPath ? -1 : 1,
  )) {
    const flags = [readOnly === true ? "ro" : "rw", ...(subPath ? [`path="${subPath}"`] : [])];
    lines.push(`${indent}  ${mountPath} from ${name} (${flags.join(",")})`);
  }
  return lines;
}

type ValueFrom = NonNullable<NonNullable<ReadonlyContainer["env"]>[number]["valueFrom"]>;

function valueFromText(source: ValueFrom, container: ReadonlyContainer, podMetadata: AnyMeta | undefined): string {
  const { configMapKeyRef, secretKeyRef, fieldRef, resourceFieldRef } = source;
  if (configMapKeyRef)
    return `<set to the key '${configMapKeyRef.key}' of config map '${configMapKeyRef.name ?? ""}'>\tOptional: ${configMapKeyRef.optional === true}`;
  if (secretKeyRef)
    return `<set to the key '${secretKeyRef.key}' in secret '${secretKeyRef.name ?? ""}'>\tOptional: ${secretKeyRef.optional === true}`;
  if (fieldRef) {
    const metadataField = /^metadata\.(name|namespace|uid)$/.exec(fieldRef.fieldPath)?.[1] ?? "";
    return `${podMetadata?.[metadataField] ?? ""} (${fieldRef.apiVersion ?? "v1"}:${fieldRef.fieldPath})`;
  }
  return resourceFieldRef ? `${amountText(container, resourceFieldRef.resource)} (${resourceFieldRef.resource})` : "";
}

/** Resolves a resourceFieldRef such as "limits.cpu". CPU is in whole cores, and memory is in bytes. */
function amountText(container: ReadonlyContainer, path: string): string {
  const [kind, resource = ""] = path.split(".");
  const amounts = kind === "limits" ? container.resources?.limits : container.resources?.requests;
  const amount = amounts?.[resource];
  return amount === undefined ? "node allocatable" : String(integerValue(parseQuantity(amount)));
}

function probeText(probe: DeepReadonly<Probe>): string {
  const timing = `delay=${probe.initialDelaySeconds ?? 0}s timeout=${probe.timeoutSeconds ?? 1}s period=${probe.periodSeconds ?? 10}s #success=${probe.successThreshold ?? 1} #failure=${probe.failureThreshold ?? 3}`;
  const { exec, httpGet, tcpSocket, grpc } = probe;
  if (exec) return `exec [${(exec.command ?? []).join(" ")}] ${timing}`;
  if (httpGet)
    return `http-get ${(httpGet.scheme ?? "HTTP").toLowerCase()}://${httpGet.host ?? ""}:${httpGet.port}${httpGet.path ?? ""} ${timing}`;
  if (tcpSocket) return `tcp-socket ${tcpSocket.host ?? ""}:${tcpSocket.port} ${timing}`;
  if (grpc) return `grpc <pod>:${grpc.port} ${grpc.service ?? ""} ${timing}`;
  return `unknown ${timing}`;
}

export const volumeTypeDescriptions: Readonly<Record<string, string>> = {
  emptyDir: "EmptyDir (a temporary directory that shares a pod's lifetime)",
  hostPath: "HostPath (bare host directory volume)",
  configMap: "ConfigMap (a volume populated by a ConfigMap)",
  secret: "Secret (a volume populated by a Secret)",
  projected: "Projected (a volume that contains injected data from multiple sources)",
  persistentVolumeClaim: "PersistentVolumeClaim (a reference to a PersistentVolumeClaim in the same namespace)",
  downwardAPI: "DownwardAPI (a volume populated by information about the pod)",
  nfs: "NFS (an NFS mount that lasts the lifetime of a pod)",
};
/** The fields that are shown even if the volume omits them, in display order. */
const volumeDefaults: Readonly<Record<string, Readonly<Record<string, unknown>>>> = {
  emptyDir: { medium: "", sizeLimit: "<unset>" },
  configMap: { name: "", optional: false },
  secret: { secretName: "", optional: false },
  persistentVolumeClaim: { claimName: "", readOnly: false },
  nfs: { server: "", path: "", readOnly: false },
};
const fieldTitles: Readonly<Record<string, string>> = {
  secretName: "SecretName",
  name: "Name",
  optional: "Optional",
  path: "Path",
  type: "HostPathType",
  medium: "Medium",
  sizeLimit: "SizeLimit",
  claimName: "ClaimName",
  readOnly: "ReadOnly",
  server: "Server",
};

export function volumeLines(volumes: readonly DeepReadonly<Volume>[] | undefined, indent: string): string[] {
  if (volumes === undefined || volumes.length === 0) return [`${indent}Volumes:\t<none>`];
  const lines = [`${indent}Volumes:`];
  const fieldIndent = "    ";
  for (const { name, ...sources } of volumes) {
    lines.push(`${indent === "" ? "  " : `${indent} `}${name}:`);
    const [type, source] = Object.entries(sources).find(([, value]) => value !== undefined) ?? ["unknown", {}];
    lines.push(`${fieldIndent}Type:\t${volumeTypeDescriptions[type] ?? type}`);
    if (!isRecord(source)) continue;
    const fields: Record<string, unknown> = source;
    const fieldsWithDefaults = { ...volumeDefaults[type], ...fields };
    for (const [field, value] of Object.entries(fieldsWithDefaults))
      if (fieldTitles[field] !== undefined && typeof value !== "object")
        lines.push(`${fieldIndent}${fieldTitles[field]}:\t${value}`);
    if (type === "projected" && Array.isArray(fields.sources))
      lines.push(...fields.sources.filter(isRecord).flatMap((part) => projectedLines(part, fieldIndent)));
  }
  return lines;
}

function projectedLines(source: Record<string, unknown>, indent: string): string[] {
  const { serviceAccountToken, configMap, secret } = source;
  if (isRecord(serviceAccountToken))
    return [`${indent}TokenExpirationSeconds:\t${serviceAccountToken.expirationSeconds ?? 3600}`];
  if (isRecord(configMap))
    return [`${indent}ConfigMapName:\t${configMap.name}`, `${indent}Optional:\t${configMap.optional === true}`];
  if (isRecord(secret))
    return [`${indent}SecretName:\t${secret.name}`, `${indent}Optional:\t${secret.optional === true}`];
  return [`${indent}DownwardAPI:\ttrue`];
}

export function schedulingLines(spec: DeepReadonly<PodSpec> | undefined, indent = ""): string[] {
  return [
    ...keyValueLines("Node-Selectors", spec?.nodeSelector, { indent }),
    ...tolerationLines(spec?.tolerations, indent),
  ];
}

function tolerationLines(tolerations: DeepReadonly<PodSpec>["tolerations"], indent: string): string[] {
  if (tolerations === undefined || tolerations.length === 0) return [`${indent}Tolerations:\t<none>`];
  const sorted = [...tolerations].sort((a, b) =>
    (a.key ?? "") < (b.key ?? "") ? -1 : (a.key ?? "") > (b.key ?? "") ? 1 : 0,
  );
  return sorted.map(({ key = "", operator, value = "", effect = "", tolerationSeconds }, index) => {
    const head = index === 0 ? "Tolerations:" : "";
    const text =
      key +
      (value === "" ? "" : `=${value}`) +
      (effect === "" ? "" : `:${effect}`) +
      (operator === "Exists" ? " op=Exists" : "");
    return `${indent}${head}\t${text.trimStart()}${tolerationSeconds === undefined ? "" : ` for ${tolerationSeconds}s`}`;
  });
}
