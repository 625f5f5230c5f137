/** The interface through which a node fetches images from other nodes. */
export interface ImagePeers {
  /**
   * Asks the other nodes for the image, and returns one offer from each node that has it and may share it. Unresponsive
   * nodes are skipped. Never throws. A server asks only the node `from`, if that is given.
   */
  offers(image: string, from?: string): Promise<readonly PeerOffer[]>;
}

/** A node's description of an image that it can send to other nodes. */
export interface ImageOffer {
  readonly id: string;
  /**
   * A digest of the image's layers and config. Unlike `id`, it is the same in Docker's classic and containerd image
   * stores.
   */
  readonly content?: string | undefined;
  /** True if the image was pulled under this name without credentials. */
  readonly isPublic: boolean;
  readonly architecture?: string | undefined;
  /** REPOSITORY@DIGEST of a public image. */
  readonly digest?: string | undefined;
  /** The layers of an image that the cluster has built. A node requests only those that it lacks. */
  readonly layers?: readonly string[] | undefined;
}

export interface PeerOffer extends ImageOffer {
  readonly node: string;
  /** Streams the image in the format of `docker save`. */
  archive(signal: AbortSignal, skippedLayerCount: number): Promise<AsyncIterable<Uint8Array>>;
}

export const noImagePeers: ImagePeers = { offers: async () => [] };

/** The timeout for a peer's offer, which bounds how long an unreachable node delays a pull. */
export const offerTimeoutMs = 3000;
