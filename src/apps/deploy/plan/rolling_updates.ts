/**
 * Decides which Compose services start their new pod before the old pod stops: those with a port and without a volume
 * or a host port, unless `deploy.update_config.order` says otherwise. The entry point plays no part. An app that an
 * earlier release created without this rule keeps the order that each of its services has.
 *
 * Such a service gets a TCP startup probe, so that the old pod serves until the new one listens. So does any service
 * that is built or has a domain, so that a version that never listens fails its deploy.
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import { builtImagePrefix } from "../../builds/image_name.ts";
import { portsGuessedFrom } from "../../compose/well_known_ports.ts";
import type { Bundle } from "../bundle.ts";
import type { Manifest } from "../manifest.ts";
import { lastApplied } from "../patch/last_applied.ts";
import { imageVolumeClaims } from "../record/services.ts";
import { containersOf, findByKindAndName, isKind, projectOf } from "../record/workloads.ts";
import { withNamedPort, withNamedTargets } from "./named_ports.ts";
import type { ClusterSnapshot } from "./plan.ts";
import { isOwnedBy, podTemplateOf, selects, writableVolumeKeys } from "./usage.ts";

/**
 * How long a new pod must stay ready before the old pod stops, so that a crash at startup leaves the old pod running.
 */
const minReadySeconds = 3;

export function withRollingUpdates(observed: ClusterSnapshot, bundle: Bundle): Bundle {
  if (bundle.project === undefined) return bundle;
  const manifests = bundle.manifests.map((manifest) => {
    if (!isKind(manifest, "Deployment")) return manifest;
    const live = findByKindAndName(observed.objects, "Deployment", manifest.namespace, manifest.name)?.object;
    const applied = live && lastApplied(live);
    const isTemplateUnchanged = ({ object }: Manifest) =>
      equalJson(fieldOf(object, "spec", "template"), fieldOf(applied, "spec", "template"));
    const withProbe = withPortProbe(manifest, bundle);
    const withProbeAndPortName = withNamedPort(withProbe, targetPorts(bundle, manifest.object));
    // A probe or a port name alone is no reason to restart the pods, so they are added with the next change.
    const unchanged = [manifest, withProbe, withProbeAndPortName].find(isTemplateUnchanged);
    const followsRule = followsOverlapRule(observed, bundle, manifest, live);
    if (startsFirst(observed, bundle, manifest, live, followsRule)) {
      const isProbed = withProbe !== manifest;
      if (unchanged === undefined)
        return withRollingStrategy(withProbeAndPortName, isProbed && servesNothing(observed, manifest, live));
      const wasRolling = fieldOf(applied, "spec", "minReadySeconds") !== undefined;
      if (wasRolling) return withRollingStrategy(unchanged, fieldOf(applied, "spec", "strategy") !== undefined);
      // Without its probe, a restarted pod would count as ready before it listens.
      return unchanged === manifest && isProbed ? manifest : withRollingStrategy(unchanged, false);
    }
    // A port that is published on the host's loopback address is often for a debugger that is not running.
    const needsProbe =
      !usesHostPorts(manifest.object) &&
      (routedPorts(bundle, manifest.object).length > 0 ||
        (runsBuiltImage(manifest) && (followsRule || (live !== undefined && hasPortProbe(live)))));
    return unchanged ?? (needsProbe ? withProbeAndPortName : manifest);
  });
  const rolling = manifests.filter(usesRollingUpdate);
  return { ...bundle, manifests: manifests.map((one) => withNamedTargets(observed, rolling, one)) };
}

/** Whether the rule applies to all services of the app. It does for every new app, and the record keeps that. */
export function usesRollingUpdatesByDefault({ record }: ClusterSnapshot, { project }: Bundle): boolean {
  const isNew = record === undefined || record.objects.length + record.services.length === 0;
  return project !== undefined && (isNew || record.overlapsVersions === true);
}

const runsBuiltImage = ({ object }: Manifest) =>
  containersOf(object).some(({ image }) => image?.startsWith(builtImagePrefix));

const hasPortProbe = (workload: AnyObject) =>
  containersOf(workload).some(({ startupProbe }) => fieldOf(startupProbe, "tcpSocket"));

/**
 * In an app of an earlier release, the rule applies to a service that already follows it, to a new service beside such
 * a one, and to the built services of a Git source.
 */
function followsOverlapRule(
  observed: ClusterSnapshot,
  bundle: Bundle,
  manifest: Manifest,
  live: AnyObject | undefined,
): boolean {
  const { record, objects } = observed;
  if (usesRollingUpdatesByDefault(observed, bundle)) return true;
  if (record?.owner.type === "source" && runsBuiltImage(manifest)) return true;
  return objects.some(
    (one) =>
      (live === undefined ? projectOf(one) === bundle.project : one.object === live) &&
      usesRollingUpdate(one) &&
      !record?.services.some(({ workload, updateOrder }) => workload === one.name && updateOrder !== undefined),
  );
}

/**
 * Whether the running version has no port, or has never passed its port probe. It then needs no protection, and the new
 * version may declare a port that it does not use, so that a rolling update would never stop the old pod.
 */
