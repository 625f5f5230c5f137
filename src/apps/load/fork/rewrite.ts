/**
 * The one rewrite of an app's objects for a fork. It runs when the fork is restored, and at every deploy into it. It is
 * pure, and changes nothing the second time. See data/forks/DESIGN.md.
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import {
  composeSettingsAnnotation,
  composeSettingsOf,
  needsHostAccess,
} from "../../../wherry_api/deploy/compose_settings.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import type { ForkRecord } from "../../../wherry_api/storage/fork.ts";
import { forbiddenInFork, isHostCapability } from "../../../wherry_api/storage/fork_rules.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { ServiceInfo } from "../../compose/service/mounts.ts";
import { routesOf } from "../../model/objects/exposure.ts";
import { templateOf } from "../../model/objects/fields.ts";
import { withFailoverMark } from "../../model/settings/failover_mark.ts";
import { withSyncWritesMark } from "../../model/settings/sync_writes_mark.ts";
import { moveAddresses } from "./addresses.ts";
import { ingressInFork } from "./routes.ts";
import {
  allContainersOf,
  type Fields,
  makeLocal,
  recordsAt,
  replaceSharedStorage,
  type StorageChanges,
  type StorageInput,
} from "./storage.ts";

export interface RewriteInput extends Pick<StorageInput, "namespace" | "hostFiles"> {
  readonly fork: ForkRecord;
  readonly services?: readonly ServiceInfo[] | undefined;
}

export interface Rewritten extends StorageChanges {
  /** Undefined if the fork does not get the object. */
  readonly object: AnyObject | undefined;
}

/** Other kinds grant rights, belong to the cluster, or make a controller outside the fork act for it. */
const forkedKinds: Readonly<Record<string, readonly string[]>> = {
  "": [
    "ConfigMap",
    "LimitRange",
    "PersistentVolumeClaim",
    "Pod",
    "ReplicationController",
    "Secret",
    "Service",
    "ServiceAccount",
  ],
  apps: ["DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"],
  batch: ["Job"],
  "networking.k8s.io": ["Ingress", "NetworkPolicy"],
};

export const isForkedKind = ({ apiVersion = "", kind = "" }: Pick<AnyObject, "apiVersion" | "kind">): boolean =>
  listAt(forkedKinds, apiVersion.replace(/\/?[^/]*$/, "")).includes(kind);

export function rewriteForFork(original: AnyObject, input: RewriteInput): Rewritten {
  const changes: StorageChanges = { added: [], replaced: new Map(), notes: [] };
  const title = `${original.kind} ${original.metadata?.name}`;
  const leftOut = (note: Note): Rewritten => ({ object: undefined, added: [], replaced: new Map(), notes: [note] });
  if (original.kind === "CronJob")
    return leftOut(noteOf`ForkLacksSchedule: the fork does not run the schedule ${original.metadata?.name}`);
  if (!isForkedKind(original) || (original.metadata?.namespace ?? input.namespace) !== input.namespace)
    return leftOut(noteOf`ForkLacksObject: the fork does not get the ${title}`);
  const object =
    original.kind === "Ingress"
      ? ingressInFork(original, input.fork)
      : structuredClone(withSyncWritesMark(withFailoverMark(original, false), false));
  if (object === undefined) {
    const domains = new Set(routesOf(original).map((route) => route.replace(/\/.*/, "")));
    return leftOut(noteOf`ForkLacksDomain: the fork does not serve ${[...domains].join(", ")}`);
  }
  if (input.fork.movesAddresses) moveAddresses(object, input.fork);
  if (object.kind === "Service" && isRecord(object.spec)) unpublish(object.spec);
  if (object.kind === "PersistentVolumeClaim" && imageVolumeOf(object) === undefined) makeLocal(object);
  for (const claim of recordsAt(object, "spec", "volumeClaimTemplates")) makeLocal(claim);
  const template = object.kind === "Pod" ? object : templateOf(object);
  if (isRecord(template) && isRecord(template.spec)) {
    const project = object.metadata?.labels?.[composeProjectLabel];
    const mountAt = (container: string, path: string) =>
      input.services?.find(({ name }) => name === container)?.mounts.find((mount) => mount.path === path);
    replaceSharedStorage(template.spec, { ...input, project, forked: input.fork.mounts ?? [], mountAt }, changes);
    const lost = [...removeHostAccess(template.spec), ...removeHostSettings(template)];
    if (lost.length > 0)
      changes.notes.push(
        noteOf`ForkLacksHostAccess: ${object.metadata?.name} runs in the fork without ${lost.join(", ")}`,
      );
    // Admission enforces this for each pod.
    const isAlwaysPulled = allContainersOf(template.spec).some(({ imagePullPolicy }) => imagePullPolicy === "Always");
    if (isAlwaysPulled && input.fork.purpose !== "rehearsal")
      changes.notes.push(
        noteOf`ForkKeepsImage: ${object.metadata?.name} pulls its image in the fork only if the server lacks it`,
      );
    // A laptop's copy of a directory allows a rolling update, but the claim that replaces it does not.
    const hasData = input.fork.mounts?.some(
      (one) => one.isWritable && changes.added.some(({ metadata }) => metadata?.name === one.claim),
    );
    if (hasData && project !== undefined && object.kind === "Deployment" && isRecord(object.spec))
      object.spec.strategy ??= { type: "Recreate" };
  }
  const forbidden = forbiddenInFork(object, input.fork);
  return forbidden === undefined
    ? { ...changes, object }
    : leftOut(noteOf`ForkLacksObject: the fork does not get the ${title}, because it has ${forbidden}`);
}

