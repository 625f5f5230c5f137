/** The interface through which the API serves this node's images to other servers (node/images/DESIGN.md). */
export interface ImageService {
  /** Returns undefined if the image is not on this node or cannot be shared. */
  offer(image: string): Promise<OfferedImage | undefined>;
  /** The image in `docker save` format. Returns undefined if the name no longer refers to that ID. */
  archive(image: string, id: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array> | undefined>;
}

export interface OfferedImage {
  readonly id: string;
  readonly isPublic: boolean;
  readonly architecture?: string | undefined;
  readonly content?: string | undefined;
  readonly digest?: string | undefined;
}

/** The parameter `name` requests the offer. `name` and `id` together request the archive. */
export const imagePath = "/wherry/v1/image";
