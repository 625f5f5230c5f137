/**
 * Adds rolling updates to stateless Compose services. By default, Compose stops a container before it starts the
 * replacement. With a rolling update, the old pod serves requests until the new pod accepts connections.
 *
 * `Bundle.overlapsVersions` selects which stateless services get rolling updates:
 * - true: all of them.
 * - "ifNew": all of them, but only if the project is deployed for the first time.
 * - "asRunning": only those that already use rolling updates.
 *
 * If a service is built from source or serves the app's domain, it may get a TCP startup probe even without rolling
 * updates. The probe makes the deploy fail if the service does not listen on its port.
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
import { containersOf, findByKindAndName, isKind } from "../record/workloads.ts";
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
    // Giving the container port a name changes the pod template, which restarts the pods. So name the port only if the
    // template is changing anyway.
    const withProbeAndPortName = isTemplateUnchanged(withProbe)
      ? withProbe
      : withNamedPort(withProbe, targetPorts(bundle, manifest.object));
    const isRolling = shouldUseRollingUpdate(observed, bundle, manifest, live);
    const nonRollingManifest = needsStartupProbe(observed, bundle, manifest) ? withProbeAndPortName : manifest;
    const preferred = isRolling ? withRollingStrategy(withProbeAndPortName) : nonRollingManifest;
    // Adding or removing the probe restarts the pods. To avoid a needless restart, return whichever of the manifests
    // above has the pod template that was last applied. If none of them does, the pods are replaced anyway, so return
    // `preferred`.
    if (isTemplateUnchanged(preferred)) return preferred;
    if (isTemplateUnchanged(manifest)) return manifest;
    if (!isTemplateUnchanged(withProbeAndPortName)) return preferred;
    return fieldOf(applied, "spec", "minReadySeconds") === undefined
      ? withProbeAndPortName
      : withRollingStrategy(withProbeAndPortName);
  });
  const rolling = manifests.filter(usesRollingUpdate);
  return { ...bundle, manifests: manifests.map((one) => withNamedTargets(observed, rolling, one)) };
}

/**
 * Whether the live workload already uses rolling updates successfully. False if a port probe was added and pods without
 * it are still running, because the rollout may be stuck on that probe.
 */
function hasWorkingRollingUpdates({ objects }: ClusterSnapshot, live: AnyObject | undefined): boolean {
  if (live === undefined || !usesRollingUpdate({ object: live })) return false;
  const hasPortProbe = (one: AnyObject) =>
    containersOf(one).some(({ startupProbe }) => fieldOf(startupProbe, "tcpSocket"));
  const runningPods = objects
    .flatMap((one) => (isKind(one, "Pod") && isOwnedBy(one.object, live) ? [one.object] : []))
    .filter((pod) => fieldOf(pod, "status", "phase") === "Running" && pod.metadata?.deletionTimestamp === undefined);
  return !hasPortProbe(live) || runningPods.every(hasPortProbe);
}

/** Whether the project's stateless services get rolling updates by default, whichever command deploys it. */
export function usesRollingUpdatesByDefault(
  { record }: ClusterSnapshot,
  { project, owner, overlapsVersions }: Bundle,
): boolean {
  if (project === undefined || owner?.type === "source") return false;
  const isNew = record === undefined || record.objects.length + record.services.length === 0;
  return record?.overlapsVersions === true || (isNew && Boolean(overlapsVersions));
}

const runsBuiltImage = ({ object }: Manifest) =>
  containersOf(object).some(({ image }) => image?.startsWith(builtImagePrefix));

const wantsRollingUpdatesForAll = (observed: ClusterSnapshot, bundle: Bundle) =>
  bundle.overlapsVersions === true || usesRollingUpdatesByDefault(observed, bundle);

/** Whether a service without rolling updates still gets a TCP startup probe. */
function needsStartupProbe(observed: ClusterSnapshot, bundle: Bundle, manifest: Manifest): boolean {
  // Do not probe a service that has host ports, because the probe might never pass. For example, a port that is
  // published on the host's loopback address is often for a debugger that is not running.
  if (usesHostPorts(manifest.object) || !wantsRollingUpdatesForAll(observed, bundle)) return false;
  return runsBuiltImage(manifest) || servesDomain(bundle, manifest.object);
}

