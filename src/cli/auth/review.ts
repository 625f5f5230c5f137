import { resourcePath } from "../../client/rest/api_connection.ts";
import type { Kind, KubeObject } from "../../kinds/kind.ts";
import type { Cli } from "../cli.ts";

/** Submits a review object, such as a SelfSubjectAccessReview. The result is in the response's status. */
export async function submitReview<T extends KubeObject>(
  cli: Cli,
  kind: Kind<T>,
  review: Omit<T, "apiVersion" | "kind" | "status" | "metadata">,
): Promise<T> {
  const { api } = await cli.session();
  const { apiVersion, kind: name } = kind;
  const body = { apiVersion, kind: name, ...review };
  // Safe cast: the server returns the submitted object with its status filled in.
  return (await api.json({ method: "POST", path: resourcePath(kind, undefined), body })) as T;
}
