/** The interface through which a node fetches images from other nodes. */
export interface ImagePeers {
  /** Of those that answer and give the image. Never rejects. */
  offers(image: string): Promise<readonly PeerOffer[]>;
}

export interface ImageOffer {
  readonly id: string;
  /** A registry gave it to who had no login; else it came from none. */
  readonly isPublic: boolean;
  /** The image's. Releases that ran only on amd64 do not send it. */
  readonly architecture?: string | undefined;
}

export interface PeerOffer extends ImageOffer {
  readonly node: string;
  /** As `docker save` writes it. */
  archive(signal: AbortSignal): Promise<AsyncIterable<Uint8Array>>;
}

export const noImagePeers: ImagePeers = { offers: async () => [] };

/** The longest that an unreachable server delays a pull. */
export const offerTimeoutMs = 3000;
