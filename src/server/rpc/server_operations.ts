/** The RPC operations that servers call on each other. They are available even if the kubelet is disabled. */
import { z } from "zod";
import { EncryptionKeys } from "../../api/cluster_service.ts";
import type { Event } from "../../kinds/core/event_versions.ts";
import type { Observed } from "../../kinds/kind.ts";

const Empty = z.object({});

/** Returns the events in the called server's own history, including the last log lines of crashed containers. */
export const readHistory = {
  name: "history",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: z.object({ namespace: z.string().optional(), sinceMs: z.number() }),
  // The items are not validated again, because the other server built them from validated entries.
  result: z.object({ items: z.array(z.custom<Observed<Event>>((item) => typeof item === "object")) }),
} as const;

/** Describes an image that the called server can provide. Fails with 404 if it does not offer the image. */
export const getImageOfferOperation = {
  name: "image-offer",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: z.object({ name: z.string() }),
  result: z.object({
    id: z.string(),
    // True if the image was pulled without credentials.
    isPublic: z.boolean(),
    architecture: z.string().optional(),
    // A digest of the image's layers and config. Unlike `id`, it is the same in every image store.
    content: z.string().optional(),
    // The image's REPOSITORY@DIGEST in its registry.
    digest: z.string().optional(),
    layers: z.array(z.string()).optional(),
  }),
} as const;

export const downloadImage = {
  name: "image-archive",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: z.object({ name: z.string(), id: z.string(), skippedLayerCount: z.int().min(0).optional() }),
} as const;

/**
 * Returns when each Git source (a repository that Wherry deploys from) was last polled. Fails with 404 if the called
 * server is not the one that polls the sources.
 */
export const readPollTimesOperation = {
  name: "source-checks",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: Empty,
  result: z.record(z.string(), z.string()),
} as const;

/**
 * Returns the log of the latest build of the Git source `uid`. `build` and `offset` say which build the caller has been
 * reading, and how far. If a newer build has started, its log is returned from the beginning. Fails with 404 if the
 * called server is not the one that polls the sources.
 */
export const readSourceBuildLogOperation = {
  name: "source-build-log",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: z.object({ uid: z.string(), build: z.string(), offset: z.number() }),
  result: z.object({ build: z.string(), text: z.string(), offset: z.number(), isRunning: z.boolean() }),
} as const;

export const adoptEncryptionKeys = {
  name: "encryption-keys",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: EncryptionKeys,
  result: Empty,
} as const;

/** Succeeds if the server completes a consistent read. */
export const confirmQuorumOperation = {
  name: "quorum",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: Empty,
  result: Empty,
} as const;
