/** What a release stores about its visitors' requests. See "Visitors" in ../../judge/trial/DESIGN.md. */
import * as z from "zod/mini";

const boundedString = (maxLength: number) => z.string().check(z.maxLength(maxLength));

export const FailedPath = z.object({
  /** The name of the Service. */
  service: boundedString(253),
  /** Such as "POST /orders/:id". */
  pattern: boundedString(300),
  /** The requests that the verdict rests on, and those of them that got 500. */
  requests: z.int(),
  failures: z.int(),
  atMs: z.number(),
  /** True if the release has only taken over the pods of one that the path had failed. */
  isInherited: z.optional(z.boolean()),
  /** How the path has answered since the automatic rollback. */
  afterRollback: z.optional(z.enum(["works", "fails"])),
});
export type FailedPath = z.infer<typeof FailedPath>;

export const VisitorRecord = z.object({
  /** Answers until this time are those of the previous version. */
  switchedAtMs: z.optional(z.number()),
  /** Since when no service has been seen to start, or to be stopped. */
  settledAtMs: z.optional(z.number()),
  /** The path that has failed the release, until it answers again in that release. */
  failedPath: z.optional(FailedPath),
  /** True once the path that failed a previous release has answered in this one. */
  hasRepairedPath: z.optional(z.boolean()),
});
export type VisitorRecord = z.infer<typeof VisitorRecord>;
