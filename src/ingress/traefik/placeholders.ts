import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { isPlaceholder } from "../../wherry_api/networking/routers.ts";
import { Annotations } from "../annotations/reader.ts";

/** Removes from each placeholder the paths that another Ingress of its namespace has, whichever is older. */
export function withoutYieldedPaths(ingresses: readonly Observed<Ingress>[]): readonly Observed<Ingress>[] {
  if (!ingresses.some(({ metadata }) => isPlaceholder(metadata.annotations))) return ingresses;
  const keyOf = ({ metadata }: Observed<Ingress>, host = "", path = "", pathType = "") =>
    `${metadata.namespace} ${host} ${path || "/"} ${pathType === "Exact"}`;
  const served = new Set<string>();
  for (const ingress of ingresses) {
    const { annotations = {} } = ingress.metadata;
    if (isPlaceholder(annotations) || new Annotations(annotations).flag("canary") === true) continue;
    for (const { host, http } of ingress.spec.rules ?? [])
      for (const { path, pathType } of http?.paths ?? []) served.add(keyOf(ingress, host, path, pathType));
  }
  return ingresses.map((ingress) => {
    if (!isPlaceholder(ingress.metadata.annotations)) return ingress;
    const rules = (ingress.spec.rules ?? []).flatMap((rule) => {
      const paths = rule.http?.paths.filter((one) => !served.has(keyOf(ingress, rule.host, one.path, one.pathType)));
      return paths?.length ? [{ ...rule, http: { paths } }] : [];
    });
    return { ...ingress, spec: { ...ingress.spec, rules } };
  });
}
