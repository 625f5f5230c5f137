/** Chooses the transport to a node. Every call that a server makes to a node passes through here. */

import { upgradeOperation } from "../../additions/upgrade/node_protocol.ts";
import type { KubeletLink } from "../../additions/wherry_api/node/kubelet_link.ts";
import type { NodeOperationRequest } from "../../additions/wherry_api/storage/node_operations.ts";
import { type NodeLink, type ServerAddress, unreachable } from "./node_link.ts";

export interface RouterOptions {
  readonly nodeName: string;
  readonly own: NodeLink;
  /** Undefined if this server has no tunnel to the node. */
  agent(nodeName: string): NodeLink | undefined;
  /** Undefined if no witness has that name. */
  witness(nodeName: string): NodeLink | undefined;
  /** The other server that is the node, or that has a tunnel to it. */
  serverOf(nodeName: string): ServerAddress | undefined;
  through(server: ServerAddress, nodeName: string): NodeLink;
}

export class NodeRouter {
  readonly #options: RouterOptions;

  constructor(options: RouterOptions) {
    this.#options = options;
  }

  /** Resolves to the response body once the node has accepted the request. Rejects with StatusError. */
  async open(request: NodeOperationRequest): Promise<AsyncIterable<Uint8Array>> {
    const { nodeName, operation, isForwarded = false } = request;
    // A witness only takes part in upgrades, so it gets no call that is meant for a Node of the same name.
    const witness = operation === upgradeOperation.name ? this.#options.witness(nodeName) : undefined;
    const link = witness ?? this.#linkTo(nodeName, isForwarded);
    if (link !== undefined) return link.open(request);
    throw unreachable(
      nodeName,
      isForwarded
        ? `it is not connected to server "${this.#options.nodeName}", or that server now has its address`
        : 'it is not a running member of the cluster; see "wherry get nodes"',
    );
  }

  /** Undefined if the node is unknown, or cannot be reached from here. */
  kubelet(nodeName: string, isForwarded = false): KubeletLink | undefined {
    return this.#linkTo(nodeName, isForwarded)?.kubelet;
  }

  /** Finds the link to a node. A call that was already forwarded is not forwarded again, so that it cannot loop. */
  #linkTo(nodeName: string, isForwarded: boolean): NodeLink | undefined {
    const options = this.#options;
    const direct = nodeName === options.nodeName ? options.own : options.agent(nodeName);
    if (direct !== undefined || isForwarded) return direct;
    const server = options.serverOf(nodeName);
    return server && options.through(server, nodeName);
  }
}
