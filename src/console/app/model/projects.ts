/**
 * Groups apps into projects. A project is a Compose project, a Helm release, or the apps that share a part-of label.
 * All other apps are grouped by namespace. The functions here are pure.
 */

import type { ObjectRef } from "../../../apps/model/objects/manifest.ts";
import { type ProjectName, projectOf } from "../../../health/diagnosis/project_of.ts";
import { resourceOf } from "./actions.ts";
import type { App } from "./apps.ts";

export interface Project extends ProjectName {
  readonly key: string;
  readonly namespace: string;
  readonly apps: readonly App[];
}

type AppIdentity = Pick<App, "metadata" | "labels" | "namespace">;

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
