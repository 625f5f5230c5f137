/**
 * The interface to a node's builder: a temporary container that runs one build with its own Docker daemon. See "The
 * builder" in ../DESIGN.md.
 */
import type { EgressPolicy, RegistryLogin } from "../operations.ts";
import type { BuildSpec, BuiltImage } from "../protocol.ts";

export interface BuilderHost {
  /** Returns why this host cannot build and how to fix that, or undefined if it can build. */
  whyCannotBuild(): Promise<string | undefined>;
  /** Starts a builder, and removes any earlier one. It does not wait for the builder's daemon. */
  start(settings: BuilderSettings): Promise<Builder>;
}

export interface BuilderSettings {
  /** An existing directory that holds the daemon's data between builds. */
  readonly cacheDirectory: string;
  readonly memoryBytes: number;
  /** In addition to `memoryBytes` (default: none). */
  readonly swapBytes?: number;
  /**
   * The IPv4 addresses and CIDRs that the builder must not reach. The host and its other containers are always blocked
   * too.
   */
  readonly deniedAddresses: readonly string[];
  /** The IPv6 addresses of the nodes. If undefined, the builder gets no IPv6. */
  readonly deniedIpv6Addresses?: readonly string[] | undefined;
  readonly egress: EgressPolicy | undefined;
}

/** Returns an archive of an image without its lowest layers. The caller must verify the archive. */
export type UpperLayers = (skippedLayerCount: number) => AsyncIterable<Uint8Array>;

/** A built image that has no name yet. */
export interface BuildResult extends Omit<BuiltImage, "image"> {
  /** A hash of the layers and settings. */
  readonly digest: string;
  readonly layers?: readonly string[];
  /** Reads from the cache, so it still works after the builder is removed. Absent if the cache cannot be read. */
  readonly upperLayers?: UpperLayers | undefined;
  /** Whether the cache is one that a version before 0.3.0 has created in the containerd image store. */
  readonly hasOutdatedCache?: boolean;
}

/** A running builder container. Once `remove` is called, pending calls and new calls fail. */
export interface Builder {
  /** Unpacks an archive of the build context. The caller must have validated the archive. */
  unpack(archive: AsyncIterable<Uint8Array>): Promise<void>;
  /** Resolves when the daemon responds. Throws with the daemon's last output if it has exited. */
  ready(): Promise<void>;
  /** Returns the digest of an image's layers and settings, or undefined if the builder lacks the image. */
  imageDigest(image: string): Promise<string | undefined>;
  /** The tags of the builder's images, including those that earlier builds have left in the cache. */
  imageTags(): Promise<string[]>;
  removeImage(tag: string): Promise<void>;
  loadImage(archive: AsyncIterable<Uint8Array>): Promise<void>;
  /** Runs BuildKit. Returns undefined if the build fails; the output then has the reason. */
  build(
    spec: BuildSpec,
    logins: readonly RegistryLogin[],
    onOutput: (bytes: Uint8Array) => void,
  ): Promise<BuildResult | undefined>;
  /** Exports the image of the last `build`. The caller must verify the archive. */
  exportBuiltImage(): Promise<AsyncIterable<Uint8Array>>;
  /**
   * Deletes the built image, the cached copies of the context, and the layers that no build has used since
   * `usedSinceMs`. Then shrinks the cache to `keepBytes` by deleting the least recently used entries.
   */
  prune(keepBytes: number, usedSinceMs: number | undefined): Promise<void>;
  /** Whether the kernel has killed one of the builder's processes for lack of memory. */
  wasOomKilled(): Promise<boolean>;
  /** Kills every process, and deletes the builder's files except for the cache. Safe to repeat. */
  remove(): Promise<void>;
}
