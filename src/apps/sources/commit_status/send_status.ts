/** Sends one commit status to the API of GitHub, GitLab, Gitea or Forgejo. */
import { z } from "zod";
import type { HttpClient } from "../../../env/http.ts";
import { OutboundError } from "../../../env/outbound.ts";
import type { CommitStatus, StatusTarget } from "../definition/commit_status.ts";
import { isForbiddenAddress } from "../git/repository_url.ts";
import { SourceError } from "../git/source_error.ts";

const stateNames = {
  github: { pending: "pending", success: "success", failure: "failure", superseded: "error" },
  gitlab: { pending: "running", success: "success", failure: "failed", superseded: "canceled" },
  gitea: { pending: "pending", success: "success", failure: "failure", superseded: "warning" },
} as const;

const requiredPermissions = {
  github: 'write access to "Commit statuses"',
  gitlab: 'the scope "api", and a role that may push to the branch',
  gitea: 'the scope "write:repository"',
} as const;

const GitLabResponse = z.object({ pipeline_id: z.number() });

/**
 * Returns the request fields that tell GitLab which pipeline the status belongs to. A commit can have several
 * pipelines. Without these fields, GitLab picks the newest one, on any branch. If a new pipeline starts after Wherry
 * has sent "running", the final status would go to the new pipeline, and the old one would stay "running" forever.
 */
function pipelineSelector(pipelineId: number | undefined, ref: string) {
  if (pipelineId !== undefined) return { pipeline_id: pipelineId };
  return ref === "" || ref === "HEAD" ? {} : { ref: ref.replace(/^refs\/(heads|tags)\//, "") };
}

/**
 * Sends the status. `ref` is the branch or tag of the Git source. For GitLab, returns the ID of the pipeline that
 * received the status. Throws SourceError if the provider does not accept the status. The error contains no text from
 * the provider.
 */
export async function sendStatus(
  http: HttpClient,
  target: StatusTarget,
  { commit, state, description, pipelineId, ref }: CommitStatus & { readonly ref: string },
  signal: AbortSignal,
): Promise<number | undefined> {
  const { provider, apiUrl, repository, token, context, ca, link } = target;
  const project = provider === "gitlab" ? `projects/${encodeURIComponent(repository)}` : `repos/${repository}`;
  const selector = provider === "gitlab" ? pipelineSelector(pipelineId, ref) : {};
  const response = await http
    .fetch(`${apiUrl}/${project}/statuses/${encodeURIComponent(commit)}`, {
      method: "POST",
      headers: { authorization: `Bearer ${token}`, "content-type": "application/json", accept: "application/json" },
      body: JSON.stringify({ state: stateNames[provider][state], context, description, target_url: link, ...selector }),
      ...(ca === undefined ? {} : { tls: { caPem: ca } }),
      isExternal: true,
      isForbiddenAddress,
      redirect: "manual",
      limits: { totalMs: 15_000, maxBytes: 64 * 1024 },
      signal,
    })
    .catch((error: unknown) => {
      throw new SourceError("Unreachable", `cannot reach ${apiUrl}: ${connectionProblem(error)}`);
    });
  // Every provider responds with 201. A 200 would come from something else, such as a sign-in page.
  if (response.status === 201)
    return GitLabResponse.safeParse(await response.json().catch(() => undefined)).data?.pipeline_id;
  // GitLab returns 400 if the status is set to "running" while it is already running. Treat that as success.
  if (provider === "gitlab" && response.status === 400 && (await response.text()).includes("via :run from :running"))
    return pipelineId;
  // The pipeline may have been deleted, so retry without its ID.
  if (response.status === 404 && pipelineId !== undefined)
    return sendStatus(http, target, { commit, state, description, ref }, signal);
  throw errorForHttpStatus(target, response.status);
}

function connectionProblem(error: unknown): string {
  const code = error instanceof OutboundError ? error.code : "";
  if (code === "EFORBIDDEN") return "it has a link-local or reserved address, which a source may not use";
  if (/CERT|ISSUER|SIGNATURE/.test(code)) return "its certificate is not trusted. If it has a private CA, give that CA";
  return `the request failed${code && ` (${code})`}. Check the API URL and the network`;
}

function errorForHttpStatus({ provider, apiUrl, repository }: StatusTarget, status: number): SourceError {
  const messagePrefix = `${apiUrl} responded with HTTP status ${status}`;
  if (status === 401 || status === 403)
    return new SourceError(
      "AuthenticationFailed",
      `${messagePrefix}. Check that the token is valid and has ${requiredPermissions[provider]}`,
    );
  if (status === 404 || status === 422)
    return new SourceError(
      "NotFound",
      `${messagePrefix}. Check the API URL, and that the token has access to ${repository}`,
    );
  if (status === 409 || status === 429 || status >= 500)
    return new SourceError("Unreachable", `${messagePrefix}, so it is busy or has failed`);
  return new SourceError(
    "Invalid",
    `${messagePrefix}. Check the provider and the API URL, and whether the repository has moved`,
  );
}
