/** Chooses the transport to a node. Every call that a server makes to a node passes through here. */

import { upgradeOperation } from "../../cluster/upgrade/node_protocol.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import type { NodeOperationRequest } from "../../wherry_api/storage/node_operations.ts";
import { type NodeLink, nodeUnreachableError, type ServerAddress } from "./node_link.ts";

export interface RouterOptions {
  readonly nodeName: string;
  /** The link to this server's own node. */
  readonly localLink: NodeLink;
  /** Returns the link to an agent, or undefined if this server has no tunnel to it. */
  agentLink(nodeName: string): NodeLink | undefined;
  /** Returns the link to a witness, or undefined if no witness has that name. */
  witnessLink(nodeName: string): NodeLink | undefined;
  /**
   * Returns the server to forward the node's calls to. If the node is a server, the result is that server. If the node
   * is an agent, the result is a server that has a tunnel to it.
   */
  nextHopTo(nodeName: string): ServerAddress | undefined;
  /** Returns a link that reaches the node through `server`. */
  linkVia(server: ServerAddress, nodeName: string): NodeLink;
}

export class NodeRouter {
  readonly #options: RouterOptions;

  constructor(options: RouterOptions) {
    this.#options = options;
  }

  /**
   * Sends a request to its target node, and returns the response body once the node has accepted it. Throws StatusError
   * on failure.
   */
  async open(request: NodeOperationRequest): Promise<AsyncIterable<Uint8Array>> {
    const { nodeName, operation, isForwarded = false } = request;
    // A witness is a cluster member that only votes, and upgrading is the only operation that it supports. Every other
    // operation goes to the Node with this name, even if a witness has the same name.
    const witness = operation === upgradeOperation.name ? this.#options.witnessLink(nodeName) : undefined;
    const link = witness ?? this.#linkTo(nodeName, isForwarded);
    if (link !== undefined) return link.open(request);
    throw nodeUnreachableError(
      nodeName,
      isForwarded
        ? `it is not connected to server "${this.#options.nodeName}", or that server now has its address`
        : 'it is not a running member of the cluster; see "wherry get nodes"',
    );
  }

  /** Returns the node's kubelet, or undefined if the node is unknown or cannot be reached from this server. */
  kubelet(nodeName: string, isForwarded = false): KubeletLink | undefined {
    return this.#linkTo(nodeName, isForwarded)?.kubelet;
  }

  /** Finds the link to a node. A call that was already forwarded is not forwarded again, so that it cannot loop. */
  #linkTo(nodeName: string, isForwarded: boolean): NodeLink | undefined {
    const options = this.#options;
    const direct = nodeName === options.nodeName ? options.localLink : options.agentLink(nodeName);
    if (direct !== undefined || isForwarded) return direct;
    const server = options.nextHopTo(nodeName);
    return server && options.linkVia(server, nodeName);
  }
}
