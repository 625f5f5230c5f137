/** Detects newly published ports that the owner's rules in DOCKER-USER would close for Docker, but not for pods. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { cidrsOverlap } from "../../../lib/ipv4.ts";
import { fieldOf } from "../../../lib/record.ts";
import { localPortsOf } from "../../../wherry_api/networking/local_ports.ts";
import { servicePortsOf, serviceTypeOf } from "../../model/objects/fields.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import { podSpecOf } from "../../model/objects/manifest.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";

interface PublishedPort {
  readonly published: number;
  /** NaN for a named port. */
  readonly target: number;
  readonly protocol: string;
}

export function firewallHazards({ observed: { hostFirewall }, manifestsToApply, liveOf }: Comparison): Hazard[] {
  if (hostFirewall === undefined) return [];
  const { rules, podCidr } = hostFirewall;
  const missing = rulesThatMissPods(rules, podCidr);
  const keyOf = ({ published, protocol }: PublishedPort) => `${published}/${protocol}`;
  return manifestsToApply.flatMap((manifest) => {
    const live = liveOf(manifest)?.object ?? {};
    const marked = { metadata: { annotations: { ...live.metadata?.annotations, ...manifest.addedAnnotations } } };
    const openPorts = withoutLocal(publishedPorts(live), live).map(keyOf);
    return withoutLocal(publishedPorts(manifest.object), marked).flatMap((port) => {
      const rule = missing.find((one) => mayMatch(one, port));
      const hasOwnRule = rules.some(
        (one) => /(?<!! )--ctorigdstport /.test(one) && !missing.includes(one) && mayMatch(one, port),
      );
      if (rule === undefined || hasOwnRule || openPorts.includes(keyOf(port))) return [];
      return hazard(
        "restriction",
        ["firewall", keyOf(port)],
        `port ${keyOf(port)} would be open to other hosts: the firewall rule "${rule}" in DOCKER-USER matches only Docker's addresses or bridges`,
        "Add the same rule for pods, with -d and the pod range or with -o wherry0, or publish the port on 127.0.0.1",
      );
    });
  });
}

const withoutLocal = (ports: readonly PublishedPort[], service: unknown) =>
  ports.filter(({ published, protocol }) => !localPortsOf(service).includes(`${published}/${protocol.toUpperCase()}`));

export function publishedPorts(object: AnyObject): PublishedPort[] {
  const portOf = (port: unknown, published: unknown, target: unknown) => ({
    published: Number(published),
    target: Number(target),
    protocol: String(fieldOf(port, "protocol") ?? "TCP").toLowerCase(),
  });
  const type = serviceTypeOf(object);
  if (type === "LoadBalancer" || type === "NodePort")
    return servicePortsOf(object).map((port) => portOf(port, port.port, port.targetPort ?? port.port));
  return (podSpecOf(object)?.containers ?? [])
    .flatMap(({ ports }) => ports ?? [])
    .filter(({ hostPort, hostIP }) => hostPort && !hostIP?.startsWith("127."))
    .map((port) => portOf(port, port.hostPort, port.containerPort));
}

/** False if the rule names another protocol or other ports. */
function mayMatch(rule: string, { published, target, protocol }: PublishedPort): boolean {
  const argumentOf = (option: string) => new RegExp(`(?<!! )(?<=^| )${option} (\\S+)`).exec(rule)?.[1];
  const includes = (list: string | undefined, port: number) =>
    (list ?? "0:65535").split(",").some((range) => {
      const [first = 0, last = first] = range.split(":").map(Number);
      return Number.isNaN(port) || (first <= port && port <= last);
    });
  return (
    (argumentOf("-p") ?? protocol) === protocol &&
    includes(argumentOf("--dports?"), target) &&
    includes(argumentOf("--ctorigdstport"), published)
  );
}

/** The ranges that contain Docker's default address pools. */
const dockerRanges = ["172.16.0.0/12", "192.168.0.0/16"];
const destinationPattern = /(?<=^| )(! )?-d (\S+) ?/;
const bridgePattern = /(?<=^| )(! )?-o (?:docker|br-|wherry)\S* ?/;
/** Matches a rule for the containers' own connections, which closes no published port. */
const fromDockerPattern = /(?<!! )(?<=^| )(-i (docker|br-)|-s 172\.(1[6-9]|2\d|3[01])\.)/;

/** The rules that keep clients away from Docker's containers, but not from pods. */
export function rulesThatMissPods(rules: readonly string[], podCidr: string | undefined): string[] {
  const withoutDestination = (rule: string) => rule.replace(destinationPattern, "").replace(bridgePattern, "");
  const namesRange = (rule: string, ranges: readonly string[]) => {
    const destination = destinationPattern.exec(rule)?.[2];
    return destination !== undefined && ranges.some((range) => cidrsOverlap(range, destination));
  };
  // Some rule sets, such as ufw-docker's, repeat a rule for each private range.
  const rulesForPods = rules
    .filter((rule) => (podCidr && namesRange(rule, [podCidr])) || rule.includes("-o wherry"))
    .map(withoutDestination);
  return rules.filter((rule) => {
    if (rulesForPods.includes(withoutDestination(rule)) || /-j (NF)?LOG\b/.test(rule)) return false;
    if (fromDockerPattern.test(rule)) return false;
    const match = bridgePattern.exec(rule) ?? (namesRange(rule, dockerRanges) ? destinationPattern.exec(rule) : null);
    // A rule that lets traffic pass protects the containers only if it excludes them with "!".
    return match !== null && /-j (ACCEPT|RETURN)$/.test(rule) === (match[1] !== undefined);
  });
}
