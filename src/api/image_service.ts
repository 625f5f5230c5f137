/** The interface through which the API serves this node's images to other servers (node/images/DESIGN.md). */
export interface ImageService {
  /**
   * Describes this node's copy of an image, so that another node can decide whether to download it. Returns undefined
   * if the image is not on this node or must not be shared.
   */
  offer(image: string): Promise<OfferedImage | undefined>;
  /** Streams the image in `docker save` format. Returns undefined if the name `image` no longer refers to `id`. */
  archive(
    image: string,
    id: string,
    signal: AbortSignal,
    skippedLayerCount?: number,
  ): Promise<AsyncIterable<Uint8Array> | undefined>;
}

export interface OfferedImage {
  readonly id: string;
  /** True if the image was pulled without credentials. */
  readonly isPublic: boolean;
  readonly architecture?: string | undefined;
  /**
   * A digest of the image's layers and config. Unlike `id`, it is the same in Docker's classic and containerd image
   * stores.
   */
  readonly content?: string | undefined;
  /** The image's registry reference, as REPOSITORY@DIGEST. Set only for a public image. */
  readonly digest?: string | undefined;
  readonly layers?: readonly string[] | undefined;
}

/**
 * The route for sharing images. With the query parameter `name`, it returns the result of `offer`. With `name` and
 * `id`, it returns the result of `archive`, which may leave out the lowest `skip` layers.
 */
export const imageRoutePath = "/wherry/v1/image";
