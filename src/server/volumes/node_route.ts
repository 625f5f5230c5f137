/** Delivers a volume operation to its node: directly, through an agent's tunnel, or through another server's API. */
import type { VolumeService } from "../../api/volume_service.ts";
import { bodyChunks, type HttpClient } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { readStatus } from "../../kinds/meta/read_status.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import {
  forwardedAccessHeader,
  type NodeOperationRequest,
  nodeOperationPath,
} from "../../kinds/storage/node_operations.ts";
import type { NodeOperations } from "../../rpc/handlers.ts";

export interface NodeRouteOptions {
  readonly nodeName: string;
  readonly own: NodeOperations;
  readonly httpClient: HttpClient;
  /** Sends a request through this server's tunnel to an agent. Undefined if it has none to that node. */
  readonly sendToAgent: (request: NodeOperationRequest) => Promise<AsyncIterable<Uint8Array>> | undefined;
  /** The base URL at which another node serves the route. Undefined if the node is unknown. */
  readonly urlOf: (nodeName: string) => string | undefined;
  readonly caPem: string;
  readonly token: () => Promise<string>;
}

export function nodeRoute({
  nodeName: ownName,
  own,
  httpClient,
  sendToAgent,
  urlOf,
  caPem,
  token,
}: NodeRouteOptions): VolumeService {
  return async (request) => {
    const { nodeName, operation, body, access, signal } = request;
    if (nodeName === ownName) return own.open(request);
    const tunneled = sendToAgent(request);
    if (tunneled !== undefined) return tunneled;
    const unreachable = (why: string) =>
      new StatusError(503, "ServiceUnavailable", `cannot reach node "${nodeName}": ${why}`);
    if (request.isForwarded)
      throw unreachable(`it is not connected to server "${ownName}", or that server now has its address`);
    const server = urlOf(nodeName);
    if (server === undefined) throw unreachable('it is not a running member of the cluster; see "wherry get nodes"');
    const headers = {
      authorization: `Bearer ${await token()}`,
      "content-type": "application/json",
      [forwardedAccessHeader]: access,
    };
    const init = { method: "POST", headers, body: JSON.stringify(body), tls: { caPem }, signal };
    const response = await httpClient.fetch(server + nodeOperationPath(nodeName, operation), init).catch((error) => {
      throw unreachable(describeError(error));
    });
    if (response.ok) return bodyChunks(response.body);
    const failure = readStatus(response.status, await response.text());
    // A release without the route denies servers every unknown path.
    const isUnknownPath = failure.code === 403 && failure.message.includes("/wherry/v1/nodes/");
    if (!isUnknownPath && failure.code !== 404) throw failure;
    const problem = `node "${nodeName}" runs a release without volume operations`;
    throw new StatusError(501, "NotImplemented", `${problem}: upgrade Wherry on that node`);
  };
}