function unpublish(spec: Fields): void {
  for (const key of Object.keys(spec))
    if (
      /^(externalIPs|externalTrafficPolicy|healthCheckNodePort|allocateLoadBalancerNodePorts|loadBalancer\w+)$/.test(
        key,
      )
    )
      delete spec[key];
  for (const port of recordsAt(spec, "ports")) delete port.nodePort;
  if (spec.type === "LoadBalancer" || spec.type === "NodePort") spec.type = "ClusterIP";
}

/** Returns what the pod has lost, except for its host ports, which every fork loses. */
function removeHostAccess(spec: Fields): string[] {
  const lost = new Set<string>();
  const remove = (fields: unknown, key: string, description?: string) => {
    if (!isRecord(fields) || !fields[key]) return;
    delete fields[key];
    if (description !== undefined) lost.add(description);
  };
  remove(spec, "hostNetwork", "the server's network");
  remove(spec, "hostPID", "the server's processes");
  remove(spec, "hostIPC", "the server's shared memory");
  for (const container of allContainersOf(spec)) {
    remove(container.securityContext, "privileged", "privileged mode");
    const capabilities = fieldOf(container, "securityContext", "capabilities");
    const added = listAt(capabilities, "add");
    for (const name of added.filter(isHostCapability)) lost.add(`the capability ${name}`);
    if (isRecord(capabilities) && added.length > 0) capabilities.add = added.filter((name) => !isHostCapability(name));
    for (const port of recordsAt(container, "ports")) for (const key of ["hostPort", "hostIP"]) remove(port, key);
    for (const mount of recordsAt(container, "volumeMounts")) remove(mount, "mountPropagation");
    const hooks = isRecord(container.lifecycle) ? Object.values(container.lifecycle) : [];
    for (const action of [container.livenessProbe, container.readinessProbe, container.startupProbe, ...hooks])
      for (const key of ["httpGet", "tcpSocket"]) remove(fieldOf(action, key), "host");
  }
  return [...lost];
}

/** A node refuses these Compose settings for a pod without a host path. */
function removeHostSettings(template: Fields): string[] {
  const annotations = fieldOf(template, "metadata", "annotations");
  const settings = composeSettingsOf(template);
  const containers = Object.values(settings?.containers ?? {}).filter(needsHostAccess);
  if (!isRecord(annotations) || containers.length === 0) return [];
  for (const container of containers) {
    container.ulimits = container.ulimits?.filter((ulimit) => !needsHostAccess({ ulimits: [ulimit] }));
    delete container.deviceRequests;
    delete container.deviceCgroupRules;
  }
  annotations[composeSettingsAnnotation] = JSON.stringify(settings);
  return ["raised ulimits and the server's devices"];
}
