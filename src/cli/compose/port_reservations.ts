/**
 * Releases host ports that a node has reserved. After a host process stops listening on a port, the node keeps the port
 * reserved for up to five minutes, in case the process is only restarting. If a user stops a project in Docker Compose
 * and then starts it in Wherry, the project would have to wait that long for its ports.
 */

import type { Manifest } from "../../apps/model/objects/manifest.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { readObject } from "../../client/rest/object.ts";
import { retryOnConflict } from "../../client/retry_on_conflict.ts";
import { describeError } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { fieldOf, listAt } from "../../lib/record.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { hostReportAnnotations, hostReportOf } from "../../wherry_api/node/host_report.ts";
import type { Cli } from "../cli.ts";
import { localNodeName } from "../client/local_node_name.ts";
import { showNotices } from "../output/events.ts";

const maxAttempts = 3;

type HasObject = Pick<Manifest, "object">;

/** The host ports that an object needs, such as "80/TCP". */
export function portsNeededBy({ object }: HasObject): string[] {
  if (object.kind === "Ingress") return ["80/TCP", "443/TCP"];
  if (fieldOf(object, "spec", "type") !== "LoadBalancer") return [];
  return listAt(object, "spec", "ports").map(
    (port) => `${fieldOf(port, "port")}/${fieldOf(port, "protocol") ?? "TCP"}`,
  );
}

/**
 * Releases the local node's reservations of the ports that `manifests` need, unless a process is listening on them.
 * Does nothing if this host is not a node. A failure only prints a note, because the reservation expires anyway.
 */
export async function releasePortReservations(cli: Cli, manifests: readonly HasObject[]): Promise<void> {
  const publishedPorts = manifests.flatMap(portsNeededBy);
  if (publishedPorts.length === 0) return;
  const nodeName = await localNodeName(cli).catch(() => undefined);
  if (nodeName === undefined) return;
  await retryOnConflict(() => release(cli, nodeName, publishedPorts), maxAttempts).catch((error: unknown) =>
    showNotices(
      cli,
      noteOf`PortsNotReleased: cannot release the ports that ${nodeName} holds: ${describeError(error)}`,
    ),
  );
}

async function release(cli: Cli, nodeName: string, publishedPorts: readonly string[]): Promise<void> {
  const { api } = await cli.session();
  // A user who is allowed to deploy may still lack permission to read Nodes.
  const node = await readObject(api, nodeKind, undefined, nodeName).catch(() => undefined);
  const report = node && hostReportOf(node);
  if (node === undefined || !report?.ports.some((port) => publishedPorts.includes(port))) return;
  const listening = (await cli.env.listeningPorts?.()) ?? [];
  // The node process always listens on some port, so an empty list means that the kernel's socket tables cannot be
  // read.
  if (listening.length === 0) return;
  const portsInUse = listening.map(({ port, protocol }) => `${port}/${protocol}`);
  const remainingPorts = report.ports.filter((port) => !publishedPorts.includes(port) || portsInUse.includes(port));
  if (remainingPorts.length === report.ports.length) return;
  // Send the resourceVersion, so that the patch cannot remove a port that the node reported after the read above.
  const { resourceVersion } = node.metadata;
  await api.json({
    method: "PATCH",
    path: resourcePath(nodeKind, undefined, nodeName),
    contentType: "application/merge-patch+json",
    body: { metadata: { resourceVersion, annotations: hostReportAnnotations({ ...report, ports: remainingPorts }) } },
  });
}
