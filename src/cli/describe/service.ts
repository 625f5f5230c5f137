import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { readList, readObject } from "../../client/rest/object.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { endpointSliceKind } from "../../kinds/discovery/endpoint_slice.ts";
import { selectorString } from "../../kinds/meta/label_selector.ts";
import { eventLines } from "./events.ts";
import { annotationLines, keyValueLines } from "./lines.ts";
import type { DescribeTarget } from "./target.ts";

/** The maximum number of endpoint addresses to list. Further addresses are shown only as a count. */
const maxShownEndpoints = 3;

export async function describeService({ api, namespace, name, nowMs }: DescribeTarget): Promise<string[]> {
  const { metadata, spec } = await readObject(api, serviceKind, namespace, name);
  const formatEndpoints = await endpointFormatterOf(api, namespace, name);
  const selector = selectorString({ matchLabels: { ...spec.selector } });
  const lines = [
    `Name:\t${metadata.name}`,
    `Namespace:\t${metadata.namespace ?? ""}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    `Selector:\t${selector || "<none>"}`,
    `Type:\t${spec.type ?? ""}`,
    ...(spec.ipFamilyPolicy ? [`IP Family Policy:\t${spec.ipFamilyPolicy}`] : []),
    `IP Families:\t${spec.ipFamilies?.join(",") || "<none>"}`,
    `IP:\t${spec.clusterIP ?? ""}`,
    `IPs:\t${spec.clusterIPs?.join(",") || "<none>"}`,
    ...((spec.externalIPs?.length ?? 0) > 0 ? [`External IPs:\t${spec.externalIPs?.join(",")}`] : []),
    ...(spec.externalName ? [`External Name:\t${spec.externalName}`] : []),
  ];
  for (const port of spec.ports ?? []) {
    const title = port.name || "<unset>";
    const protocol = port.protocol ?? "TCP";
    lines.push(`Port:\t${title}\t${port.port}/${protocol}`);
    lines.push(`TargetPort:\t${port.targetPort ?? port.port}/${protocol}`);
    if (port.nodePort) lines.push(`NodePort:\t${title}\t${port.nodePort}/${protocol}`);
    lines.push(`Endpoints:\t${formatEndpoints(port.name ?? "")}`);
  }
  lines.push(`Session Affinity:\t${spec.sessionAffinity ?? ""}`);
  if (spec.externalTrafficPolicy) lines.push(`External Traffic Policy:\t${spec.externalTrafficPolicy}`);
  if (spec.internalTrafficPolicy) lines.push(`Internal Traffic Policy:\t${spec.internalTrafficPolicy}`);
  const involvedObject = { kind: "Service", namespace: metadata.namespace, name, uids: [metadata.uid] };
  return [...lines, ...(await eventLines(api, involvedObject, nowMs))];
}

/** Returns a function that formats the ready addresses of a Service port, given the port's name. */
export async function endpointFormatterOf(
  api: ApiConnection,
  namespace: string | undefined,
  name: string,
): Promise<(portName: string) => string> {
  const slices = await readList(api, endpointSliceKind, namespace, {
    labelSelector: `kubernetes.io/service-name=${name}`,
  });
  return (portName) => {
    const addresses = slices.flatMap(({ endpoints: list, ports }) =>
      (ports ?? [])
        .filter((port) => (port.name ?? "") === portName)
        .flatMap((port) =>
          (list ?? [])
            .filter(({ conditions }) => conditions?.ready !== false)
            .flatMap((endpoint) => endpoint.addresses.map((address) => `${address}:${port.port}`)),
        ),
    );
    const more = addresses.length > maxShownEndpoints ? ` + ${addresses.length - maxShownEndpoints} more...` : "";
    return addresses.slice(0, maxShownEndpoints).join(",") + more;
  };
}
