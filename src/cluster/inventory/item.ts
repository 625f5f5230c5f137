/** An inventory item is one piece of a workload's persistent state. DESIGN.md describes the format of item IDs. */
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ImageDetails } from "../../wherry_api/storage/saved_image.ts";
import type { Workload } from "./workloads.ts";

/**
 * The kinds of items:
 * - "claim": a bound PVC.
 * - "volume": a PersistentVolume without a bound PVC, such as a retained volume.
 * - "image-volume": the storage for a Dockerfile VOLUME of a Compose service.
 * - "bind-mount": a host path of a Compose service.
 * - "host-path": any other hostPath volume.
 * - "dump": the output of a command such as pg_dumpall.
 * - "image": a container image.
 */
export const itemKinds = ["claim", "volume", "image-volume", "bind-mount", "host-path", "dump", "image"] as const;
export type ItemKind = (typeof itemKinds)[number];

/** Whether a backup should contain the item. `reason` completes the sentence "It is left out because ...". */
export type BackupCoverage =
  | { readonly action: "save" }
  /** The user excluded the item. */
  | { readonly action: "excluded"; readonly reason: string }
  /** A host path that is saved only if the user asks for it. */
  | { readonly action: "on-request"; readonly reason: string }
  /** A system directory, socket or device, which is not the workload's state. */
  | { readonly action: "system"; readonly reason: string }
  /** Storage that Wherry cannot read, such as NFS, CSI and block volumes. */
  | { readonly action: "unsupported"; readonly reason: string }
  /** The item should be saved, but its settings are invalid or its node is unknown. */
  | { readonly action: "invalid"; readonly reason: string };

export interface Item {
  /** Unique within an inventory. The ID stays the same if the Kubernetes objects are deleted and re-created. */
  readonly id: string;
  readonly kind: ItemKind;
  /** A human-readable name, such as "volume shop/data" or "bind mount /srv/shop/pgdata of shop". */
  readonly title: string;
  /** Absent for images, and for a volume that never had a claim. */
  readonly namespace?: string | undefined;
  /**
   * The ID of the item's group. Items form a group if one workload uses them together. A group takes its ID from the
   * member whose ID sorts first.
   */
  readonly group: string;
  /** The node that has the data, if it is known. */
  readonly node?: string | undefined;
  readonly coverage: BackupCoverage;
  /** Patterns of files that backups leave out. */
  readonly excludes: readonly string[];
  readonly workloads: readonly Workload[];
  readonly volume?: Observed<PersistentVolume> | undefined;
  /**
   * The PVC that the volume's `claimRef` points to. A PVC's own `volumeName` is not trusted, because any user can set
   * it.
   */
  readonly claim?: Observed<PersistentVolumeClaim> | undefined;
  /** The directory or file on the node. Absent for replicated volumes, dumps and images. */
  readonly path?: string | undefined;
  /** True for a path that its workloads only read (read_only_items.ts). */
  readonly isReadOnly?: boolean | undefined;
  readonly image?:
    | { readonly name: string; readonly id: string; readonly details?: ImageDetails | undefined }
    | undefined;
}

/** An item before its group is known. */
export type UngroupedItem = Omit<Item, "group">;

/**
 * An annotation with patterns of files to exclude from backups. On a claim or a PersistentVolume, it applies to that
 * volume. On a pod, it applies to the pod's host paths.
 */
export const excludeAnnotation = "wherry.io/backup-exclude";
/** A pod annotation with a command, such as pg_dumpall, whose output is backed up. */
export const dumpAnnotation = "wherry.io/backup-dump-command";

export const claimItemId = (namespace: string, name: string): string => `claim/${namespace}/${name}`;

/** Splits an annotation's value at commas and line breaks. */
export const parseAnnotationList = (text: string | undefined): string[] =>
  (text ?? "")
    .split(/[,\n]/)
    .map((entry) => entry.trim())
    .filter((entry) => entry !== "");

/** Why the patterns cannot be used, or undefined if they can. */
export function whyInvalidExcludes(patterns: readonly string[]): string | undefined {
  return patterns.some((pattern) => /^!|^[/*]+$|(^|\/)\.\.?(\/|$)/.test(pattern))
    ? `its annotation ${excludeAnnotation} has a pattern that matches everything, or contains "!", "." or ".."`
    : undefined;
}
