/** One piece of state that a workload keeps. DESIGN.md describes the identities. */
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Workload } from "./workloads.ts";

/** "volume" is a PersistentVolume without a bound claim, such as a retained one. */
export const itemKinds = ["claim", "volume", "image-volume", "bind-mount", "host-path", "dump", "image"] as const;
export type ItemKind = (typeof itemKinds)[number];

/** Whether a backup should contain the item. `reason` completes "It is left out because ...". */
export type Coverage =
  | { readonly action: "save" }
  /** The user chose to leave it out. */
  | { readonly action: "excluded"; readonly reason: string }
  /** A host path that is saved only if the user asks for it. */
  | { readonly action: "on-request"; readonly reason: string }
  /** Part of the host, or a socket. It is not the workload's state. */
  | { readonly action: "system"; readonly reason: string }
  /** Storage that Wherry cannot read, such as NFS, CSI and block volumes. */
  | { readonly action: "unsupported"; readonly reason: string }
  /** It should be saved, but its settings are wrong or its node is unknown. */
  | { readonly action: "invalid"; readonly reason: string };

export interface Item {
  /** Stays the same if the objects are deleted and created again. Unique in an inventory. */
  readonly id: string;
  readonly kind: ItemKind;
  /** For people: "volume shop/data" or "bind mount /srv/shop/pgdata of shop". */
  readonly title: string;
  /** Absent for images, and for a volume that never had a claim. */
  readonly namespace?: string | undefined;
  /** The smallest ID in its group. Items that one workload uses together are in one group. */
  readonly group: string;
  /** The node that has the data, if it is known. */
  readonly node?: string | undefined;
  readonly coverage: Coverage;
  /** Patterns of files that backups leave out. */
  readonly excludes: readonly string[];
  readonly workloads: readonly Workload[];
  readonly volume?: Observed<PersistentVolume> | undefined;
  /** The owner: the claim that the volume is bound to. A claim that merely names the volume is not its owner. */
  readonly claim?: Observed<PersistentVolumeClaim> | undefined;
  /** The directory or file on the node. Absent for replicated volumes, dumps and images. */
  readonly path?: string | undefined;
  readonly image?: { readonly name: string; readonly id: string } | undefined;
}

/** An item before its group is known. */
export type UngroupedItem = Omit<Item, "group">;

/** On a claim or a PersistentVolume: patterns of files to leave out. On a pod: the same for its host paths. */
export const excludeAnnotation = "wherry.io/backup-exclude";
/** On a pod: the command whose output is saved. */
export const dumpAnnotation = "wherry.io/backup-dump-command";

export const claimItemId = (namespace: string, name: string): string => `claim/${namespace}/${name}`;

/** The entries of an annotation that are separated by commas or lines. */
export const listOf = (text: string | undefined): string[] =>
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
