/** Builds an `Observation`, the input for diagnosing an app's problems, from the objects that the page has loaded. */

import type { Observation } from "../../../health/diagnosis/observation.ts";
import { termsFor } from "../../../health/diagnosis/terms.ts";
import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isStoppedByDeploy } from "../../../wherry_api/deploy/compose_label.ts";
import type { App } from "./apps.ts";

/** Further inputs for the diagnosis. `sources` are the Git repositories that apps are deployed from. */
export interface RelatedObjects
  extends Pick<Observation, "tlsSecrets" | "sources" | "portChecks" | "domainChecks" | "connections"> {
  /** The Ingresses that return 503 because their access control cannot be enforced. */
  readonly closedRoutes?: Observation["closedRoutes"] | undefined;
  readonly events: readonly Observed<Event>[];
  /** Past events, from Wherry's event history. */
  readonly pastEvents: readonly Observed<Event>[];
  readonly nodes: readonly Observed<Node>[];
  readonly claims: readonly Observed<PersistentVolumeClaim>[];
  readonly volumes: readonly Observed<PersistentVolume>[];
}

/** Converts an app to the `subject` and `workload` fields of a diagnosis input. */
export function subjectOf(app: App): Pick<Observation, "subject" | "workload"> {
  const { kind, typeName, name, namespace, uid, createdAt, replicas, template, labels, dependentNames } = app;
  const subject = { kind, typeName, name, namespace };
  const workload = {
    ...subject,
    uid,
    createdAt,
    replicas: kind === "DaemonSet" ? app.wanted : replicas,
    isStoppedByDeploy: isStoppedByDeploy(app.metadata.annotations),
    template,
    labels,
    dependentNames,
    revisions: [],
    rollout: app.status.rollout,
  };
  return { subject, workload: typeName === "pod" ? undefined : workload };
}

export function observationOf(
  app: App,
  {
    events,
    pastEvents,
    nodes,
    connections,
    claims,
    volumes,
    tlsSecrets,
    sources,
    portChecks,
    domainChecks,
    closedRoutes = [],
  }: RelatedObjects,
  nowMs: number,
): Observation {
  const mountedClaims = new Set(
    app.pods.flatMap(({ spec }) => spec.volumes?.flatMap((volume) => volume.persistentVolumeClaim?.claimName ?? [])),
  );
  return {
    terms: termsFor(app.metadata.labels),
    nowMs,
    ...subjectOf(app),
    pods: app.pods,
    events,
    pastEvents,
    nodes,
    connections,
    services: app.services,
    ingresses: app.ingresses,
    jobs: app.jobs,
    tlsSecrets,
    sources,
    claims: claims.filter(({ metadata }) => mountedClaims.has(metadata.name)),
    volumes,
    storageClasses: [],
    configObjects: [],
    lastLogLines: [],
    portChecks: portChecks?.filter(({ namespace }) => namespace === app.namespace),
    domainChecks: domainChecks?.filter(({ service }) => service?.namespace === app.namespace),
    closedRoutes: closedRoutes.filter(
      ({ namespace, name }) => namespace === app.namespace && app.ingresses.some((one) => one.metadata.name === name),
    ),
    usage: [],
  };
}
