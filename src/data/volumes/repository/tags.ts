/** The `KEY=VALUE` tags that record what a restic snapshot contains and which backup it belongs to. */
import { z } from "zod";
import { ImageDetails } from "../../../wherry_api/storage/saved_image.ts";
import type { Snapshot } from "./restic.ts";

/**
 * How writes were prevented while the volume was read:
 * - "snapshot": it was read from a file system snapshot.
 * - "frozen": its pods were paused.
 * - "unused": no pod used it.
 * - "inconsistent": pods may have written to it.
 */
export const Consistency = z.enum(["snapshot", "frozen", "unused", "inconsistent"]);
export type Consistency = z.infer<typeof Consistency>;

const commonFields = {
  /** The name of the backup. The archive file that holds the backup's API objects has the same name. */
  backup: z.string(),
  node: z.string(),
  /** The stable ID of the volume, path, dump or image. Absent in snapshots from versions before 0.2.1. */
  item: z.string().optional(),
};

/** A snapshot's "label" is all of its tags, parsed into one object. It is unrelated to Kubernetes labels. */
export const SnapshotLabel = z.discriminatedUnion("kind", [
  z.object({
    kind: z.literal("volume"),
    ...commonFields,
    /** The PersistentVolume's name. */
    volume: z.string(),
    /** The PVC, as "NAMESPACE/NAME". Absent if the volume had no claim. */
    claim: z.string().optional(),
    consistency: Consistency,
    /** The ID of the set of volumes that were captured together. Absent in snapshots from versions before 0.2.1. */
    group: z.string().optional(),
  }),
  /** A bind mount or host path: a directory, or a single file. Versions before 0.2.1 ignore these snapshots. */
  z.object({
    kind: z.literal("path"),
    ...commonFields,
    item: z.string(),
    group: z.string(),
    namespace: z.string(),
    /** The path on the node. */
    path: z.string(),
    consistency: Consistency,
  }),
  /** The output of a pod's dump command, as one file. `pod` is "NAMESPACE/NAME". */
  z.object({ kind: z.literal("dump"), ...commonFields, pod: z.string() }),
  /**
   * An image, as one file in the format of `docker save`. `image` is the name that the image gets when it is loaded
   * into Docker.
   */
  z.object({
    kind: z.literal("image"),
    ...commonFields,
    image: z.string(),
    imageId: z.string(),
    ...ImageDetails.partial().shape,
  }),
]);
export type SnapshotLabel = z.infer<typeof SnapshotLabel>;

export type LabelledSnapshot = Snapshot & { readonly label: SnapshotLabel };

/** The tag on every snapshot that Wherry creates. Change its version if the meaning of the other tags changes. */
export const formatTag = "wherry=1";

/**
 * The values of these keys are percent-encoded. They may contain commas, and restic treats a comma as a tag separator.
 */
const encodedKeys = ["item", "group", "path"];
const encode = (text: string): string => text.replace(/[%,\s]/g, encodeURIComponent);
const decode = (text: string): string =>
  text.replace(/(%[0-9A-F]{2})+/g, (code) => Buffer.from(code.replaceAll("%", ""), "hex").toString());

export function tagsOf(label: SnapshotLabel): string[] {
  const entries = Object.entries(label).filter(([, value]) => value !== undefined);
  return [
    formatTag,
    ...entries.map(([key, value]) => `${key}=${encodedKeys.includes(key) ? encode(String(value)) : value}`),
  ];
}

/** Parses each snapshot's tags into a label, skipping snapshots that Wherry did not create. */
export function parseSnapshotLabels(snapshots: readonly Snapshot[]): LabelledSnapshot[] {
  return snapshots.flatMap((snapshot) => {
    if (!snapshot.tags.includes(formatTag)) return [];
    const entries = snapshot.tags.map((tag) => {
      const key = tag.slice(0, tag.indexOf("="));
      const value = tag.slice(tag.indexOf("=") + 1);
      return [key, encodedKeys.includes(key) ? decode(value) : value];
    });
    const { data: label } = SnapshotLabel.safeParse(Object.fromEntries(entries));
    return label === undefined ? [] : [{ ...snapshot, label }];
  });
}

export const isConsistent = ({ label }: LabelledSnapshot): boolean =>
  !("consistency" in label) || label.consistency !== "inconsistent";

/** Returns a key that is equal for all snapshots of the same volume, path, dump or image. */
export function itemKeyOf(label: SnapshotLabel): string {
  if (label.kind === "volume") return `volume/${label.volume}`;
  if (label.kind === "path") return label.item;
  if (label.kind === "image" && label.content !== undefined)
    return ["image", label.image, label.content, label.exact, label.tag].join("/");
  return label.kind === "dump" ? `dump/${label.pod}` : `image/${label.node}/${label.image}`;
}

/**
 * Returns the snapshots of `backup`, one per volume, dump and image. An interrupted backup can leave both an
 * inconsistent and a consistent snapshot of a volume; the consistent snapshot is chosen. A volume whose backup failed
 * has no snapshot.
 */
export function snapshotsOfBackup(snapshots: readonly Snapshot[], backup: string): LabelledSnapshot[] {
  const chosen = new Map<string, LabelledSnapshot>();
  for (const snapshot of parseSnapshotLabels(snapshots)) {
    if (snapshot.label.backup !== backup) continue;
    const itemKey = itemKeyOf(snapshot.label);
    const earlier = chosen.get(itemKey);
    if (earlier === undefined || isConsistent(snapshot) || !isConsistent(earlier)) chosen.set(itemKey, snapshot);
  }
  return [...chosen.values()];
}
