/** The `KEY=VALUE` tags that record a restic snapshot's contents and its archive. */
import { z } from "zod";
import type { Snapshot } from "./restic.ts";

/**
 * How one instant of a volume was captured: from a file system snapshot, with its pods frozen, or while no pod used
 * it. The files of an "inconsistent" snapshot were read while pods could write to them.
 */
export const Consistency = z.enum(["snapshot", "frozen", "unused", "inconsistent"]);
export type Consistency = z.infer<typeof Consistency>;

const common = {
  /** The file name of the archive with the cluster's objects. */
  backup: z.string(),
  node: z.string(),
  /** The inventory's ID of the item. Absent in the snapshots of earlier releases. */
  item: z.string().optional(),
};

export const SnapshotLabel = z.discriminatedUnion("kind", [
  z.object({
    kind: z.literal("volume"),
    ...common,
    /** The PersistentVolume's name. */
    volume: z.string(),
    /** "NAMESPACE/NAME". Absent if the volume had no claim. */
    claim: z.string().optional(),
    consistency: Consistency,
    /** The inventory's ID of its group. Absent in the snapshots of earlier releases. */
    group: z.string().optional(),
  }),
  /** A bind mount or host path: a directory, or a single file. Earlier releases ignore these snapshots. */
  z.object({
    kind: z.literal("path"),
    ...common,
    item: z.string(),
    group: z.string(),
    namespace: z.string(),
    /** On the node. */
    path: z.string(),
    consistency: Consistency,
  }),
  /** The output of a pod's dump command, as one file. `pod` is "NAMESPACE/NAME". */
  z.object({ kind: z.literal("dump"), ...common, pod: z.string() }),
  /** One file that `ContainerRuntime.loadImage` and `docker load` read. `image` is the tag that it is loaded under. */
  z.object({ kind: z.literal("image"), ...common, image: z.string(), imageId: z.string() }),
]);
export type SnapshotLabel = z.infer<typeof SnapshotLabel>;

export type LabelledSnapshot = Snapshot & { readonly label: SnapshotLabel };

/** Every snapshot that Wherry creates has this tag. A change to the meaning of the tags needs a new one. */
export const formatTag = "wherry=1";

/** The values of these keys are percent-encoded, because they may contain commas, at which restic splits a tag. */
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

/** Leaves out the snapshots that Wherry did not create. */
export function labelSnapshots(snapshots: readonly Snapshot[]): LabelledSnapshot[] {
  return snapshots.flatMap((snapshot) => {
    if (!snapshot.tags.includes(formatTag)) return [];
    const entries = snapshot.tags.map((tag) => {
      const [key, value] = [tag.slice(0, tag.indexOf("=")), tag.slice(tag.indexOf("=") + 1)];
      return [key, encodedKeys.includes(key) ? decode(value) : value];
    });
    const { data: label } = SnapshotLabel.safeParse(Object.fromEntries(entries));
    return label === undefined ? [] : [{ ...snapshot, label }];
  });
}

export const isConsistent = ({ label }: LabelledSnapshot): boolean =>
  !("consistency" in label) || label.consistency !== "inconsistent";

/** Equal for all snapshots of the same volume, pod or image. */
export function subjectOf(label: SnapshotLabel): string {
  if (label.kind === "volume") return `volume/${label.volume}`;
  if (label.kind === "path") return label.item;
  return label.kind === "dump" ? `dump/${label.pod}` : `image/${label.node}/${label.image}`;
}

/**
 * The snapshots of the archive named `backup`, one for each volume, dump and image. An interrupted backup can leave
 * both passes over a volume behind; the consistent one is chosen. A volume whose backup failed has no snapshot.
 */
export function snapshotsOfBackup(snapshots: readonly Snapshot[], backup: string): LabelledSnapshot[] {
  const chosen = new Map<string, LabelledSnapshot>();
  for (const snapshot of labelSnapshots(snapshots)) {
    if (snapshot.label.backup !== backup) continue;
    const subject = subjectOf(snapshot.label);
    const earlier = chosen.get(subject);
    if (earlier === undefined || isConsistent(snapshot) || !isConsistent(earlier)) chosen.set(subject, snapshot);
  }
  return [...chosen.values()];
}
