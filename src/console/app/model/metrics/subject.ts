/** Names an app, a service or a workload in the queries for its past. The functions here are pure. */
import type { IncidentScope } from "../../../../health/diagnosis/past.ts";
import { composeProjectLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import type { App } from "../apps.ts";
import type { Project } from "../projects.ts";

export interface MetricsSubject {
  readonly namespace: string;
  /** A Compose project. */
  readonly app: string | undefined;
  /** Workloads and Services. Undefined for a whole Compose project, whose removed services count too. */
  readonly names: readonly string[] | undefined;
  readonly scope: IncidentScope;
  readonly workloads: readonly Pick<App, "name" | "kind">[];
  readonly createdMs: number;
}

function namesOf({ name, kind, labels, template: { containers, initContainers = [] }, services }: App): string[] {
  // Compose services that share a network are containers of one workload.
  const shared = labels[composeProjectLabel] && kind !== "CronJob" ? [...containers, ...initContainers] : [];
  return [name, ...shared.map((one) => one.name), ...services.map(({ metadata }) => metadata.name)];
}

export const logScopeOf = ({ namespace, app, names }: MetricsSubject) => ({ namespace, app, services: names });

export function subjectOfWorkloads(namespace: string, apps: readonly App[]): MetricsSubject {
  const names = [...new Set(apps.flatMap(namesOf))].sort();
  const isSite = apps.some(({ ingresses, domainChecks }) => ingresses.length + domainChecks.length > 0);
  const createdMs = Math.min(...apps.map(({ createdAt }) => Date.parse(createdAt)));
  // The series of a Compose service are stored under its project.
  const app = apps.length === 1 ? apps[0]?.metadata.labels?.[composeProjectLabel] : undefined;
  return { namespace, app, names, scope: { names, hasWholeNamespace: false, isSite }, workloads: apps, createdMs };
}

/** `apps` are all of the project's workloads, or the selected one. */
export function subjectOfProject(
  { namespace, name, origin, apps: all }: Project,
  apps: readonly App[],
): MetricsSubject {
  const subject = subjectOfWorkloads(namespace, apps);
  const isCompose = origin === "compose";
  const isWhole = apps.length === all.length;
  return {
    ...subject,
    ...(isCompose && { app: name, names: isWhole ? undefined : subject.names }),
    scope: {
      ...subject.scope,
      names: [name, ...subject.scope.names],
      hasWholeNamespace: isWhole && namespace === name,
    },
  };
}
