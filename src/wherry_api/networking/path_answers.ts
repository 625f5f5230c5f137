/** How the pods of a namespace have answered visitors, by method and path pattern. */
import { z } from "zod";

/** GET returns a `PathAnswersReport`. Parameters: `namespace`, and `failingSinceMs` or `service` and `pattern`. */
export const pathAnswersPath = "/wherry/v1/path-answers";

export const PathName = z.object({
  service: z.string(),
  /** Such as "POST /orders/:id". A "*" stands for the paths of a directory. */
  pattern: z.string(),
});
export type PathName = z.infer<typeof PathName>;

export const PathAnswersQuery = z.object({
  namespace: z.string(),
  /** Selects the paths for which most answers since this time were 500. */
  failingSinceMs: z.number().nonnegative().optional(),
  /** Selects these paths. */
  paths: z.array(PathName).readonly().optional(),
});
export type PathAnswersQuery = z.infer<typeof PathAnswersQuery>;

/** The answers within a short time: 2xx and 3xx, 500, and any other 5xx. */
const AnswerCounts = z.object({
  fromMs: z.number(),
  toMs: z.number(),
  worked: z.number(),
  failed: z.number(),
  unavailable: z.number(),
});
export type AnswerCounts = z.infer<typeof AnswerCounts>;

export const PathAnswers = PathName.extend({ counts: z.array(AnswerCounts).readonly() });
export type PathAnswers = z.infer<typeof PathAnswers>;

export const PathAnswersReport = z.object({
  /** Each path has the counts of all nodes, in no order. */
  items: z.array(PathAnswers),
  /** False if a node that is ready gave no counts, as one with Wherry 0.6.0 does. */
  isComplete: z.boolean(),
});
export type PathAnswersReport = z.infer<typeof PathAnswersReport>;
