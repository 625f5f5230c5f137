/** A bind mount whose file system is not mounted. See "Bind mounts" in `node/volumes/DESIGN.md`. */
// The console loads this file, and the full zod would add 15 kB to it.
import * as z from "zod/mini";
import { quoted } from "../deploy/shell_argument.ts";

/** On a FailedMount Event: the `MissingMount` that keeps the pod from starting. */
export const missingMountAnnotation = "wherry.io/missing-mount";

/** The reason with which its containers wait. */
export const missingMountReason = "DiskNotMounted";

export const MissingMount = z.object({
  /** The host path, as the pod names it. */
  path: z.string(),
  /** The mount point of the file system that the path was on. */
  mountPoint: z.string(),
  node: z.string(),
});
export type MissingMount = z.infer<typeof MissingMount>;

export const adoptPathCommand = ({ path, node }: MissingMount): string =>
  `wherry volume adopt ${quoted(path)} --node ${quoted(node)}`;

export const describeMissingMount = (missing: MissingMount): string =>
  `the disk of ${missing.path} is not mounted at ${missing.mountPoint} on node ${missing.node}. Mount it, or if you have moved the data, run: ${adoptPathCommand(missing)}`;
