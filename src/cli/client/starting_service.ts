/** `systemctl start` returns before the node is ready, so a command that follows it at once waits here. */

import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { ConnectionFailed, RequestTimedOut } from "../../client/rest/errors.ts";
import { findLocalNode } from "../../cluster/installation/local_node.ts";
import { sleep } from "../../env/clock.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { agentStateFile } from "../../wherry_api/cluster/agent_state.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import type { CliEnv } from "../cli.ts";

/** How long after its start the service counts as starting. */
const startupMs = 60_000;
const noticeAfterMs = 3000;

/**
 * Waits until the node of a service that has just started can run pods. It gives up silently, so that the command
 * itself reports a node that does not start. `connect` resolves to undefined while the node has no kubeconfig.
 */
export async function waitForStartingService(
  env: CliEnv,
  connect: () => Promise<ApiConnection | undefined>,
): Promise<void> {
  const { clock, disk, terminal } = env;
  const isStarting = async () => ((await env.serviceAgeMs?.()) ?? startupMs) < startupMs;
  const startMs = clock.monotonicMs();
  let hasPrinted = false;
  while (clock.monotonicMs() - startMs < startupMs && (await isStarting())) {
    try {
      const { dataDir, settings, isService } = await findLocalNode(env);
      if (!isService || settings.agent === "true" || (await disk.exists(`${dataDir}/${agentStateFile}`))) return;
      const api = await connect();
      if (api !== undefined && (await hasStarted(api, settings.disable?.includes("kubelet") !== true))) return;
    } catch (error) {
      const isTemporary = error instanceof StatusError ? error.code >= 500 : error instanceof ConnectionFailed;
      if (!isTemporary && !(error instanceof RequestTimedOut)) return;
    }
    if (!hasPrinted && clock.monotonicMs() - startMs >= noticeAfterMs) {
      await terminal.writeError("Waiting for the service to start...\n");
      hasPrinted = true;
    }
    await sleep(clock, 250);
  }
}

async function hasStarted(api: ApiConnection, runsPods: boolean): Promise<boolean> {
  const [{ readMembers }, { readList }, { nodeKind }] = await Promise.all([
    import("../status/members.ts"),
    import("../../client/rest/object.ts"),
    import("../../kinds/core/node.ts"),
  ]);
  const servers = await readMembers(api).catch(() => undefined);
  // The other servers may be down for long, and `wherry status` must say so.
  if (servers?.hasQuorum === false && servers.members.length > 1) return true;
  for await (const _ of await api.stream({ method: "GET", path: "/readyz", accept: "*/*" }));
  if (!runsPods) return true;
  return (await readList(api, nodeKind, undefined)).some(
    (node) => isNodeReady(node) && !node.spec.taints?.some(({ key }) => key === "node.kubernetes.io/not-ready"),
  );
}
