/** The annotations on PersistentVolumes that `wherry undelete` reads and writes. */
import { z } from "zod";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { usedWithAnnotation } from "../../../wherry_api/storage/used_with.ts";
import { Replacement } from "./trash.ts";

interface Annotated {
  readonly metadata: { readonly annotations?: Readonly<Record<string, string>> | undefined };
}

/**
 * While an undelete runs, it keeps pods from using the volume by setting a "hold" annotation. This is the value of that
 * annotation's `operation` field.
 */
export const undeleteOperation = "undelete";

/** Set on a re-created volume until its data is back, so that an interrupted undelete can be finished. */
export const recoveryAnnotation = "wherry.io/undeleting";
/** The trash entry (`id`) to recover, and the node and path to move its data to. */
const Recovery = z.object({ nodeName: z.string(), id: z.string(), path: z.string() });
export type Recovery = z.infer<typeof Recovery>;

/**
 * Set on a volume whose data came out of the trash. The annotation records which data that was. The volume's name is
 * not enough for this, because names can be reused.
 */
export const originAnnotation = "wherry.io/undeleted";
const Origin = z.object({
  /**
   * The keys that have identified this data in the trash (see `dataKeyOf`), newest first. Data that was deleted and
   * undeleted repeatedly has several keys. The older keys are kept because a node that was down during an undelete
   * still has its copy in the trash under an older key.
   */
  keys: z.array(z.string()),
  /** The period during which the data was in use. */
  createdAtMs: z.number(),
  deletedAtMs: z.number(),
  /**
   * Set if this volume was undeleted only because it is used together with the claim that the user asked for. `name` is
   * the name of that claim. `id` is the ID of the deletion from which this volume was recovered.
   */
  along: z.object({ name: z.string(), id: z.string() }).optional(),
});
export type Origin = z.infer<typeof Origin>;

/**
 * Marks a volume that an undelete is about to replace with older data. The volume moves to the trash, but never expires
 * there, because the user did not ask to delete it.
 */
export const replacedAnnotation = "wherry.io/replaced";
/** `replacement` describes the data that takes the volume's place, and `group` is the ID of the undelete. */
const ReplacementInfo = z.object({ replacement: Replacement, group: z.string() });
export type ReplacementInfo = z.infer<typeof ReplacementInfo>;

const annotationReader =
  <T>(annotation: string, schema: z.ZodType<T>) =>
  ({ metadata }: Annotated): T | undefined =>
    tryParseJsonAs(schema, metadata.annotations?.[annotation]);

export const recoveryOf = annotationReader(recoveryAnnotation, Recovery);
export const claimsUsedWith = annotationReader(usedWithAnnotation, z.array(z.string()));
export const originOf = annotationReader(originAnnotation, Origin);
export const replacedAnnotationOf = annotationReader(replacedAnnotation, ReplacementInfo);