/** Whether the domain of `wherry deploy --host` routes to the workload. */
function servesDomain({ manifests, domain }: Bundle, workload: AnyObject): boolean {
  const backendNames = manifests
    .flatMap((one) => (isKind(one, "Ingress") ? listAt(one.object, "spec", "rules") : []))
    .filter((rule) => domain !== undefined && fieldOf(rule, "host") === domain)
    .flatMap((rule) => listAt(rule, "http", "paths"))
    .map((path) => fieldOf(path, "backend", "service", "name"));
  return manifests.some(
    (one) => isKind(one, "Service") && backendNames.includes(one.name) && selects(one.object, workload),
  );
}

/**
 * Returns the port that the startup probe would check if the service got rolling updates. Returns undefined unless the
 * service is stateless and built from source.
 *
 * The Compose commands check that this port is open before they enable rolling updates, because a service may declare a
 * port without listening on it, and the probe would then never pass.
 */
export function candidateProbePort(bundle: Bundle, manifest: Manifest): number | undefined {
  const port = runsBuiltImage(manifest) && isStateless(manifest.object) && portToProbe(bundle, manifest.object);
  return typeof port === "number" ? port : undefined;
}

/**
 * Whether the service gets a rolling update because it is built from source, even if the project's other services do
 * not.
 */
function wantsRollingUpdateAsBuiltService(
  observed: ClusterSnapshot,
  bundle: Bundle,
  manifest: Manifest,
  live: AnyObject | undefined,
): boolean {
  if (!runsBuiltImage(manifest)) return false;
  const isFromGitSourceOrConsole = bundle.owner?.type === "source" || bundle.overlapsVersions === "ifNew";
  if (isFromGitSourceOrConsole || hasWorkingRollingUpdates(observed, live)) return true;
  return (
    candidateProbePort(bundle, manifest) === undefined || bundle.listeningWorkloads?.includes(manifest.name) === true
  );
}

/** Whether the old and the new pod may run at the same time. */
function shouldUseRollingUpdate(
  observed: ClusterSnapshot,
  bundle: Bundle,
  manifest: Manifest,
  live: AnyObject | undefined,
): boolean {
  const { name, namespace, object } = manifest;
  const order = bundle.services.find((service) => service.name === name)?.updateOrder;
  if (bundle.services.some(({ workload, imageVolumes }) => workload === name && imageVolumes?.length)) return false;
  const isWanted =
    wantsRollingUpdatesForAll(observed, bundle) ||
    (bundle.overlapsVersions === "asRunning" && hasWorkingRollingUpdates(observed, live)) ||
    wantsRollingUpdateAsBuiltService(observed, bundle, manifest, live);
  const guessedPorts: unknown[] = runsBuiltImage(manifest) ? [] : portsGuessedFrom(containersOf(object)[0]?.image);
  const hasDeclaredPort = targetPorts(bundle, object).some((port) => !guessedPorts.includes(port));
  // Require a declared port, because a service without ports may be a worker of which only one instance may run at a
  // time.
  const isRollingByDefault = order === undefined && isWanted && hasDeclaredPort;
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

/**
 * Returns the pod's TCP ports that an Ingress routes to. If there are none, returns all TCP ports that the service
 * publishes or exposes.
 */
function targetPorts({ manifests }: Bundle, workload: AnyObject): unknown[] {
  const services = manifests.filter((one) => isKind(one, "Service") && selects(one.object, workload));
  const portsOf = ({ object }: Manifest) =>
    listAt(object, "spec", "ports").filter((port) => (fieldOf(port, "protocol") ?? "TCP") === "TCP");
  const backends = manifests
    .filter((one) => isKind(one, "Ingress"))
    .flatMap(({ object }) => listAt(object, "spec", "rules"))
    .flatMap((rule) => listAt(rule, "http", "paths"))
    .map((path) => fieldOf(path, "backend", "service"));
  const isRouted = (service: Manifest, port: unknown) =>
    backends.some(
      (one) => fieldOf(one, "name") === service.name && fieldOf(one, "port", "number") === fieldOf(port, "port"),
    );
  const routed = services.flatMap((service) => portsOf(service).filter((port) => isRouted(service, port)));
  const ports = routed.length > 0 ? routed : services.flatMap(portsOf);
  return [...new Set(ports.map((port) => fieldOf(port, "targetPort") ?? fieldOf(port, "port")))];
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

function withRollingStrategy(manifest: Manifest): Manifest {
  const { object } = manifest;
  if (!isRecord(object.spec)) return manifest;
  const { strategy: _, ...spec } = object.spec;
  return { ...manifest, object: { ...object, spec: { ...spec, minReadySeconds } } };
}

/** Whether `withRollingUpdates` has given the Compose service a rolling update. */
export const usesRollingUpdate = ({ object }: Pick<Manifest, "object">): boolean =>
  fieldOf(object, "spec", "minReadySeconds") !== undefined;
