/** Prints where a deployed app can be reached. */
import type { Bundle } from "../../additions/deploy/bundle.ts";
import { ignoreForbiddenOrNotFound } from "../../additions/deploy/record/store.ts";
import { isKind } from "../../additions/deploy/record/workloads.ts";
import { urlsOf } from "../../additions/deploy/urls.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { readList, readObject } from "../../client/rest/object.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { hostLocalNodeIp } from "../../lib/node_ipv6.ts";
import { fieldOf } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { reportPendingCertificates } from "./pending_certificates.ts";

export async function printAddresses(cli: Cli, bundle: Bundle): Promise<void> {
  const { api } = await cli.session();
  const urls = urlsOf(bundle, { withWildcards: true }) ?? [];
  const ingresses = bundle.manifests.filter((manifest) => isKind(manifest, "Ingress"));
  for (const namespace of new Set(ingresses.flatMap((one) => one.namespace ?? [])))
    await reportPendingCertificates(cli, namespace, urls);
  for (const manifest of bundle.manifests) {
    const { name, namespace, object } = manifest;
    if (!isKind(manifest, "Service") || fieldOf(object, "spec", "type") !== "LoadBalancer") continue;
    const service = await readObject(api, serviceKind, namespace, name).catch(ignoreForbiddenOrNotFound);
    const ip = service?.status.loadBalancer?.ingress?.[0]?.ip;
    const address = ip === hostLocalNodeIp ? await ipv6AddressOfNode(api) : ip;
    // Print ADDRESS:PORT instead of a URL, because the port might not serve HTTP.
    for (const { port, protocol = "TCP" } of (address && service?.spec.ports) || [])
      await cli.print(`${address}:${port}${protocol === "TCP" ? "" : `/${protocol.toLowerCase()}`}`);
  }
  for (const url of urls) await cli.print(url);
}

async function ipv6AddressOfNode(api: RestClient): Promise<string | undefined> {
  const [node] = (await readList(api, nodeKind, undefined).catch(ignoreForbiddenOrNotFound)) ?? [];
  const ipv6 = node?.status.addresses?.find(({ address }) => address.includes(":"));
  return ipv6 && `[${ipv6.address}]`;
}
