import { readObject } from "../../client/rest/object.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { type IngressBackend, ingressKind } from "../../kinds/networking/ingress.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { eventLines } from "./events.ts";
import { annotationLines, keyValueLines } from "./lines.ts";
import { endpointFormatterOf } from "./service.ts";
import type { DescribeTarget } from "./target.ts";

export async function describeIngress(target: DescribeTarget): Promise<string[]> {
  const { api, namespace, name, nowMs } = target;
  const { metadata, spec, status } = await readObject(api, ingressKind, namespace, name);
  const { defaultBackend } = spec;
  const defaultBackendText = defaultBackend === undefined ? "<default>" : await backendText(target, defaultBackend);
  const rules: string[] = [];
  for (const { host, http } of spec.rules ?? []) {
    if (http === undefined) continue;
    rules.push(`  ${host || "*"}\t`);
    for (const { path, backend } of http.paths)
      rules.push(`    \t${path ?? ""} \t${await backendText(target, backend)}`);
  }
  const tls = (spec.tls ?? []).map(({ hosts = [], secretName }) =>
    secretName ? `  ${secretName} terminates ${hosts.join(",")}` : `  SNI routes ${hosts.join(",")}`,
  );
  const involvedObject = { kind: "Ingress", namespace: metadata.namespace, name, uids: [metadata.uid] };
  return [
    `Name:\t${metadata.name}`,
    ...keyValueLines("Labels", metadata.labels),
    `Namespace:\t${metadata.namespace}`,
    `Address:\t${(status.loadBalancer?.ingress ?? []).map(({ ip, hostname }) => ip || hostname).join(",")}`,
    `Ingress Class:\t${spec.ingressClassName ?? "<none>"}`,
    `Default backend:\t${defaultBackendText}`,
    ...(tls.length === 0 ? [] : ["TLS:", ...tls]),
    "Rules:",
    "  Host\tPath\tBackends",
    "  ----\t----\t--------",
    ...(rules.length === 0 ? [`  *\t*\t${defaultBackendText}`] : rules),
    ...annotationLines(metadata),
    ...(await eventLines(api, involvedObject, nowMs)),
  ];
}

/** Formats a backend with its endpoints, such as "web:80 (10.42.0.7:8080)". */
async function backendText(
  { api, namespace }: DescribeTarget,
  { service, resource }: DeepReadonly<IngressBackend>,
): Promise<string> {
  if (service === undefined)
    return `APIGroup: ${resource?.apiGroup ?? ""}, Kind: ${resource?.kind}, Name: ${resource?.name}`;
  const port = service.port?.name || service.port?.number;
  const title = `${service.name}:${port ?? ""}`;
  try {
    const { spec } = await readObject(api, serviceKind, namespace, service.name);
    const portName =
      (spec.ports ?? []).find((servicePort) => servicePort.name === port || servicePort.port === port)?.name ?? "";
    return `${title} (${(await endpointFormatterOf(api, namespace, service.name))(portName)})`;
  } catch (error) {
    if (!isNotFound(error)) throw error;
    return `${title} (<error: services "${service.name}" not found>)`;
  }
}
