/** The requests that a server sends to one node. Releases call each other, so fields may only be added. */
import { z } from "zod";
import { ArchiveChunk, ArchiveInfo, Sha256, UpgradeBackup } from "./status.ts";

/** Every request can be repeated. */
export const NodeRequest = z.discriminatedUnion("type", [
  z.object({ type: z.literal("status") }),
  ArchiveChunk.extend({ type: z.literal("write") }),
  z.object({ type: z.literal("read"), sha256: Sha256, offset: z.int().min(0) }),
  /** Reads the architecture of an archive. Only nodes that report their own `architecture` know this request. */
  z.object({ type: z.literal("inspect"), sha256: Sha256 }),
  /** Verifies and unpacks the archive. Without an archive, stages the previous executable. */
  z.object({ type: z.literal("stage"), archive: ArchiveInfo.optional() }),
  z.object({ type: z.literal("try"), id: z.string(), version: z.string(), timeoutMs: z.number() }),
  /**
   * Earlier releases do not soak, and omit `isSoaked`. The node then ignores the request until it has soaked itself.
   */
  z.object({
    type: z.literal("confirm"),
    id: z.string(),
    isSoaked: z.boolean().optional(),
    backup: UpgradeBackup.optional(),
  }),
  /** Deletes the archive and the staged executable. */
  z.object({ type: z.literal("discard") }),
]);
export type NodeRequest = z.infer<typeof NodeRequest>;

export const timeoutMsOf = ({ type }: NodeRequest): number =>
  type === "stage" || type === "inspect" ? 240_000 : type === "status" ? 10_000 : 60_000;

export const NodeStatus = z.object({
  version: z.string(),
  isReady: z.boolean(),
  /** Earlier releases omit it, and exist only for amd64. */
  architecture: z.string().optional(),
  /** Why this node's executable cannot be replaced, and what to do. */
  blocker: z.string().optional(),
  /** The version that replaced the executable while the node ran. `blocker` does not apply to a change to it. */
  replacement: z.string().optional(),
  staged: z.string().optional(),
  previous: z.string().optional(),
  /** How often this version has crashed since it was installed, while it is on probation. */
  crashes: z.number().optional(),
  attempt: z
    .object({
      id: z.string(),
      phase: z.enum(["requested", "trying", "confirmed", "installed", "failed"]),
      error: z.string().optional(),
      /** There was no trial, because another node on the host had installed the executable. */
      isUntried: z.boolean().optional(),
    })
    .optional(),
  /** The chunk that `read` requested, in base64, or the architecture that `inspect` found. */
  data: z.string().optional(),
});
export type NodeStatus = z.infer<typeof NodeStatus>;

/** A node's executable. Rejects with StatusError 422 if the request cannot succeed without a user's help. */
export interface Installation {
  handle(request: NodeRequest): Promise<NodeStatus>;
}

/** The definition for `rpc/`. Administrators cannot call it, so they cannot skip the service's checks. */
export const upgradeOperation = {
  name: "upgrade",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: NodeRequest,
  result: NodeStatus,
} as const;

/** The first release that serves these requests. */
export const firstUpgradableRelease = "0.2.0";
