/**
 * Types for the commit statuses that Wherry sends to a Git provider, such as GitHub. A status shows whether a commit
 * was deployed. A "source" is a Git repository that Wherry deploys from.
 */
import { z } from "zod";
import { Provider } from "./webhook.ts";

/** The body of PUT /wherry/v1/sources/NAME/commit-status, which configures status reporting for a source. */
export const CommitStatusRequest = z.strictObject({
  token: z
    .string()
    .trim()
    .regex(/^[!-~]{1,4096}$/, "must be one line of ASCII characters without spaces"),
  /** Required unless the repository is on github.com, gitlab.com, codeberg.org or gitea.com. */
  provider: Provider.optional(),
  /** The root of the provider's API (default: derived from the repository's URL). */
  apiUrl: z.string().max(1000).optional(),
  /** The CA of the API's certificate (default: the source's CA, or else the host's CAs). */
  ca: z.string().trim().max(65_536).includes("-----BEGIN CERTIFICATE-----", "must be a PEM certificate").optional(),
  /** The name under which the provider lists the status (default: wherry/SOURCE). */
  context: z
    .string()
    .regex(/^\P{Cc}{1,100}$/u, "must be one line of at most 100 characters")
    .optional(),
});
export type CommitStatusRequest = z.infer<typeof CommitStatusRequest>;

/** Where statuses are sent, and with which token. */
export const StatusTarget = z.object({
  /** A random ID that changes whenever the target is set. */
  id: z.string(),
  provider: Provider,
  apiUrl: z.string(),
  /** The repository's path at the provider, such as "team/shop". */
  repository: z.string(),
  /**
   * The source's repository URL when this target was configured. Statuses are sent only while the source still has this
   * URL.
   */
  sourceUrl: z.string(),
  context: z.string(),
  token: z.string(),
  ca: z.string().optional(),
  /** The address of a preview, which the provider shows as a link. */
  link: z.string().optional(),
});
export type StatusTarget = z.infer<typeof StatusTarget>;

export const CommitStatus = z.object({
  commit: z.string(),
  state: z.enum(["pending", "success", "failure", "superseded"]),
  description: z.string(),
  /** The GitLab pipeline that has the commit's status. */
  pipelineId: z.number().optional(),
});
export type CommitStatus = z.infer<typeof CommitStatus>;

/** The leader's record of what it has reported. */
export const StatusReports = z.object({
  targetId: z.string(),
  /** The latest status of each recent commit, with the most recently changed last. */
  statuses: z.array(CommitStatus.extend({ sentAt: z.string().optional() })),
  /** Why the last attempt failed. */
  error: z.string().optional(),
});
export type StatusReports = z.infer<typeof StatusReports>;

/** The part of the configuration and state that anyone who can read the source may see. It omits the token. */
export const CommitStatusSummary = z.object({
  provider: z.string(),
  apiUrl: z.string(),
  context: z.string(),
  lastReport: z.object({ commit: z.string(), state: z.string(), at: z.string() }).optional(),
  error: z.string().optional(),
});
export type CommitStatusSummary = z.infer<typeof CommitStatusSummary>;

export function commitStatusSummary(target: StatusTarget, reports: StatusReports | undefined): CommitStatusSummary {
  const { provider, apiUrl, context } = target;
  if (reports?.targetId !== target.id) return { provider, apiUrl, context };
  const sent = reports.statuses.flatMap(({ commit, state, sentAt }) => (sentAt ? { commit, state, at: sentAt } : []));
  return { provider, apiUrl, context, lastReport: sent.at(-1), error: reports.error };
}
