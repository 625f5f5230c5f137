/** The mark that makes a namespace a fork (`additions/forks/DESIGN.md`). */
import * as z from "zod/mini";

/** Names the namespace that was forked. Everything that isolates a fork depends on this label alone. */
export const forkOfLabel = "wherry.io/fork-of";
/** A `ForkRecord` as JSON. */
export const forkAnnotation = "wherry.io/fork";

export const forkRecordSchema = z.object({
  purpose: z.enum(["fork", "drill", "rehearsal", "preview"]),
  /** The app that was forked. Absent for a whole namespace. */
  app: z.optional(z.string()),
  /** The backup that the data came from. Absent for a fork without data. */
  backup: z.optional(z.string()),
  /** False until the objects and the data are complete. */
  isComplete: z.boolean(),
  /** When the leader deletes the fork, in RFC 3339. */
  expiresAt: z.optional(z.string()),
  /** The destinations that the fork may reach, as the user has given them. */
  allowEgress: z.optional(z.array(z.string())),
  /** The only domains that the fork may serve. */
  hosts: z.optional(z.array(z.string())),
  /** Whether its domains are served without a password. */
  isPublic: z.optional(z.boolean()),
  /** The Git source and the branch of a preview. */
  preview: z.optional(z.object({ source: z.string(), branch: z.string() })),
});
export type ForkRecord = z.infer<typeof forkRecordSchema>;

type Entries = Readonly<Record<string, unknown>> | null | undefined;
type Marked = { readonly metadata?: { readonly labels?: Entries; readonly annotations?: Entries } | undefined };

export const isFork = (namespace: Marked | undefined): boolean =>
  namespace?.metadata?.labels?.[forkOfLabel] !== undefined;

export interface Fork extends ForkRecord {
  /** The namespace that was forked. */
  readonly origin: string;
}

/** Returns undefined if the namespace is not a fork. A fork with an unreadable record is allowed nothing. */
export function forkOf(namespace: Marked | undefined): Fork | undefined {
  if (!isFork(namespace)) return undefined;
  const origin = String(namespace?.metadata?.labels?.[forkOfLabel]);
  try {
    return {
      ...forkRecordSchema.parse(JSON.parse(String(namespace?.metadata?.annotations?.[forkAnnotation]))),
      origin,
    };
  } catch {
    return { purpose: "fork", isComplete: true, origin };
  }
}
