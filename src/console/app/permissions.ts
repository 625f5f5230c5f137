/** Access reviews. They only decide which controls appear, because the server authorizes every request. */
import { useEffect, useState } from "preact/hooks";
import { fetchJson, withRetries } from "./api.ts";
import type { Resource } from "./model/actions.ts";

export const openShell = { verb: "create", resource: "pods", subresource: "exec" };

async function isAllowed(resourceAttributes: object): Promise<boolean> {
  const spec = { resourceAttributes };
  const body = JSON.stringify({ apiVersion: "authorization.k8s.io/v1", kind: "SelfSubjectAccessReview", spec });
  const send = () =>
    fetchJson<{ readonly status: { readonly allowed: boolean } }>(
      "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
      { method: "POST", body, isRead: true },
    );
  // If the review is refused, the button stays, and its own request reports any denial.
  const response = await withRetries(send).catch(() => undefined);
  return response?.status.allowed ?? true;
}

/** Undefined until the server has answered, and while `namespace` is undefined. "" means all namespaces. */
export function useAccessReviews<Name extends string>(
  namespace: string | undefined,
  permissions: Readonly<Record<Name, object>>,
): Readonly<Partial<Record<Name, boolean>>> | undefined {
  const key = JSON.stringify([namespace, permissions]);
  const [answers, setAnswers] = useState<Readonly<Record<string, Partial<Record<Name, boolean>>>>>({});
  useEffect(() => {
    if (namespace === undefined) return;
    const reviews = Object.entries<object>(permissions).map(async ([name, attributes]) => [
      name,
      await isAllowed({ namespace, ...attributes }),
    ]);
    void Promise.all(reviews).then((entries) => setAnswers((old) => ({ ...old, [key]: Object.fromEntries(entries) })));
  }, [key]);
  return answers[key];
}

const deploy = { verb: "patch", group: "apps", resource: "deployments" };

/**
 * Whether the user may deploy in `namespace`, or without one, in all namespaces or in one of `known`. True until the
 * server has answered, so that a form is not taken away while the reviews run.
 */
export function useMayDeploy(namespace: string | undefined, known: readonly string[]): boolean {
  const isRefused = useAccessReviews(namespace ?? "", { deploy })?.deploy === false;
  const others = namespace === undefined ? known.map((name) => [name, { ...deploy, namespace: name }]) : [];
  const elsewhere = useAccessReviews(isRefused ? "" : undefined, Object.fromEntries(others));
  return !isRefused || elsewhere === undefined || Object.values(elsewhere).includes(true);
}

/** The verbs with which the user may change objects of a kind, or the named one. */
export function useAllowedVerbs({ groupVersion, plural }: Resource, namespace = "", name?: string): string[] {
  const verbs = ["create", "patch", "delete"];
  const attributes = { group: groupVersion.split("/").at(-2), resource: plural, name };
  const may = useAccessReviews(namespace, Object.fromEntries(verbs.map((verb) => [verb, { ...attributes, verb }])));
  return verbs.filter((verb) => may?.[verb]);
}
