/** Groups apps into projects. Pure. */
import { composeProjectLabel } from "../../../kinds/meta/compose_label.ts";
import type { App } from "./apps.ts";

export interface Project {
  readonly key: string;
  readonly name: string;
  readonly namespace: string;
  /** Where the name comes from. */
  readonly origin: "compose" | "helm" | "label" | "namespace";
  readonly apps: readonly App[];
}

type Labelled = Pick<App, "metadata" | "labels" | "namespace">;

export function projectOf({ metadata, labels: podLabels, namespace }: Labelled): Pick<Project, "name" | "origin"> {
  const labels = { ...podLabels, ...metadata.labels };
  const isFromHelm = labels["app.kubernetes.io/managed-by"] === "Helm";
  const candidates = [
    ["compose", labels[composeProjectLabel]],
    ["helm", metadata.annotations?.["meta.helm.sh/release-name"]],
    ["helm", isFromHelm ? labels["app.kubernetes.io/instance"] : undefined],
    ["label", labels["app.kubernetes.io/part-of"]],
  ] as const;
  const [origin, name] = candidates.find(([, value]) => value) ?? [];
  return origin && name ? { origin, name } : { origin: "namespace", name: namespace };
}

const isFailing = ({ health }: App) => health === "bad";

/** Failing projects come first, as do the failing apps within a project. Otherwise the order of `apps` is retained. */
export function projectsOf(apps: readonly App[]): Project[] {
  const failingFirst = apps.toSorted((a, b) => Number(isFailing(b)) - Number(isFailing(a)));
  return [...Map.groupBy(failingFirst, (app) => `${app.namespace}/${projectOf(app).name}`)].flatMap(
    ([key, members]) => {
      const named = members.find((app) => projectOf(app).origin !== "namespace") ?? members[0];
      return named === undefined ? [] : { key, ...projectOf(named), namespace: named.namespace, apps: members };
    },
  );
}
