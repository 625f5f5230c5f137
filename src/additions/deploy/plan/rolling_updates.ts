/**
 * Rewrites a stateless Compose service to use a rolling update, so that its old pod serves requests until the new pod
 * accepts connections. By default, Compose stops a container before it starts the replacement.
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import { builtImagePrefix } from "../../builds/image_name.ts";
import { portsGuessedFrom } from "../../compose/well_known_ports.ts";
import type { Bundle } from "../bundle.ts";
import type { Manifest } from "../manifest.ts";
import { lastApplied } from "../patch/last_applied.ts";
import { imageVolumeClaims } from "../record/services.ts";
import { containersOf, findIn, isKind, listAt } from "../record/workloads.ts";
import { withNamedPort, withNamedTargets } from "./named_ports.ts";
import type { Observed } from "./plan.ts";
import { dataOf, podTemplateOf, selects } from "./usage.ts";

/**
 * How long a new pod must stay ready before the old pod stops, so that a crash at startup leaves the old pod running.
 */
const minReadySeconds = 3;

export function withRollingUpdates(observed: Observed, bundle: Bundle): Bundle {
  if (bundle.project === undefined) return bundle;
  const manifests = bundle.manifests.map((manifest) => {
    if (!isKind(manifest, "Deployment")) return manifest;
    const live = findIn(observed.objects, "Deployment", manifest.namespace, manifest.name)?.object;
    const applied = live && lastApplied(live);
    const hasAppliedTemplate = ({ object }: Manifest) =>
      equalJson(fieldOf(object, "spec", "template"), fieldOf(applied, "spec", "template"));
    const unnamed = withRollingUpdate(manifest, bundle);
    // Do not restart the pods only to name their port.
    const rollingManifest = hasAppliedTemplate(unnamed)
      ? unnamed
      : withNamedPort(unnamed, targetPorts(bundle, manifest.object));
    const isRolling = mayOverlap(observed, bundle, manifest, live);
    const [preferred, other] = isRolling ? [rollingManifest, manifest] : [manifest, rollingManifest];
    // Switch between the rolling and the plain form only if the pods are replaced anyway. The rolling form adds a
    // startup probe, so switching restarts them.
    if (hasAppliedTemplate(preferred) || !hasAppliedTemplate(other)) return preferred;
    return other === manifest || fieldOf(applied, "spec", "minReadySeconds") !== undefined ? other : preferred;
  });
  const rolling = manifests.filter(startsFirst);
  return { ...bundle, manifests: manifests.map((one) => withNamedTargets(observed, rolling, one)) };
}

/** Whether the project's stateless services overlap by default, whichever command deploys it. */
export function isOverlappingProject({ record }: Observed, { project, owner, overlapsVersions }: Bundle): boolean {
  if (project === undefined || owner?.type === "source") return false;
  const isNew = record === undefined || record.objects.length + record.services.length === 0;
  return record?.overlapsVersions === true || (isNew && Boolean(overlapsVersions));
}

/** Whether the old and the new pod may run at the same time. */
function mayOverlap(observed: Observed, bundle: Bundle, manifest: Manifest, live: AnyObject | undefined): boolean {
  const { name, namespace, object } = manifest;
  const order = bundle.services.find((service) => service.name === name)?.updateOrder;
  if (bundle.services.some(({ workload, imageVolumes }) => workload === name && imageVolumes?.length)) return false;
  const runsBuiltImage = containersOf(object).some(({ image }) => image?.startsWith(builtImagePrefix));
  const isWanted = runsBuiltImage || bundle.overlapsVersions === true || isOverlappingProject(observed, bundle);
  const guessedPorts: unknown[] = runsBuiltImage ? [] : portsGuessedFrom(containersOf(object)[0]?.image);
  const hasPort = targetPorts(bundle, object).some((port) => !guessedPorts.includes(port));
  // A service without ports may be a worker that must not run twice.
  const overlapsByDefault = order === undefined && isWanted && hasPort;
  if (order !== "start-first" && !overlapsByDefault) return false;
  // Nodes create a PVC for each VOLUME path of an image. The manifest does not list these PVCs.
  const hasImplicitClaim = imageVolumeClaims(observed.objects, namespace, bundle.project).some(
    (one) => one.workload === name,
  );
  return !hasImplicitClaim && isStateless(object) && (live === undefined || isStateless(live));
}

function isStateless(workload: AnyObject): boolean {
  const spec = podTemplateOf(workload)?.spec;
  const hasHostPort = containersOf(workload).some((one) => one.ports?.some(({ hostPort }) => hostPort));
  const hasClaim = spec?.volumes?.some(({ persistentVolumeClaim }) => persistentVolumeClaim);
  return dataOf(workload).length === 0 && !hasClaim && !hasHostPort && !spec?.hostNetwork;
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

function withRollingUpdate(manifest: Manifest, bundle: Bundle): Manifest {
  const object = structuredClone(manifest.object);
  const [container] = podTemplateOf(object)?.spec.containers ?? [];
  if (!isRecord(object.spec) || container === undefined) return manifest;
  // Add a probe only for a single port. With several ports, it is unknown which of them the service really listens on.
  const [port, ...otherPorts] = targetPorts(bundle, object);
  const hasProbe = containersOf(object).some(({ readinessProbe, startupProbe }) => readinessProbe ?? startupProbe);
  if (port !== undefined && otherPorts.length === 0 && !hasProbe)
    Object.assign(container, { startupProbe: { tcpSocket: { port }, periodSeconds: 1, failureThreshold: 1_000_000 } });
  const { strategy: _, ...spec } = object.spec;
  return { ...manifest, object: { ...object, spec: { ...spec, minReadySeconds } } };
}

/** Whether `withRollingUpdates` has rewritten the Compose service. */
export const startsFirst = ({ object }: Pick<Manifest, "object">): boolean =>
  fieldOf(object, "spec", "minReadySeconds") !== undefined;
