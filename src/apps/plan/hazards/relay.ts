/** Reviews what `--relay` would publish. The list is not a setting of the app, so no other deploy gets here. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { isStrictSubnet, parseCidr } from "../../../lib/ip.ts";
import { accessRestrictionTypes } from "../../../wherry_api/networking/access_restrictions.ts";
import { changeProblem, entriesOwnedBy } from "../../../wherry_api/networking/relay_change.ts";
import { findPortPublisher } from "../../../wherry_api/networking/relay_ports.ts";
import { domainsOf } from "../../model/objects/exposure.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";
import { finalObjectsOf } from "../facts/final_objects.ts";
import type { RelayPlanInput } from "../facts/plan.ts";

export interface RelayReview {
  readonly problems: readonly string[];
  readonly hazards: readonly Hazard[];
}

export function planRelayChange({ bundle, options, liveOf }: Comparison): RelayReview {
  if (options.relay === undefined || bundle.copyOf !== undefined) return { problems: [], hazards: [] };
  const objects = finalObjectsOf({ bundle, liveOf }).map(({ object }) => object);
  return reviewRelayChange(options.relay, objects, bundle.awaitsBuild);
}

/** `objects` are the app's, as they will be. Before a build, a domain may still lack its Ingress. */
export function reviewRelayChange(
  { published, change }: RelayPlanInput,
  objects: readonly AnyObject[],
  awaitsBuild = false,
): RelayReview {
  const { owner, add } = change;
  const { domains = [], ports = [] } = add ?? {};
  const served = [...new Set(objects.flatMap(domainsOf))];
  const others = served.length === 0 ? "Give it one with --host DOMAIN" : `Its domains: ${served.join(", ")}`;
  const missing = awaitsBuild ? [] : domains.filter((domain) => !served.includes(domain));
  const services = objects.filter(({ kind }) => kind === "Service");
  const problems = [
    ...missing.map((domain) => `${domain} cannot pass the relay: it is not a domain of ${owner.app}. ${others}`),
    ...ports.flatMap((port) => findPortPublisher(services, owner.app, port).problem ?? []),
    changeProblem(published, change) ?? [],
  ].flat();
  const before = entriesOwnedBy(published, owner);
  const hazards = [
    ...ports.filter((port) => !before.ports.includes(port)).map(portHazard),
    ...allowListHazards(
      domains.filter((domain) => !before.domains.includes(domain)),
      objects,
    ),
  ];
  return { problems, hazards };
}

export const allowListHazards = (domains: readonly string[], objects: readonly AnyObject[]): Hazard[] =>
  domains
    .filter((domain) => objects.some((one) => domainsOf(one).includes(domain) && reliesOnPublicAddresses(one)))
    .map(allowListHazard);

const portHazard = (port: number) =>
  hazard(
    "relay",
    [String(port)],
    `the internet would reach port ${port} through the relay. Source ranges are checked against the visitor, but the app sees every visitor as local, and the relay can read what is not encrypted`,
    "First make sure that the app asks local clients for a login too, and uses TLS",
  );

const allowListHazard = (domain: string) =>
  hazard(
    "relay",
    [domain],
    `only an allow-list protects ${domain}, and anyone who controls the relay can claim the public addresses in it`,
    `To stay protected, add --password ${domain}=USER:PASSWORD`,
  );

/** No visitor of the relay can have these addresses. */
const privateNetworks = [
  ...["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16"],
  ...["fc00::/7", "fe80::/10", "::1/128"],
].flatMap((cidr) => parseCidr(cidr) ?? []);

function isPublicRange(text: string): boolean {
  const range = parseCidr(text) ?? parseCidr(`${text}/${text.includes(":") ? 128 : 32}`);
  if (range === undefined) return false;
  return !privateNetworks.some(
    (one) => isStrictSubnet(range, one) || (range.value === one.value && range.length === one.length),
  );
}

function reliesOnPublicAddresses({ metadata }: AnyObject): boolean {
  const annotations = metadata?.annotations ?? {};
  const types = accessRestrictionTypes(annotations);
  if (types.includes("login") || types.includes("client-certificate")) return false;
  // The lists of Traefik's middlewares are inside JSON.
  return Object.entries(annotations)
    .filter(([key, value]) => accessRestrictionTypes({ [key]: value }).includes("allow-list"))
    .some(([, value]) => value.split(/[\s,"]+/).some(isPublicRange));
}
