/**
 * What only administrators may decide about an app's updates, and the state of the automatic ones
 * (`apps/updates/DESIGN.md`). It is an annotation of the Namespace, which the app's editors cannot write.
 */
import * as z from "zod/mini";

export const updatesAnnotation = "wherry.io/updates";

/** An image that a service's tag has moved to. */
const NewImage = z.object({ tag: z.string(), id: z.string() });
export type NewImage = z.infer<typeof NewImage>;

const AppUpdates = z.looseObject({
  /** A restored copy inherits the annotation, so each entry names its namespace. */
  namespace: z.string(),
  app: z.string(),
  /** What the copy in a rehearsal may reach. */
  allowEgress: z.optional(z.array(z.string())),
  /** A cron expression. Absent if the app is not updated automatically. */
  schedule: z.optional(z.string()),
  /** The owner has accepted the hazard `data:no-undo` for as long as the schedule lasts. */
  allowsNoUndo: z.optional(z.boolean()),
  /** The next check is at the first scheduled time after this one. All times are in RFC 3339. */
  dueAfter: z.optional(z.string()),
  /** When the registries last answered. */
  checkedAt: z.optional(z.string()),
  /** The tags about which that check asked no registry. */
  unchecked: z.optional(z.array(z.string())),
  updatedAt: z.optional(z.string()),
  /** What that update would have told a user. */
  notes: z.optional(z.array(z.string())),
  /** The IDs of the images that have been deployed or have failed. */
  tried: z.optional(z.array(z.string())),
  /** The update in progress, from the release `base`. */
  running: z.optional(z.object({ base: z.int(), images: z.array(NewImage), attempt: z.int() })),
  /** Why the last check could not update the app. */
  obstacle: z.optional(
    z.object({
      kind: z.enum(["registry", "skipped"]),
      since: z.string(),
      text: z.string(),
      release: z.optional(z.int()),
    }),
  ),
  /** The last update that failed. It quotes no log, because cluster-wide readers of Namespaces may not read logs. */
  failure: z.optional(
    z.object({
      images: z.array(NewImage),
      text: z.string(),
      /** What production runs. */
      production: z.enum(["unchanged", "rolledBack", "failed"]),
      /** The newest release at that time. */
      release: z.int(),
      undoCommand: z.optional(z.string()),
    }),
  ),
});
export type AppUpdates = z.infer<typeof AppUpdates>;

export interface UpdatedNamespace {
  readonly metadata?:
    | { readonly name?: string | undefined; readonly annotations?: Readonly<Record<string, string>> | null | undefined }
    | undefined;
}

/** An unreadable annotation counts as empty. */
export function updatesOf(namespace: UpdatedNamespace | undefined): AppUpdates[] {
  const { name, annotations } = namespace?.metadata ?? {};
  try {
    const entries = z.array(AppUpdates).parse(JSON.parse(annotations?.[updatesAnnotation] ?? "[]"));
    return entries.filter((entry) => entry.namespace === name);
  } catch {
    return [];
  }
}
