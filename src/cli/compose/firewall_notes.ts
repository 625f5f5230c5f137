/** Tells the owner where the rules in DOCKER-USER no longer protect an app as they did with Docker. */

import type { Preview } from "../../apps/check/preview.ts";
import type { Manifest } from "../../apps/model/objects/manifest.ts";
import { readList } from "../../client/rest/object.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { fieldOf, listAt } from "../../lib/record.ts";
import { composeText } from "../../wherry_api/deploy/compose_ports.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { portIn } from "../../wherry_api/networking/local_ports.ts";
import type { Cli } from "../cli.ts";
import { localNodeName } from "../client/local_node_name.ts";
import { showNotices } from "../output/events.ts";

/** Considers only the objects that the deploy creates and the Services that it changes, so notes are not repeated. */
export async function noteFirewallGaps(cli: Cli, manifests: readonly Manifest[], preview: Preview): Promise<void> {
  const { changes, codedNotes = [] } = preview;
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
  const localPorts = codedNotes.flatMap(({ code, values = [] }) => (code === "LocalPort" ? values.slice(0, 1) : []));
  for (const gap of firewallGaps(objects, otherNodes, localPorts))
    await showNotices(cli, noteOf`FirewallGap: this host's firewall rules in DOCKER-USER do not cover ${gap}`);
}

export function firewallGaps(
  objects: readonly Manifest["object"][],
  otherNodes: readonly string[],
  localPorts: readonly string[] = [],
): string[] {
  const ports = objects
    .filter((object) => fieldOf(object, "spec", "type") === "LoadBalancer")
    .flatMap((object) => listAt(object, "spec", "ports"))
    .filter((port) => !localPorts.includes(composeText(portIn(port, "port"))))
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
