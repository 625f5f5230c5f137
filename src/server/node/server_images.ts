/** Exchanges images between servers. An agent uses ../agent/image_peers.ts. */

import type { ImageService } from "../../api/image_service.ts";
import { callAll } from "../../cluster/rpc/call_all.ts";
import type { OperationHandlers } from "../../cluster/rpc/operation.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { type ImagePeers, offerTimeoutMs, type PeerOffer } from "../../node/images/peers.ts";
import type { Servers } from "../members/membership.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import { downloadImage, getImageOfferOperation } from "../rpc/server_operations.ts";

/**
 * Registers the RPC handlers through which other servers download this node's images. `getImageService` returns
 * undefined until the kubelet runs.
 */
export function serveImages(handlers: OperationHandlers, getImageService: () => ImageService | undefined): void {
  const requireImage = <T>(value: T | undefined, name: string): T => {
    if (value !== undefined) return value;
    throw new StatusError(404, "NotFound", `this node does not offer the image "${name}"`);
  };
  handlers.handle(getImageOfferOperation, async ({ name }) => requireImage(await getImageService()?.offer(name), name));
  handlers.serve(downloadImage, async ({ name, id, skippedLayerCount }, signal) =>
    requireImage(await getImageService()?.archive(name, id, signal, skippedLayerCount), name),
  );
}

/**
 * Returns a client that asks the other servers for an image. Each server that can provide the image responds with an
 * offer, which describes its copy.
 */
export function serverImagePeers(rpc: Rpc, servers: Pick<Servers, "urlOf">): ImagePeers {
  return {
    async offers(name, from) {
      if (from !== undefined && servers.urlOf(from) === undefined) return [];
      const outcomes = await Array.fromAsync(
        from === undefined
          ? rpc.callServers(getImageOfferOperation, { name }, offerTimeoutMs)
          : callAll(rpc.nodeRpc, [from], getImageOfferOperation, { name }, { timeoutMs: offerTimeoutMs }),
      );
      return outcomes.flatMap((outcome): PeerOffer[] => {
        const url = servers.urlOf(outcome.nodeName);
        if (!outcome.ok || url === undefined) return [];
        const { nodeName, result: offer } = outcome;
        const archive = (signal: AbortSignal, skippedLayerCount: number) =>
          rpc.nodeRpc.stream(nodeName, downloadImage, { name, id: offer.id, skippedLayerCount }, signal);
        return [{ ...offer, node: new URL(url).hostname, archive }];
      });
    },
  };
}
