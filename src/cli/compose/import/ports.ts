import { resourcePath } from "../../../client/rest/api_connection.ts";
import { readObject } from "../../../client/rest/object.ts";
import { hostReportOf, reportAnnotations } from "../../../kinds/core/host_report.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import type { Cli } from "../../cli.ts";
import type { Deployment } from "../deployment.ts";
import { fieldOf } from "../ownership.ts";
import type { Host } from "./plan.ts";

/**
 * A node reserves a port for some minutes after its process has exited, in case that process is only restarting. This
 * releases the project's ports on which nothing listens now, because the stopped containers will not come back.
 */
export async function releasePorts(cli: Cli, { bundle }: Deployment, { nodeName, dataDir }: Host): Promise<void> {
  const wanted = bundle.manifests
    .filter(({ object }) => fieldOf(object, "spec", "type") === "LoadBalancer")
    .flatMap(({ object }) => [fieldOf(object, "spec", "ports")].flat())
    .map((port) => `${fieldOf(port, "port")}/${fieldOf(port, "protocol")}`);
  if (wanted.length === 0) return;
  const { api } = await cli.session();
  const { listening } = await cli.env.machine.inspect({ dataDir, dockerHost: "unix:///var/run/docker.sock" });
  const free = wanted.filter((one) => !listening.some(({ port, protocol }) => `${port}/${protocol}` === one));
  const report = hostReportOf(await readObject(api, nodeKind, undefined, nodeName));
  if (!report?.ports.some((port) => free.includes(port))) return;
  const annotations = reportAnnotations({ ...report, ports: report.ports.filter((port) => !free.includes(port)) });
  await api.json({
    method: "PATCH",
    path: resourcePath(nodeKind, undefined, nodeName),
    contentType: "application/merge-patch+json",
    body: { metadata: { annotations } },
  });
}
