/**
 * The upgrade requests that a server, such as the leader, sends to one node. The node first runs a new executable
 * without installing it (a "trial run"). The node installs the executable only after a "confirm" request.
 *
 * The server and the node may run different releases, so fields may be added but never changed or removed.
 */
import { z } from "zod";
import { ArchiveChunk, ArchiveInfo, Sha256, UpgradeBackup } from "./status.ts";

/** Every request is idempotent. */
export const NodeRequest = z.discriminatedUnion("type", [
  z.object({ type: z.literal("status") }),
  // "write" and "read" transfer one chunk of a release archive to or from the node.
  ArchiveChunk.extend({ type: z.literal("write") }),
  z.object({ type: z.literal("read"), sha256: Sha256, offset: z.int().min(0) }),
  /** Reads the architecture of an archive. */
  z.object({ type: z.literal("inspect"), sha256: Sha256 }),
  /**
   * Verifies the archive and unpacks its executable, ready for a trial run. Without an archive, prepares the previous
   * executable for a rollback.
   */
  z.object({ type: z.literal("stage"), archive: ArchiveInfo.optional() }),
  /** Restarts the node to run the staged executable on trial, without installing it. */
  z.object({ type: z.literal("try"), id: z.string(), version: z.string(), timeoutMs: z.number() }),
  /**
   * Tells the node to install the version that it is running on trial. The node must first have stayed ready for a
   * minimum period, called the soak time. The leader sets `isSoaked` to report that this period has passed.
   *
   * An upgrade that 0.2.0 leads does not wait, and omits `isSoaked`. The node then measures the soak time itself, and
   * ignores the request until that time has passed.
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
  /** The node's CPU architecture. 0.2.0 omits it, and was built only for amd64. */
  architecture: z.string().default("amd64"),
  /** Why this node's executable cannot be replaced, and what to do. */
  blocker: z.string().optional(),
  /**
   * The version of the executable on disk, if the file was replaced while the node was running. An upgrade to exactly
   * this version is allowed even if `blocker` is set.
   */
  replacement: z.string().optional(),
  // The version that a "stage" request has unpacked.
  staged: z.string().optional(),
  /** For "stage", the version of the relay's link that the staged executable uses, if it has one. */
  stagedRelayProtocol: z.int().optional(),
  // The version that the node can roll back to.
  previous: z.string().optional(),
  /**
   * How many times this version has crashed since it was installed. Set only shortly after an upgrade, while crashes
   * can still trigger an automatic rollback.
   */
  crashes: z.number().optional(),
  // The node's current or most recent upgrade attempt.
  attempt: z
    .object({
      id: z.string(),
      phase: z.enum(["requested", "trying", "confirmed", "installed", "failed"]),
      error: z.string().optional(),
      /** True if there was no trial run, because another node on the same host had already installed the executable. */
      isUntried: z.boolean().optional(),
    })
    .optional(),
  /**
   * For "read", the chunk in base64. For "inspect", the archive's architecture. For "stage", the oldest peer that the
   * staged executable permits, if it and the node are 0.7.0 or later.
   */
  data: z.string().optional(),
});
export type NodeStatus = z.infer<typeof NodeStatus>;

/**
 * Handles upgrade requests for one node's executable. Throws a 422 StatusError if a request cannot succeed until a user
 * intervenes.
 */
export interface NodeUpgradeHandler {
  handle(request: NodeRequest): Promise<NodeStatus>;
}

/**
 * The RPC operation for these requests. Only control-plane servers may call it, so that administrators cannot bypass
 * the upgrade service's checks.
 */
export const upgradeOperation = {
  name: "upgrade",
  allowed: "servers",
  // The operation is also available on a server that runs no kubelet.
  isAlwaysAvailable: true,
  request: NodeRequest,
  result: NodeStatus,
} as const;

/** The first release that serves these requests. */
export const firstUpgradableRelease = "0.2.0";
