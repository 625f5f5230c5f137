/** Compares an app's domains and ports with the relay's list, for a deploy, `status APP` and `remove`. */
import { domainsOf } from "../../apps/model/objects/exposure.ts";
import { type AnyObject, readList } from "../../client/rest/object.ts";
import { readRelayedNames } from "../../client/rest/relay_checks.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { addressInHost, isRelayName } from "../../wherry_api/networking/apps_domain.ts";
import type { Owner } from "../../wherry_api/networking/relay.ts";
import type { Entries } from "../../wherry_api/networking/relay_change.ts";
import { mainRelayIp } from "../../wherry_api/networking/relay_check.ts";
import { outdatedDomains } from "../../wherry_api/networking/relay_names.ts";
import { findPortPublisher } from "../../wherry_api/networking/relay_ports.ts";
import type { Cli } from "../cli.ts";

export interface RelayStanding {
  /** The app's entries in the list. */
  readonly listed: Entries;
  /** The entries that the app does not have now, so that they do not pass. */
  readonly unheld: Entries;
  /** The listed names that lead to a former relay, with what to do. */
  readonly outdated: ReturnType<typeof outdatedDomains>;
  /** ADDRESS:PORT at the relay, for each port that passes. */
  readonly publicAddresses: readonly string[];
  /** The unpublished domains that the owner may take for public: beside published ones, or named after the relay. */
  readonly privateDomains: readonly string[];
  /** The app's Services and Ingresses. */
  readonly objects: readonly AnyObject[];
}

export const hostOfUrl = (url: string): string => url.replace(/^https?:\/\//, "");

export async function readLiveObjects(cli: Cli, { namespace, app }: Owner): Promise<AnyObject[]> {
  const { api } = await cli.session();
  const services = (await readList(api, serviceKind, namespace)).map((one) => ({ ...one, kind: "Service" }));
  const ingresses = (await readList(api, ingressKind, namespace)).map((one) => ({ ...one, kind: "Ingress" }));
  // Safe cast: nothing changes the objects.
  return [...services, ...ingresses].filter(
    ({ metadata }) => metadata.labels?.[composeProjectLabel] === app,
  ) as AnyObject[];
}

/** Returns undefined if the app has nothing to do with the relay. Never fails, because it only informs. */
export const readRelayStanding = (cli: Cli, owner: Owner, urls: readonly string[] = []) =>
  compareWithList(cli, owner, urls.map(hostOfUrl)).catch(() => undefined);

async function compareWithList(cli: Cli, owner: Owner, hosts: readonly string[]): Promise<RelayStanding | undefined> {
  const { domains, ports, ips } = await readRelayedNames((await cli.session()).api, owner.namespace, owner.app);
  if (domains.length + ports.length === 0 && !hosts.some(isRelayName)) return undefined;
  const objects = await readLiveObjects(cli, owner);
  const served = objects.flatMap(domainsOf);
  const services = objects.filter(({ kind }) => kind === "Service");
  const heldPorts = ports.filter((port) => findPortPublisher(services, owner.app, port).service !== undefined);
  const ip = mainRelayIp(ips) ?? "";
  const canBePublished = (host: string) => !host.includes("*") && addressInHost(host) === undefined;
  const seemsPublic = (host: string) => isRelayName(host) || (domains.length > 0 && canBePublished(host));
  const servedEntries = domains.filter((domain) => served.includes(domain)).map((domain) => ({ domain, owner }));
  return {
    listed: { domains, ports },
    unheld: {
      domains: domains.filter((domain) => !served.includes(domain)),
      ports: ports.filter((port) => !heldPorts.includes(port)),
    },
    outdated: outdatedDomains({ domains: servedEntries }, ips),
    publicAddresses: heldPorts.map((port) => `${ip.includes(":") ? `[${ip}]` : ip}:${port}`),
    privateDomains: hosts.filter((host) => !domains.includes(host) && seemsPublic(host)),
    objects,
  };
}

/** The flags of `wherry deploy` that publish the entries, or withdraw them with the suffix "-". */
export const relayFlagsFor = ({ domains, ports }: Entries, suffix = ""): string[] =>
  [...domains, ...ports].flatMap((entry) => ["--relay", `${entry}${suffix}`]);
