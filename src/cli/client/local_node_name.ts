/** Finds the node that this command runs on. */

import { readList } from "../../client/rest/object.ts";
import { findLocalNode } from "../../cluster/installation/local_node.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";

/**
 * Returns the name of the node that runs on this host, if any. Bind mounts in a Compose file refer to directories on
 * that node.
 */
export async function localNodeName(cli: Cli): Promise<string | undefined> {
  const { disk, hostInspector } = cli.env;
  const dataDir = await cli.env.runningNodeDataDir();
  if (dataDir === undefined && (await cli.env.isNodeLockHeld?.()) !== true) return undefined;
  const nodes = await cli.session().then(
    ({ api }) => readList(api, nodeKind, undefined).catch(() => []),
    () => [],
  );
  // Identify this host's node by its boot ID. If that does not single out one node, use the configured node name or the
  // hostname.
  const bootId = await disk.readFile("/proc/sys/kernel/random/boot_id").then(
    (bytes) => new TextDecoder().decode(bytes).trim(),
    () => "",
  );
  const localNodes = nodes.filter(({ status }) => status.nodeInfo?.bootID === bootId);
  // A user other than root cannot verify the node's process, so only the cluster's own word counts.
  if (dataDir === undefined) return unverifiedNodeName(localNodes.map(({ metadata }) => metadata.name));
  const names = (localNodes.length > 0 ? localNodes : nodes).map(({ metadata }) => metadata.name);
  if (names.length === 1) return names[0];
  const { dockerHost, settings, record } = await findLocalNode(cli.env, { dataDir });
  const configuredName = settings["node-name"] ?? record?.nodeName;
  if (configuredName !== undefined) return configuredName;
  const { hostName } = await hostInspector.inspect({ dataDir, dockerHost });
  const defaultName = hostName.toLowerCase().replaceAll("_", "-");
  if (names.length === 0 || names.includes(defaultName)) return defaultName;
  throw ambiguousNodeError(names);
}

export function unverifiedNodeName(names: readonly string[]): string | undefined {
  if (names.length > 1) throw ambiguousNodeError(names);
  return names[0];
}

export function ambiguousNodeError(names: readonly string[]): UsageError {
  return new UsageError(
    `the Compose file mounts directories of this host, but it is not clear which node this host is (${names.join(", ")}). Use named volumes instead, or apply the file from a host that is not a node`,
  );
}
