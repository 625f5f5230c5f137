/** Tells the owner where the rules in DOCKER-USER no longer protect an app as they did with Docker. */

import { type Manifest, podSpecOf } from "../../additions/deploy/manifest.ts";
import type { Preview } from "../../additions/deploy/preview.ts";
import { readList } from "../../client/rest/object.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { cidrsOverlap } from "../../lib/ipv4.ts";
import { fieldOf, listAt } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { localNodeName } from "./files.ts";

/** Considers only the objects that the deploy creates and the Services that it changes, so notes are not repeated. */
export async function noteFirewallGaps(cli: Cli, manifests: readonly Manifest[], { changes }: Preview): Promise<void> {
  const isNew = ({ kind, name }: Manifest) =>
    changes.some(
      ({ object, action }) =>
        object.kind === kind.kind &&
        object.name === name &&
        (kind.kind === "Service" ? action !== "unchanged" : action === "create"),
    );
  const objects = manifests.filter(isNew).map(({ object }) => object);
  const rules = objects.length === 0 ? [] : ((await cli.env.dockerUserRules?.()) ?? []);
  if (rules.length === 0) return;
  const nodeName = await localNodeName(cli).catch(() => undefined);
  if (nodeName === undefined) return;
  const nodes = await readList((await cli.session()).api, nodeKind, undefined).catch(() => []);
  const otherNodes = nodes.map(({ metadata }) => metadata.name).filter((name) => name !== nodeName);
  for (const gap of firewallGaps(objects, otherNodes))
    await cli.warn(`note: this host's firewall rules in DOCKER-USER do not cover ${gap}`);
  if (!objects.some(publishesPort)) return;
  const podCidr = nodes.find(({ metadata }) => metadata.name === nodeName)?.spec.podCIDR;
  for (const rule of rulesThatMissPods(rules, podCidr))
    await cli.warn(
      `note: the firewall rule "${rule}" in DOCKER-USER names Docker's addresses or bridges, so it does not protect this app's published ports. Match the port instead, with -m conntrack --ctorigdstport PORT`,
    );
}

function publishesPort(object: Manifest["object"]): boolean {
  const type = fieldOf(object, "spec", "type");
  const containerPorts = podSpecOf(object)?.containers?.flatMap(({ ports }) => ports ?? []) ?? [];
  return (
    type === "LoadBalancer" ||
    type === "NodePort" ||
    containerPorts.some(({ hostPort, hostIP }) => hostPort && !hostIP?.startsWith("127."))
  );
}

/** The ranges that contain Docker's default address pools. */
const dockerRanges = ["172.16.0.0/12", "192.168.0.0/16"];
const destinationPattern = /(?<=^| )(! )?-d (\S+)/;

/** The rules that keep clients away from Docker's containers, but not from pods. */
export function rulesThatMissPods(rules: readonly string[], podCidr: string | undefined): string[] {
  const withoutDestination = (rule: string) => rule.replace(destinationPattern, "");
  const namesRange = (rule: string, ranges: readonly string[]) => {
    const destination = destinationPattern.exec(rule)?.[2];
    return destination !== undefined && ranges.some((range) => cidrsOverlap(range, destination));
  };
  // Some rule sets, such as ufw-docker's, repeat a rule for each private range.
  const rulesForPods = rules.filter((rule) => podCidr && namesRange(rule, [podCidr])).map(withoutDestination);
  return rules.filter((rule) => {
    const bridge = /(?<=^| )(! )?-o (?:docker|br-)/.exec(rule);
    const missesByAddress = namesRange(rule, dockerRanges) && !rulesForPods.includes(withoutDestination(rule));
    const match = bridge ?? (missesByAddress ? destinationPattern.exec(rule) : null);
    // A rule that lets traffic pass protects the containers only if it excludes them with "!".
    return match !== null && /-j (ACCEPT|RETURN)$/.test(rule) === (match[1] !== undefined);
  });
}

export function firewallGaps(objects: readonly Manifest["object"][], otherNodes: readonly string[]): string[] {
  const ports = objects
    .filter((object) => fieldOf(object, "spec", "type") === "LoadBalancer")
    .flatMap((object) => listAt(object, "spec", "ports"))
    .map((port) => fieldOf(port, "port"));
  const portsText = `${ports.length === 1 ? "port" : "ports"} ${ports.join(", ")}`;
  return [
    ...(ports.length > 0 && otherNodes.length > 0
      ? [`the other nodes (${otherNodes.join(", ")}), which also publish ${portsText}. Add the same rules there`]
      : []),
    ...(objects.some(({ kind }) => kind === "Ingress")
      ? ["domains, which Wherry serves itself. To restrict one, give it an allow-list"]
      : []),
  ];
}