function servesNothing({ objects }: ClusterSnapshot, manifest: Manifest, live: AnyObject | undefined): boolean {
  if (live === undefined) return false;
  const hasPort = objects.some(
    (one) => isKind(one, "Service") && selects(one.object, live) && listAt(one.object, "spec", "ports").length > 0,
  );
  const isStopFirst = fieldOf(live, "spec", "strategy", "type") === "Recreate";
  // Earlier releases did not list a built image's EXPOSE.
  if (!hasPort && !runsBuiltImage(manifest) && isStopFirst) return true;
  const pods = objects
    .flatMap((one) => (isKind(one, "Pod") && isOwnedBy(one.object, live) ? [one.object] : []))
    .filter((pod) => fieldOf(pod, "status", "phase") === "Running");
  const hasStarted = (pod: AnyObject) =>
    listAt(pod, "status", "containerStatuses").every((one) => fieldOf(one, "started"));
  return pods.length > 0 && pods.every((pod) => hasPortProbe(pod) && !hasStarted(pod));
}

function startsFirst(
  observed: ClusterSnapshot,
  bundle: Bundle,
  manifest: Manifest,
  live: AnyObject | undefined,
  followsRule: boolean,
): boolean {
  const { name, namespace, object } = manifest;
  const order = bundle.services.find((service) => service.name === name)?.updateOrder;
  if (bundle.services.some(({ workload, imageVolumes }) => workload === name && imageVolumes?.length)) return false;
  const guessedPorts: unknown[] = runsBuiltImage(manifest) ? [] : portsGuessedFrom(containersOf(object)[0]?.image);
  const hasDeclaredPort = targetPorts(bundle, object).some((port) => !guessedPorts.includes(port));
  // Require a declared port, because a service without ports may be a worker of which only one instance may run at a
  // time.
  const isRollingByDefault = order === undefined && followsRule && hasDeclaredPort;
  if (order !== "start-first" && !isRollingByDefault) return false;
  // Nodes create a PVC for each VOLUME path of an image. The manifest does not list these PVCs.
  const hasImplicitClaim = imageVolumeClaims(observed.objects, namespace, bundle.project).some(
    (one) => one.workload === name,
  );
  return !hasImplicitClaim && isStateless(object) && (live === undefined || isStateless(live));
}

function usesHostPorts(workload: AnyObject): boolean {
  const hasHostPort = containersOf(workload).some((one) => one.ports?.some(({ hostPort }) => hostPort));
  return hasHostPort || podTemplateOf(workload)?.spec.hostNetwork === true;
}

function isStateless(workload: AnyObject): boolean {
  const spec = podTemplateOf(workload)?.spec;
  const hasClaim = spec?.volumes?.some(({ persistentVolumeClaim }) => persistentVolumeClaim);
  return writableVolumeKeys(workload).length === 0 && !hasClaim && !usesHostPorts(workload);
}

/** Returns the TCP ports of the workload's Services. */
const servicePorts = ({ manifests }: Bundle, workload: AnyObject) =>
  manifests
    .filter((one) => isKind(one, "Service") && selects(one.object, workload))
    .flatMap(({ name, object }) =>
      listAt(object, "spec", "ports")
        .filter((port) => (fieldOf(port, "protocol") ?? "TCP") === "TCP")
        .map((port) => ({ name, port: fieldOf(port, "port"), target: fieldOf(port, "targetPort") })),
    );

function routedPorts(bundle: Bundle, workload: AnyObject) {
  const backends = bundle.manifests
    .filter((one) => isKind(one, "Ingress"))
    .flatMap(({ object }) => listAt(object, "spec", "rules"))
    .flatMap((rule) => listAt(rule, "http", "paths"))
    .map((path) => fieldOf(path, "backend", "service"));
  return servicePorts(bundle, workload).filter(({ name, port }) =>
    backends.some((one) => fieldOf(one, "name") === name && fieldOf(one, "port", "number") === port),
  );
}

/** Returns the pod's ports that an Ingress routes to, or else all TCP ports that the service publishes or exposes. */
function targetPorts(bundle: Bundle, workload: AnyObject): unknown[] {
  const routed = routedPorts(bundle, workload);
  return [...new Set((routed.length > 0 ? routed : servicePorts(bundle, workload)).map(({ target }) => target))];
}

/**
 * Returns the port for the TCP startup probe. Returns undefined if the service already has a health check. Also returns
 * undefined if there are several ports, because the service may not listen on all of them.
 */
function portToProbe(bundle: Bundle, workload: AnyObject): unknown {
  const ports = targetPorts(bundle, workload);
  const hasProbe = containersOf(workload).some(({ readinessProbe, startupProbe }) => readinessProbe ?? startupProbe);
  return ports.length === 1 && !hasProbe ? ports[0] : undefined;
}

function withPortProbe(manifest: Manifest, bundle: Bundle): Manifest {
  const object = structuredClone(manifest.object);
  const [container] = podTemplateOf(object)?.spec.containers ?? [];
  const port = portToProbe(bundle, object);
  if (container === undefined || port === undefined) return manifest;
  Object.assign(container, { startupProbe: { tcpSocket: { port }, periodSeconds: 1, failureThreshold: 1_000_000 } });
  return { ...manifest, object };
}

/** `stopsFirst` makes an exception for this update. `minReadySeconds` still marks the service as following the rule. */
function withRollingStrategy(manifest: Manifest, stopsFirst: boolean): Manifest {
  const { object } = manifest;
  if (!isRecord(object.spec)) return manifest;
  const { strategy: _, ...spec } = object.spec;
  const strategy = stopsFirst ? { strategy: { type: "Recreate" } } : {};
  return { ...manifest, object: { ...object, spec: { ...spec, ...strategy, minReadySeconds } } };
}

/** Whether `withRollingUpdates` has given the Compose service a rolling update. */
export const usesRollingUpdate = ({ object }: Pick<Manifest, "object">): boolean =>
  fieldOf(object, "spec", "minReadySeconds") !== undefined;
