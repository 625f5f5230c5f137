/** Prints where a deployed app can be reached. */

import type { Bundle } from "../../apps/model/bundle.ts";
import { isKind } from "../../apps/model/objects/workloads.ts";
import { ignoreForbiddenOrNotFound } from "../../apps/model/record/store.ts";
import { urlsOf } from "../../apps/model/urls.ts";
import type { KeptObject } from "../../apps/plan/facts/plan.ts";
import { readList, readObject } from "../../client/rest/object.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import {
  ipv4OnlyPortsOf,
  ipv6Annotation,
  ipv6ChoiceOf,
  usesAllNodeAddresses,
} from "../../kinds/core/service/annotations.ts";
import { type Service, serviceKind } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { hostLocalNodeIp } from "../../lib/node_ipv6.ts";
import { fieldOf } from "../../lib/record.ts";
import { localPortsOf, loopbackAddress } from "../../wherry_api/networking/local_ports.ts";
import { tlsAnnotation } from "../../wherry_api/networking/tls_annotation.ts";
import { type HostReport, hostReportOf } from "../../wherry_api/node/host_report.ts";
import type { Cli } from "../cli.ts";
import { readFloatingAddress } from "../client/floating_address.ts";
import { type Notice, showNotices, warningOf } from "../output/events.ts";
import { reportPendingCertificates } from "../output/pending_certificates.ts";

/** The ports of `kept` objects are listed too, because they stay open although the files no longer have them. */
export async function printAddresses(
  cli: Cli,
  bundle: Bundle,
  kept: readonly KeptObject[],
  changedDomains: readonly string[],
): Promise<void> {
  const { api } = await cli.session();
  const urls = urlsOf(bundle, { withWildcards: true }) ?? [];
  // Wherry's own CA issues at once, so its certificates are never pending.
  const ingresses = bundle.manifests.filter(
    (manifest) => isKind(manifest, "Ingress") && manifest.object.metadata?.annotations?.[tlsAnnotation] !== "internal",
  );
  for (const namespace of new Set(ingresses.flatMap((one) => one.namespace ?? [])))
    await reportPendingCertificates(cli, namespace, urls, changedDomains);
  const published: string[] = [];
  let nodes: readonly Observed<Node>[] | undefined;
  const services = [
    ...bundle.manifests.filter(
      (one) => isKind(one, "Service") && fieldOf(one.object, "spec", "type") === "LoadBalancer",
    ),
    ...kept.map(({ object }) => object).filter(({ apiVersion, kind }) => apiVersion === "v1" && kind === "Service"),
  ];
  for (const { name, namespace } of services) {
    const service = await readObject(api, serviceKind, namespace, name).catch(ignoreForbiddenOrNotFound);
    if (service?.spec.type !== "LoadBalancer") continue;
    nodes ??= (await readList(api, nodeKind, undefined).catch(ignoreForbiddenOrNotFound)) ?? [];
    const floatingAddress = nodes.length === 1 ? undefined : await readFloatingAddress(api);
    const { addresses, remarks } = publishedAddresses(service, nodes, floatingAddress);
    published.push(...addresses);
    for (const address of addresses) await cli.print(address);
    for (const remark of remarks) await (typeof remark === "string" ? cli.warn(remark) : showNotices(cli, remark));
  }
  cli.events?.setResult({ urls, addresses: published });
  for (const url of urls) await cli.print(url);
}

/**
 * Returns one address for each port that can be reached, for scripts to read, and remarks about the others. The
 * floating address comes first, because it outlives a server.
 */
export function publishedAddresses(
  service: Observed<Service>,
  nodes: readonly Observed<Node>[],
  floatingAddress?: string,
) {
  const addresses: string[] = [];
  const remarks: (string | Notice)[] = [];
  const ips = service.status.loadBalancer?.ingress?.flatMap((one) => one.ip ?? []) ?? [];
  const [ip] = ips;
  // A port with source ranges is open only at the nodes' own addresses (`wildcardListenersOf`).
  const isOnFloatingAddress = usesAllNodeAddresses(service) && !sourceRangesOf(service);
  const [shownIp, ...otherIps] = floatingAddress !== undefined && isOnFloatingAddress ? [floatingAddress] : ips;
  const node = nodes.find(({ status }) => status.addresses?.some(({ address }) => address === ip));
  const report = node && hostReportOf(node);
  const ipv6 =
    node?.status.addresses?.find(({ address }) => address.includes(":"))?.address ?? report?.ipv6Addresses?.[0];
  for (const { port, protocol = "TCP" } of (ip && service.spec.ports) || []) {
    // Print ADDRESS:PORT instead of a URL, because the port might not serve HTTP.
    const suffix = `${port}${protocol === "TCP" ? "" : `/${protocol.toLowerCase()}`}`;
    if (localPortsOf(service).includes(`${port}/${protocol}`)) {
      addresses.push(`${loopbackAddress}:${suffix}`);
      continue;
    }
    const reason = whyClosedToIpv6(service, `${port}/${protocol}`, report);
    const ipv6Address = reason === undefined && ipv6 !== undefined ? `[${ipv6}]:${suffix}` : undefined;
    if (ip !== hostLocalNodeIp) {
      addresses.push(`${shownIp}:${suffix}`);
      if (otherIps.length > 0) remarks.push(`Also at: ${otherIps.map((other) => `${other}:${suffix}`).join(", ")}`);
      if (ipv6Address !== undefined && ipv6 !== ip) remarks.push(`Also over IPv6: ${ipv6Address}`);
    } else if (ipv6 === undefined && node !== undefined) addresses.push(`${ip}:${suffix}`);
    else if (ipv6Address !== undefined) addresses.push(ipv6Address);
    else if (reason !== undefined)
      remarks.push(
        warningOf`PortUnreachable: no other host can reach port ${suffix}, because the server has only IPv6, and ${reason}`,
      );
  }
  return { addresses, remarks };
}

const sourceRangesOf = ({ metadata, spec }: Observed<Service>) =>
  spec.loadBalancerSourceRanges?.join() ||
  metadata.annotations?.["service.beta.kubernetes.io/load-balancer-source-ranges"]?.trim();

/** Follows proxy/ipv6_ports.ts, except for NetworkPolicies and the host's own sockets. */
function whyClosedToIpv6(service: Observed<Service>, port: string, report: HostReport | undefined): string | undefined {
  const { metadata, spec } = service;
  const choice = ipv6ChoiceOf(service);
  const ranges = sourceRangesOf(service);
  if (ipv4OnlyPortsOf(service).includes(port)) return 'the port is bound to IPv4. Remove the host IP from "ports"';
  if (choice === "false") return `the port is closed to IPv6. Set the annotation ${ipv6Annotation} to "true"`;
  if (spec.selector === undefined) return "its Service has no selector";
  if (ranges && !ranges.includes(":")) return "its source ranges are all IPv4. Add an IPv6 range";
  if (choice === "always") return undefined;
  const step = `To open it anyway, set the annotation ${ipv6Annotation} to "always"`;
  if (report?.closedToIpv6?.includes("ports")) return `your firewall rules would not apply to its clients. ${step}`;
  if (spec.externalTrafficPolicy === "Local" && metadata.annotations?.["wherry.io/proxy-protocol"] === undefined)
    return `its pods would not see the clients' addresses, although externalTrafficPolicy is Local. ${step}`;
  return undefined;
}
