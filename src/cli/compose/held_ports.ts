/**
 * A node holds a port for up to five minutes after its process has exited, in case that process is only restarting. A
 * project that has just been stopped in Docker Compose needs its ports at once.
 */

import type { Manifest } from "../../additions/deploy/manifest.ts";
import { hostReportOf, reportAnnotations } from "../../additions/wherry_api/node/host_report.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { readObject } from "../../client/rest/object.ts";
import { describeError } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { isConflict } from "../../kinds/meta/status_error.ts";
import { fieldOf } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { localNodeName } from "./files.ts";

const maxAttempts = 3;

/**
 * Releases the published ports that this host's node holds, if no process listens on them. Does nothing on other hosts.
 * A failure is only a note, because the hold expires by itself.
 */
export async function releaseHeldPorts(cli: Cli, manifests: readonly Manifest[]): Promise<void> {
  const wanted = manifests
    .filter(({ object }) => fieldOf(object, "spec", "type") === "LoadBalancer")
    .flatMap(({ object }) => [fieldOf(object, "spec", "ports")].flat())
    .map((port) => `${fieldOf(port, "port")}/${fieldOf(port, "protocol") ?? "TCP"}`);
  if (wanted.length === 0) return;
  const nodeName = await localNodeName(cli).catch(() => undefined);
  if (nodeName === undefined) return;
  for (let attempt = 1; attempt <= maxAttempts; attempt++)
    try {
      return await release(cli, nodeName, wanted);
    } catch (error) {
      if (!isConflict(error) || attempt === maxAttempts)
        return cli.warn(`note: cannot release the ports that ${nodeName} holds: ${describeError(error)}`);
    }
}

async function release(cli: Cli, nodeName: string, wanted: readonly string[]): Promise<void> {
  const { api } = await cli.session();
  // A user who may deploy may still lack permission to read Nodes.
  const node = await readObject(api, nodeKind, undefined, nodeName).catch(() => undefined);
  const report = node && hostReportOf(node);
  if (node === undefined || !report?.ports.some((port) => wanted.includes(port))) return;
  const listening = (await cli.env.listeningPorts?.()) ?? [];
  // The node itself listens, so an empty list means that the kernel's tables cannot be read.
  if (listening.length === 0) return;
  const used = listening.map(({ port, protocol }) => `${port}/${protocol}`);
  const ports = report.ports.filter((port) => !wanted.includes(port) || used.includes(port));
  if (ports.length === report.ports.length) return;
  // The version keeps this patch from removing a port that the node has reported since the read.
  const { resourceVersion } = node.metadata;
  await api.json({
    method: "PATCH",
    path: resourcePath(nodeKind, undefined, nodeName),
    contentType: "application/merge-patch+json",
    body: { metadata: { resourceVersion, annotations: reportAnnotations({ ...report, ports }) } },
  });
}
