/**
 * The types of the upgrade API. `Upgrade` is also the stored format, which older and newer releases read, so fields may
 * only be added.
 */
import { z } from "zod";

export { archivePath, chunkBytes, isUpgradeRunning, upgradePath } from "./paths.ts";

export const Sha256 = z.string().regex(/^[0-9a-f]{64}$/, "must be a SHA-256 checksum in hexadecimal");
export const ArchiveInfo = z.object({
  sha256: Sha256,
  size: z
    .int()
    .min(1)
    .max(2 ** 30),
});
export type ArchiveInfo = z.infer<typeof ArchiveInfo>;

export const ArchiveChunk = ArchiveInfo.extend({
  offset: z.int().min(0),
  /** The chunk's bytes, encoded as base64. */
  data: z.string(),
  /**
   * The node that stores the archive. The client copies it from the response to the first chunk, and can then send the
   * later chunks through any server.
   */
  node: z.string().optional(),
  /**
   * The checksums of the other archives that were already uploaded for this upgrade. When the node receives the first
   * chunk of an archive, it deletes all stored archives except these.
   */
  keep: z.array(Sha256).max(8).optional(),
});
export type ArchiveChunk = z.infer<typeof ArchiveChunk>;

const UploadedArchive = ArchiveInfo.extend({ node: z.string() });

/** The default soak time: how long an upgraded node must stay ready before the upgrade continues. */
export const defaultSoakSeconds = 20;

/**
 * Returns the soak time for an upgrade that 0.2.0 started. In such an upgrade, `timeoutMs` has to cover both becoming
 * ready and the soak, so the soak is limited to a third of it.
 */
export const impliedSoakMs = (timeoutMs: number): number => Math.min(defaultSoakSeconds * 1000, timeoutMs / 3);

export const UpgradeBackup = z.object({ node: z.string(), path: z.string(), passphraseFile: z.string() });

export const UpgradeRequest = z
  .strictObject({
    archive: UploadedArchive.optional(),
    /** Archives of the same version for other architectures, stored on the same node as `archive`. */
    otherArchives: z.array(ArchiveInfo).max(8).default([]),
    rollback: z.boolean().default(false),
    skipBackup: z.boolean().default(false),
    /** The time that each node has to become ready. */
    timeoutSeconds: z.int().min(10).max(3600).default(180),
    /** The time that a node must stay ready with the new version. */
    soakSeconds: z.int().min(0).max(3600).optional(),
  })
  .refine(({ archive, rollback }) => rollback === (archive === undefined), "specify either archive or rollback")
  .refine(
    ({ rollback, otherArchives, soakSeconds }) =>
      !rollback || (otherArchives.length === 0 && soakSeconds === undefined),
    "otherArchives and soakSeconds do not apply to a rollback",
  );
export type UpgradeRequest = z.infer<typeof UpgradeRequest>;

const NodeProgress = z.looseObject({
  name: z.string(),
  // A server is a control-plane node, a witness is a vote-only Raft member, and an agent is a worker node.
  role: z.enum(["server", "witness", "agent"]),
  // `from` and `to` are the node's versions before and after this upgrade or rollback.
  from: z.string(),
  to: z.string(),
  // "staged" means that the node has unpacked the new executable, but has not restarted yet.
  state: z.enum(["pending", "staged", "restarting", "done", "unchanged", "failed"]),
  architecture: z.string().optional(),
  /** The archive for this node, if it differs from `Upgrade.archive`. */
  archive: ArchiveInfo.optional(),
  /**
   * The version that a rollback restores on this node, or null if the node was not upgraded. 0.2.0 did not store it.
   */
  origin: z.string().nullable().optional(),
  /**
   * The reason why a rollback skipped this node. A skipped node has the state "unchanged". There is no "skipped" state,
   * because 0.6.0 would reject it.
   */
  skipped: z.string().optional(),
});
export type NodeProgress = z.infer<typeof NodeProgress>;

export const Upgrade = z.looseObject({
  id: z.string(),
  /** The store's cluster ID, which changes when a backup is restored. */
  clusterId: z.string(),
  /** The version to upgrade to. In a rollback, this is the version to roll back from. */
  version: z.string(),
  /** Absent in a rollback. */
  archive: UploadedArchive.optional(),
  phase: z.enum(["backup", "staging", "restarting", "succeeded", "failed"]),
  error: z.string().optional(),
  backup: UpgradeBackup.optional(),
  nodes: z.array(NodeProgress),
  timeoutSeconds: z.number(),
  soakSeconds: z.number().optional(),
  startedBy: z.string(),
  startedAt: z.string(),
  finishedAt: z.string().optional(),
});
export type Upgrade = z.infer<typeof Upgrade>;

/** `upgrade` is the upgrade in progress, or the most recent upgrade if none is in progress. */
export const UpgradeOverview = z.object({ upgrade: Upgrade.optional() });
export type UpgradeOverview = z.infer<typeof UpgradeOverview>;

/** The server side of the upgrade API. Methods throw `StatusError` on failure. */
export interface UpgradeService {
  overview(): Promise<UpgradeOverview>;
  upload(chunk: ArchiveChunk): Promise<{ readonly node: string }>;
  start(request: UpgradeRequest, user: string): Promise<Upgrade>;
}
