import type { RestClient } from "../../client/rest/api_connection.ts";
import { fieldOf } from "../../lib/record.ts";
import { ignoreForbiddenOrNotFound } from "./record/store.ts";

export async function currentUser(api: RestClient): Promise<string> {
  const body = { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" };
  const review = await api
    .json({ method: "POST", path: "/apis/authentication.k8s.io/v1/selfsubjectreviews", body })
    .catch(ignoreForbiddenOrNotFound);
  return String(fieldOf(review, "status", "userInfo", "username") ?? "unknown");
}
