/** The calls that a server makes to nodes for builds. */
import { z } from "zod";
import { DiffIds } from "../../lib/images/layers.ts";
import { BuildSpec, BuiltImage, ContextPiece, CopiedFiles, CopiedFilesQuery, Failure } from "./protocol.ts";

const Empty = z.object({});

export const NodeBuildStatus = z.object({
  /** Why the node cannot build, and how to fix that. */
  problem: z.string().optional(),
  /** The number of running and queued builds. */
  builds: z.int(),
  /**
   * The memory that is available for a build, ignoring the configured limit. A node with a full disk reports 0, so that
   * other nodes are preferred.
   */
  freeMemoryBytes: z.number(),
});
export type NodeBuildStatus = z.infer<typeof NodeBuildStatus>;

/** Cancels the namespace's earlier builds with the same `key`, and reports whether the node can accept a new build. */
export const prepareBuild = {
  name: "build-prepare",
  allowed: "servers",
  request: z.object({ namespace: z.string(), key: z.string().optional() }),
  result: NodeBuildStatus,
} as const;

/** The traffic that the namespace's NetworkPolicies allow. */
export const EgressPolicy = z.object({
  /** The nft rules, each of which ends in "return". */
  rules: z.array(z.string().regex(/^[\w .,{}-]+$/)),
  /** The protocols with which the build may query the host's resolvers. */
  dnsProtocols: z.array(z.enum(["tcp", "udp"])),
});
export type EgressPolicy = z.infer<typeof EgressPolicy>;

export const RegistryLogin = z.object({
  /** The registry's host, with its port if it has one. */
  registry: z.string(),
  username: z.string(),
  password: z.string(),
  identityToken: z.string().optional(),
});
export type RegistryLogin = z.infer<typeof RegistryLogin>;

export const BuildJob = z.object({
  id: z.string(),
  user: z.string(),
  namespace: z.string(),
  namespaceUid: z.string().regex(/^[\w-]+$/),
  spec: BuildSpec,
  /** The IPv4 addresses and CIDRs that the build must not reach. */
  deniedAddresses: z.array(z.union([z.ipv4(), z.cidrv4()])),
  /** The nodes' IPv6 addresses. If absent, the build gets no IPv6. */
  deniedIpv6Addresses: z.array(z.ipv6()).optional(),
  /** Absent if no NetworkPolicy applies. */
  egress: EgressPolicy.optional(),
  registryLogins: z.array(RegistryLogin).optional(),
  /** When the namespace's oldest image was built. Cached layers that were last used before that are deleted. */
  oldestBuildAtMs: z.number().optional(),
});
export type BuildJob = z.infer<typeof BuildJob>;

/** The part of a job that its builder is started with. */
export const BuilderJob = BuildJob.pick({
  namespaceUid: true,
  deniedAddresses: true,
  deniedIpv6Addresses: true,
  egress: true,
});
export type BuilderJob = z.infer<typeof BuilderJob>;

/**
 * Starts a builder for a build that is likely to follow, if the node is idle. The call lasts until a build takes the
 * builder or the node removes it. Aborting the call removes it.
 */
export const startBuilderEarly = {
  name: "build-start-early",
  allowed: "servers",
  request: BuilderJob,
  result: Empty,
} as const;

const Progress = z.discriminatedUnion("type", [
  // `ahead` is the number of builds before this one in the node's queue.
  z.object({ type: z.literal("queued"), ahead: z.int() }),
  // The node is ready to receive the build context.
  z.object({ type: z.literal("upload") }),
  z.object({ type: z.literal("log"), text: z.string() }),
  /**
   * The node has started to load the image into Docker. The image may stay on the node even if the build fails later.
   */
  z.object({ type: z.literal("storing"), image: z.string() }),
]);
export type Progress = z.infer<typeof Progress>;

const NodeBuild = z.object({
  built: BuiltImage,
  layers: DiffIds.optional(),
  /** The digest of the request and of the files that the node received. */
  inputs: z.string().max(64).optional(),
  /** A digest of the base images. */
  bases: z.string().max(64).optional(),
});
export type NodeBuild = z.infer<typeof NodeBuild>;
const NodeOutcome = z.union([NodeBuild, z.object({ failure: Failure })]);
export type NodeOutcome = z.infer<typeof NodeOutcome>;

/** Queues and runs a build. Aborting the call cancels the build. */
export const runBuild = {
  name: "build-run",
  allowed: "servers",
  request: BuildJob,
  result: NodeOutcome,
  progress: Progress,
} as const;

/**
 * Uploads one piece of the build context. Fails with 410 unless the node is running a build with this ID, user and
 * namespace.
 */
export const writeContext = {
  name: "build-context",
  allowed: "servers",
  request: BuildJob.pick({ id: true, user: true, namespace: true }).extend({ piece: ContextPiece }),
  result: Empty,
} as const;

/** Makes a server pull a built image from the node `from`. */
export const copyImage = {
  name: "build-copy-image",
  allowed: "servers",
  /** `content` is the digest to expect of an exact image, if that is not the one in its name. */
  request: z.object({
    image: z.string(),
    from: z.string(),
    layers: DiffIds.optional(),
    content: z.string().optional(),
  }),
  result: Empty,
} as const;

export const downloadBuiltImage = {
  name: "build-image-archive",
  allowed: "servers",
  request: z.object({ image: z.string(), skippedLayerCount: z.int().min(0).optional() }),
} as const;

export const checkImage = {
  name: "build-check-image",
  allowed: "servers",
  request: z.object({ image: z.string() }),
  result: z.object({ isPresent: z.boolean() }),
} as const;

/** Lists the files that the COPY and ADD steps of an image's build have taken from its context. */
export const listImageFiles = {
  name: "build-list-files",
  allowed: "servers",
  request: CopiedFilesQuery,
  result: CopiedFiles,
} as const;

/** Deletes the caches of all other namespaces. */
export const removeCaches = {
  name: "build-remove-caches",
  allowed: "servers",
  request: z.object({ keptNamespaceUids: z.array(z.string()) }),
  result: Empty,
} as const;

/**
 * Removes the listed images, except those whose ID is in `keptIds`. Despite its name, `inUse` lists all images that
 * were not removed, for whatever reason.
 */
export const removeImages = {
  name: "build-remove-images",
  allowed: "servers",
  request: z.object({
    images: z.array(z.string()),
    keptIds: z.array(z.string()).default([]),
    /** If true, no build can be storing one of the images. */
    isNamespaceDeleted: z.boolean().optional(),
  }),
  result: z.object({ inUse: z.array(z.string()) }),
} as const;
