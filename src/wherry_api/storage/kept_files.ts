/** What lets a restarted service find its changed files again. See "Putting back" in data/files/DESIGN.md. */
import * as z from "zod/mini";

/** The reason of a pod's event. */
export const filesPutBackReason = "FilesPutBack";

/** On a ReplicaSet with one replica: the node that has its files. Its next pod goes there, unless that is closed. */
export const filesNodeAnnotation = "wherry.io/files-node";

/** On a claim that a deploy has filled with a container's files: the number of that release. */
export const filledByAnnotation = "wherry.io/filled-by-release";

/** An empty volume that starts with the files that a service has at `path`. */
export const VolumeToFill = z.object({
  path: z.string(),
  claim: z.optional(z.object({ name: z.string(), uid: z.string() })),
  hostPath: z.optional(z.string()),
  /** If false, the volume takes what there is, and may stay empty. */
  isRequired: z.boolean(),
});
export type VolumeToFill = z.infer<typeof VolumeToFill>;

/** The body of the action `fill`. */
export const FillRequest = z.object({
  service: z.string(),
  node: z.string(),
  volumes: z.array(VolumeToFill).check(z.maxLength(100)),
});
export type FillRequest = z.infer<typeof FillRequest>;

/** `refused` has the paths whose host directories have files. */
export const FillAnswer = z.object({ refused: z.array(z.string()) });
export type FillAnswer = z.infer<typeof FillAnswer>;
