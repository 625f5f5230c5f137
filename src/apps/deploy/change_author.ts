import type { RestClient } from "../../client/rest/api_connection.ts";
import { fieldOf } from "../../lib/record.ts";
import { ignoreForbiddenOrNotFound } from "./record/store.ts";

/**
 * Returns the field manager name that identifies a user in an object's change history. Kubernetes limits such names to
 * 128 printable bytes, so the user name is sanitized and truncated.
 */
export const fieldManagerForUser = (user: string, via: "console" | "deploy" | "Git" | "rollback"): string =>
  `${user.replace(/[^ -~]/g, "?").slice(-110)} (${via})`;

export async function currentUser(api: RestClient): Promise<string> {
  const body = { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" };
  const review = await api
    .json({ method: "POST", path: "/apis/authentication.k8s.io/v1/selfsubjectreviews", body })
    .catch(ignoreForbiddenOrNotFound);
  return String(fieldOf(review, "status", "userInfo", "username") ?? "unknown");
}
