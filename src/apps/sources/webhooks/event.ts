/** Reads a webhook's headers and payload, and decides whether the source should poll its repository. Does no I/O. */
import { z } from "zod";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { matchesBranch } from "../definition/previews.ts";
import type { Provider } from "../definition/webhook.ts";

export interface WebhookEvent {
  readonly provider: Provider;
  readonly type: "push" | "ping" | "other";
  /** True if the JSON payload is in the form field `payload`. */
  readonly isForm: boolean;
}

/** GitHub's header is last, because Gitea and Forgejo send it too. */
const eventHeaders = [
  ["x-forgejo-event", "gitea"],
  ["x-gitea-event", "gitea"],
  ["x-gitlab-event", "gitlab"],
  ["x-github-event", "github"],
] as const;

const pushEvents = ["push", "Push Hook", "Tag Push Hook"];

/** Throws StatusError if the headers are not those of a supported webhook. */
export function readEvent(headers: Headers): WebhookEvent {
  const [header, provider] = eventHeaders.find(([name]) => headers.has(name)) ?? [];
  if (header === undefined)
    throw new StatusError(400, "BadRequest", "the request has no event header of GitHub, GitLab, Gitea or Forgejo");
  const contentType = headers.get("content-type")?.split(";")[0]?.trim().toLowerCase();
  // Accept a form-encoded body only from GitHub, where it is the default. Gitea can also send such a body, but the body
  // could not be verified, because Gitea's signature does not cover the raw form data.
  const isForm = provider === "github" && contentType === "application/x-www-form-urlencoded";
  if (!isForm && contentType !== "application/json")
    throw new StatusError(
      415,
      "UnsupportedMediaType",
      "the content type is not supported. Set the webhook's content type to application/json",
    );
  const name = headers.get(header) ?? "";
  return { provider, isForm, type: pushEvents.includes(name) ? "push" : name === "ping" ? "ping" : "other" };
}

const Repository = z.object({ default_branch: z.string().nullish() }).nullish();
const Push = z.object({ ref: z.string(), after: z.string(), repository: Repository, project: Repository });

function parsePush(body: string, isForm: boolean): z.infer<typeof Push> | undefined {
  return tryParseJsonAs(Push, isForm ? (new URLSearchParams(body).get("payload") ?? "") : body);
}

/**
 * Returns the reason to ignore the event, or undefined if it should trigger a poll. `sourceRef` is the deployed branch
 * or tag, or "" for the default branch. A push with a missing or unrecognized payload always triggers a poll, because
 * it may affect that branch.
 */
export function reasonToIgnore(
  event: WebhookEvent,
  body: string | undefined,
  sourceRef: string,
  previewBranches: readonly string[] = [],
): string | undefined {
  if (event.type === "ping") return "ping received; the webhook works";
  if (event.type === "other") return "ignored, because the event is not a push";
  const push = body === undefined ? undefined : parsePush(body, event.isForm);
  if (push === undefined) return undefined;
  const [, branch] = /^refs\/heads\/(.+)/.exec(push.ref) ?? [];
  if (branch !== undefined && matchesBranch(previewBranches, branch)) return undefined;
  if (/^0+$/.test(push.after)) return "ignored, because the push deletes a branch or tag";
  const ref = sourceRef === "" || sourceRef === "HEAD" ? (push.project ?? push.repository)?.default_branch : sourceRef;
  if (!ref || [ref, `refs/heads/${ref}`, `refs/tags/${ref}`].includes(push.ref)) return undefined;
  return "ignored, because the source deploys another branch or tag";
}
