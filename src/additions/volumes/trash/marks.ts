/** The annotations on PersistentVolumes that `wherry undelete` reads and writes. */
import { z } from "zod";
import { usedWithAnnotation } from "../../wherry_api/storage/used_with.ts";
import { Replacement } from "./trash.ts";

interface Annotated {
  readonly metadata: { readonly annotations?: Readonly<Record<string, string>> | undefined };
}

/** An undelete blocks pods from a volume with a "hold" annotation. This is the operation's name in that annotation. */
export const undeleteOperation = "undelete";

/** Set on a re-created volume until its data is back, so that an interrupted undelete can be finished. */
export const recoveryAnnotation = "wherry.io/undeleting";
/** The trash entry (`id`) to recover, and the node and path to move its data to. */
const Recovery = z.object({ nodeName: z.string(), id: z.string(), path: z.string() });
export type Recovery = z.infer<typeof Recovery>;

/** Set on a volume whose data came out of the trash. It identifies that data, because volume names can be reused. */
export const originAnnotation = "wherry.io/undeleted";
const Origin = z.object({
  /**
   * The data's key in the trash (see `dataKeyOf`), followed by its keys from earlier undeletes. Nodes that were down
   * during those undeletes still use the earlier keys.
   */
  keys: z.array(z.string()),
  /** The period during which the data was in use. */
  createdAtMs: z.number(),
  deletedAtMs: z.number(),
  /**
   * Set if this volume came back because the user undeleted another claim. `name` is the name that the user requested,
   * and `id` identifies this volume's own deletion.
   */
  along: z.object({ name: z.string(), id: z.string() }).optional(),
});
export type Origin = z.infer<typeof Origin>;

/**
 * Set on a volume whose claim an undelete is about to delete. The user did not ask to delete that data, so it never
 * expires from the trash.
 */
export const replacedAnnotation = "wherry.io/replaced";
const Replaced = z.object({ replacement: Replacement, group: z.string() });
export type Replaced = z.infer<typeof Replaced>;

const annotationReader =
  <T>(annotation: string, schema: z.ZodType<T>) =>
  ({ metadata }: Annotated): T | undefined => {
    const text = metadata.annotations?.[annotation];
    try {
      return text === undefined ? undefined : schema.parse(JSON.parse(text));
    } catch {
      return undefined;
    }
  };

export const recoveryOf = annotationReader(recoveryAnnotation, Recovery);
export const usedWithOf = annotationReader(usedWithAnnotation, z.array(z.string()));
export const originOf = annotationReader(originAnnotation, Origin);
export const replacedOf = annotationReader(replacedAnnotation, Replaced);
