/** Lets an agent download container images from the servers, through their APIs. */
import { z } from "zod";
import { imageRoutePath } from "../../api/image_service.ts";
import { abortAfter } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { bodyChunks } from "../../env/http.ts";
import { type ImagePeers, offerTimeoutMs, type PeerOffer } from "../../node/images/peers.ts";

export interface ImagePeersOptions extends Pick<Env, "clock"> {
  /** The API URLs of the connected servers. */
  readonly serverUrls: () => readonly string[];
  /** Sends a GET request with this node's credentials. */
  request(url: string, signal: AbortSignal): Promise<Response>;
}

/**
 * A server's description of an image that it can provide:
 * - `isPublic`: the image was pulled without credentials.
 * - `content`: a digest of the image's layers and config.
 * - `digest`: the registry reference REPOSITORY@DIGEST of a public image.
 */
const Offer = z.object({
  id: z.string(),
  isPublic: z.boolean(),
  architecture: z.string().optional(),
  content: z.string().optional(),
  digest: z.string().optional(),
  layers: z.array(z.string()).optional(),
});

export function createImagePeers({ clock, serverUrls, request }: ImagePeersOptions): ImagePeers {
  const get = async (server: string, query: Record<string, string>, signal: AbortSignal) => {
    const url = `${server}${imageRoutePath}?${new URLSearchParams(query)}`;
    const response = await request(url, signal);
    if (response.ok) return response;
    await response.body?.cancel();
    throw new Error(`it responded with HTTP status ${response.status}`);
  };
  const fetchOffers = async (server: string, name: string): Promise<PeerOffer[]> => {
    const timeout = abortAfter(clock, offerTimeoutMs);
    try {
      const offer = Offer.parse(await (await get(server, { name }, timeout.signal)).json());
      const archive = async (signal: AbortSignal, skip: number) =>
        bodyChunks((await get(server, { name, id: offer.id, ...(skip > 0 && { skip: String(skip) }) }, signal)).body);
      return [{ ...offer, node: new URL(server).hostname, archive }];
    } catch {
      // The server lacks the image, is unreachable, or runs a release that does not serve images.
      return [];
    } finally {
      timeout.cancel();
    }
  };
  return {
    offers: async (image) => (await Promise.all(serverUrls().map((server) => fetchOffers(server, image)))).flat(),
  };
}
