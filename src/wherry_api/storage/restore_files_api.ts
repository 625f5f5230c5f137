/** The actions `plan-restore` and `restore` of the files route. See "Restoring" in data/files/DESIGN.md. */
import * as z from "zod/mini";

/** Absolute and normalized. */
export const ContainerPath = z.string().check(z.maxLength(4096), z.regex(/^(\/(?!\.\.?(\/|$))[^/\0]+)+$/));

/** The saved file or directory `from` goes to `to`. */
const Move = z.object({ from: ContainerPath, to: ContainerPath });
export type Move = z.infer<typeof Move>;

export const PlanRequest = z.object({
  moves: z.array(Move),
  /** Containers, or the beginnings of their IDs, whose copies count even if an earlier restore has dealt with them. */
  from: z.array(z.string()),
});
export type PlanRequest = z.infer<typeof PlanRequest>;

/** A database's version includes its journals. */
const Version = z.object({ bytes: z.number(), modifiedMs: z.number() });
export type Version = z.infer<typeof Version>;

const OfferedCopy = z.extend(Version, { container: z.string(), isInVolume: z.boolean(), isFromStart: z.boolean() });

const PlannedPath = z.object({
  service: z.string(),
  path: z.string(),
  /** The newest container first. */
  copies: z.array(OfferedCopy),
  /** Whether the copies differ. */
  needsChoice: z.boolean(),
  /** What the volume has now. */
  existing: z.optional(Version),
});
export type PlannedPath = z.infer<typeof PlannedPath>;

/** `omissions` says what cannot be restored, and why. */
export const RestorePlan = z.object({
  paths: z.array(PlannedPath),
  /** Whether any data is saved, restored or not. */
  hasData: z.boolean(),
  omissions: z.array(z.object({ text: z.string(), isFailure: z.boolean() })),
});
export type RestorePlan = z.infer<typeof RestorePlan>;

/** The answer for a path that has different copies, or another file in the volume. Without one, it is left alone. */
const Decision = z.object({ service: z.string(), path: z.string(), container: z.string(), replaces: z.boolean() });
export type Decision = z.infer<typeof Decision>;

export const RestoreRequest = z.extend(PlanRequest, { decisions: z.array(Decision) });
export type RestoreRequest = z.infer<typeof RestoreRequest>;
