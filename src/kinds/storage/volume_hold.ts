/** A hold keeps pods from starting on a PersistentVolume while its data is replaced or moved (volumes/hold/). */
import * as z from "zod/mini";

export const holdAnnotation = "wherry.io/hold";

export const VolumeHold = z.looseObject({
  version: z.literal(1),
  /** The owner, such as "move" or "restore". Only the same operation can resume or release the hold. */
  operation: z.string(),
  /** Completes the sentence "The volume is held because ...". */
  reason: z.string(),
  /** The command that finishes the operation if it was interrupted. */
  finish: z.string(),
  /** The command that abandons the operation, if there is one. */
  cancel: z.optional(z.string()),
  /** RFC 3339. */
  since: z.string(),
  /** The owner's own state. A hold is resumed only with equal data. */
  data: z.optional(z.record(z.string(), z.string())),
  /** Stopped pods that no controller would re-create. They are created again when the hold is released. */
  pods: z.optional(z.array(z.object({ uid: z.string(), manifest: z.record(z.string(), z.unknown()) }))),
});
export type VolumeHold = z.infer<typeof VolumeHold>;

interface Annotated {
  readonly metadata: { readonly name: string; readonly annotations?: Readonly<Record<string, string>> | undefined };
}

/** Any value of the annotation holds the volume, including one that a person or a later release wrote. */
export function holdOf({ metadata }: Annotated): VolumeHold | undefined {
  const text = metadata.annotations?.[holdAnnotation];
  if (text === undefined) return undefined;
  try {
    return VolumeHold.parse(JSON.parse(text));
  } catch {
    const reason = `it has the annotation ${holdAnnotation}=${JSON.stringify(text.slice(0, 100))}`;
    const finish = `wherry annotate pv ${metadata.name} ${holdAnnotation}-`;
    return { version: 1, operation: "unknown", reason, finish, since: "" };
  }
}

/** For events and errors: why the volume is held, and what to do if it stays held. */
export function describeHold({ operation, reason, finish, cancel }: VolumeHold): string {
  if (operation === "unknown") return `the volume is held because ${reason}. To release it, run "${finish}"`;
  const alternative = cancel === undefined ? "" : `, or cancel it with "${cancel}"`;
  return `the volume is held because ${reason}. If that was interrupted, finish it with "${finish}"${alternative}`;
}

/**
 * True while a move, an adoption or a restore holds the volume. The API then allows its node affinity and local path to
 * change, and the scheduler assigns none of its pods.
 */
export function isRelocating(volume: Annotated): boolean {
  const operation = holdOf(volume)?.operation;
  return operation === "move" || operation === "adopt" || operation === "restore";
}
