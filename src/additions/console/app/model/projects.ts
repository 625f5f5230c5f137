/**
 * Groups apps into projects. A project is a Compose project, a Helm release, or the apps that share a part-of label.
 * All other apps are grouped by namespace. The functions here are pure.
 */

import { composeProjectLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import type { ObjectRef } from "../../../deploy/manifest.ts";
import { resourceOf } from "./actions.ts";
import type { App } from "./apps.ts";

export interface Project {
  readonly key: string;
  readonly name: string;
  readonly namespace: string;
  /** Where the name comes from. */
  readonly origin: "compose" | "helm" | "label" | "namespace";
  readonly apps: readonly App[];
}

type AppIdentity = Pick<App, "metadata" | "labels" | "namespace">;

export function projectOf({ metadata, labels: podLabels, namespace }: AppIdentity): Pick<Project, "name" | "origin"> {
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

/**
 * Groups apps by project. Failing projects come first, as do the failing apps within a project. Otherwise the order of
 * `apps` is retained.
 */
export function projectsOf(apps: readonly App[]): Project[] {
  const failingFirst = apps.toSorted((a, b) => Number(isFailing(b)) - Number(isFailing(a)));
  return [...Map.groupBy(failingFirst, (app) => `${app.namespace}/${projectOf(app).name}`)].flatMap(
    ([key, projectApps]) => {
      const representativeApp = projectApps.find((app) => projectOf(app).origin !== "namespace") ?? projectApps[0];
      return representativeApp === undefined
        ? []
        : { key, ...projectOf(representativeApp), namespace: representativeApp.namespace, apps: projectApps };
    },
  );
}

export const linkToProject = (app: AppIdentity) =>
  `#/project/${[app.namespace, projectOf(app).name].map(encodeURIComponent).join("/")}`;

export function workloadRef({ typeName, kind, namespace, name }: App): ObjectRef {
  return { apiVersion: resourceOf(typeName).groupVersion, kind, namespace, name };
}

/** The addresses at which the apps are reached from outside the cluster. */
export function externalAddressesOf(apps: readonly App[]): string[] {
  return [
    ...new Set(
      apps.flatMap(({ addresses }) => addresses.flatMap((address) => (address.isInternal ? [] : address.text))),
    ),
  ];
}
