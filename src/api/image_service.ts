/** The interface through which the API serves this node's images to other servers (node/images/DESIGN.md). */
export interface ImageService {
  /** undefined: it is not here, or not to be given. */
  offer(image: string): Promise<OfferedImage | undefined>;
  /** As `docker save` writes it; undefined: the name does not stand for that id any more. */
  archive(image: string, id: string, signal: AbortSignal): Promise<AsyncIterable<Uint8Array> | undefined>;
}

export interface OfferedImage {
  readonly id: string;
  readonly isPublic: boolean;
  readonly architecture?: string | undefined;
  readonly content?: string | undefined;
  readonly digest?: string | undefined;
}

/** With `name`: the offer. With `id` too: the archive. */
export const imagePath = "/wherry/v1/image";
