/**
 * A hold is an annotation that prevents pods from starting on a PersistentVolume while its data is being replaced or
 * moved. See src/data/volumes/hold/.
 */
import * as z from "zod/mini";

export const holdAnnotation = "wherry.io/hold";

export const VolumeHold = z.looseObject({
  version: z.literal(1),
  /**
   * The operation that placed the hold, such as "move" or "restore". Only the same operation can continue under the
   * hold or release it.
   */
  operation: z.string(),
  /** Completes the sentence "The volume is held because ...". */
  reason: z.string(),
  /** The command that finishes the operation if it was interrupted. */
  finish: z.string(),
  /** The command that abandons the operation, if there is one. */
  cancel: z.optional(z.string()),
  /** When the hold was placed, in RFC 3339. */
  since: z.string(),
  /**
   * Details that are specific to the operation. To resume an interrupted operation, the caller must supply the same
   * details again.
   */
  data: z.optional(z.record(z.string(), z.string())),
  /**
   * The stopped pods that have no controller to re-create them. Wherry re-creates them when the hold is released. A
   * manifest without `spec` only names its pod, and the whole manifest is in a Secret.
   */
  pods: z.optional(z.array(z.object({ uid: z.string(), manifest: z.record(z.string(), z.unknown()) }))),
});
export type VolumeHold = z.infer<typeof VolumeHold>;

/**
 * The reason of a hold while the server restores a whole cluster's data, which it resumes by itself after a restart. If
 * it meets a problem, it adds that to the reason.
 */
export const clusterRestoreReason = "the cluster was restored, and its data is not back yet";

interface AnnotatedObject {
  readonly metadata: { readonly name: string; readonly annotations?: Readonly<Record<string, string>> | undefined };
}

/**
 * Returns the volume's hold, if any. Any value of the annotation counts as a hold, even an unparsable one written by a
 * user or a newer release.
 */
export function holdOf({ metadata }: AnnotatedObject): VolumeHold | undefined {
  const text = metadata.annotations?.[holdAnnotation];
  if (text === undefined) return undefined;
  try {
    return VolumeHold.parse(JSON.parse(text));
  } catch {
    const reason = `it has the annotation ${holdAnnotation}=${JSON.stringify(text.slice(0, 100))}`;
    const finishCommand = `wherry annotate pv ${metadata.name} ${holdAnnotation}-`;
    return { version: 1, operation: "unknown", reason, finish: finishCommand, since: "" };
  }
}

/** Returns a message for events and errors that explains why the volume is held and how to release it. */
export function describeHold({ operation, reason, finish: finishCommand, cancel }: VolumeHold): string {
  if (operation === "unknown") return `the volume is held because ${reason}. To release it, run "${finishCommand}"`;
  const alternative = cancel === undefined ? "" : `, or cancel it with "${cancel}"`;
  return `the volume is held because ${reason}. If that was interrupted, finish it with "${finishCommand}"${alternative}`;
}

/**
 * Whether the hold belongs to an operation that may change where the volume's data is stored. During such an operation,
 * the API allows changes to the volume's node affinity and local path, and pods that use the volume are not scheduled.
 */
export function isRelocating(volume: AnnotatedObject): boolean {
  const operation = holdOf(volume)?.operation;
  return operation === "move" || operation === "adopt" || operation === "restore" || operation === "convert";
}
