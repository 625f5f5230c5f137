import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { WireguardCheck, WireguardCheckRequest } from "../../wherry_api/node/wireguard_check.ts";
import type { NodeRpcClient, Operation } from "./operation.ts";

export const checkWireguardOperation: Operation<WireguardCheckRequest, WireguardCheck> = {
  name: "check-wireguard",
  allowed: "admins",
  request: WireguardCheckRequest,
  result: WireguardCheck,
};

const timeoutMs = { host: 8000, handshakes: 60_000 };

/** Never throws: a node that cannot be asked has that as its problem. */
export async function checkWireguardOn(
  nodeRpc: Pick<NodeRpcClient, "call">,
  node: string,
  request: WireguardCheckRequest,
): Promise<WireguardCheck> {
  const options = { timeoutMs: request.peers === undefined ? timeoutMs.host : timeoutMs.handshakes };
  try {
    return await nodeRpc.call(node, checkWireguardOperation, request, options);
  } catch (error) {
    // A node of 0.6.0 lacks the operation.
    if (error instanceof StatusError && error.code === 501)
      return { problem: "runs an earlier version of Wherry, and must be upgraded first" };
    return { problem: `could not be checked (${describeError(error)})` };
  }
}
