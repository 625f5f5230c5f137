/** The interface through which a node fetches images from other nodes. */
export interface ImagePeers {
  /**
   * Returns the offers of the nodes that have the image and may share it. Unresponsive nodes are skipped. Never throws.
   */
  offers(image: string): Promise<readonly PeerOffer[]>;
}

export interface ImageOffer {
  readonly id: string;
  /** The image's content digest, which is the same in every image store. Earlier releases do not send it. */
  readonly content?: string | undefined;
  /** True if the image was pulled under this name without credentials. */
  readonly isPublic: boolean;
  /** The image's architecture. Releases that ran only on amd64 do not send it. */
  readonly architecture?: string | undefined;
  /** REPOSITORY@DIGEST of a public image. Earlier releases do not send it. */
  readonly digest?: string | undefined;
}

export interface PeerOffer extends ImageOffer {
  readonly node: string;
  /** Streams the image in the format of `docker save`. */
  archive(signal: AbortSignal): Promise<AsyncIterable<Uint8Array>>;
}

export const noImagePeers: ImagePeers = { offers: async () => [] };

/** The timeout for a peer's offer, which bounds how long an unreachable node delays a pull. */
export const offerTimeoutMs = 3000;
