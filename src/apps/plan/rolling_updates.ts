/**
 * Decides which Compose services start their new pod before the old pod stops: those with a port and without a volume
 * or a host port, unless the owner has set an order. A service with a volume does if `--update-order` names it, or if
 * it is a Dockerfile app that keeps its database elsewhere (facts/sql_databases.ts). The entry point plays no part. An
 * app that a version before 0.2.1 created without these rules keeps the order that each of its services has.
 *
 * Such a service gets a TCP startup probe, so that the old pod serves until the new one listens. So does any service
 * that is built or has a domain, so that a version that never listens fails its deploy.
 */

import type { AnyObject } from "../../client/rest/object.ts";
import { equalJson } from "../../lib/json/fields.ts";
import { fieldOf, isRecord } from "../../lib/record.ts";
import { lookUpImage } from "../../wherry_api/deploy/database_table.ts";
import { type Note, noteOf } from "../../wherry_api/deploy/note.ts";
import { isDatabaseService } from "../../wherry_api/deploy/service_description.ts";
import { either } from "../../wherry_api/deploy/wording.ts";
import { builtImagePrefix } from "../builds/image_name.ts";
import { objectName } from "../compose/project/names.ts";
import { type Mount, type ServiceInfo, startFirstOnVolumes } from "../compose/service/mounts.ts";
import type { Bundle } from "../model/bundle.ts";
import {
  ingressRulesOf,
  mainStatusesOf,
  phaseOf,
  rulePathsOf,
  servicePortsOf,
  strategyTypeOf,
  templateOf,
} from "../model/objects/fields.ts";
import type { Manifest } from "../model/objects/manifest.ts";
import { isOwnedBy, podTemplateOf, selects, writableVolumeKeys } from "../model/objects/usage.ts";
import { containersOf, findByKindAndName, isKind, projectOf, replicasOf } from "../model/objects/workloads.ts";
import { lastApplied } from "../model/patch/last_applied.ts";
import { imageVolumeClaims } from "../model/record/services.ts";
import { everyService } from "../model/settings/service_entry_text.ts";
import { serviceChanges } from "./facts/comparison.ts";
import { withNamedPort, withNamedTargets } from "./facts/named_ports.ts";
import type { ClusterSnapshot, PlanOptions } from "./facts/plan.ts";
import { keepsDatabaseElsewhere, runningApp } from "./facts/sql_databases.ts";
import { withImageVolumeMounts } from "./volumes/image_volume_mounts.ts";

/**
 * How long a new pod must stay ready before the old pod stops, so that a crash at startup leaves the old pod running.
 */
const minReadySeconds = 3;

export function withRollingUpdates(observed: ClusterSnapshot, bundle: Bundle): Bundle {
  if (bundle.project === undefined) return bundle;
  const planned = withStrategies(observed, bundle);
  // A mount alone is no reason to restart the pods, so an image's volumes are mounted with the next change.
  const changed = planned.manifests.filter(
    (one) => usesRollingUpdate(one) && !hasAppliedTemplate(one, liveOf(observed, one)),
  );
  const shared = changed
    .filter((one) => unmountedImageVolumes(observed, bundle, one).length > 0)
    .map(({ name }) => name);
  return shared.length === 0 ? planned : withStrategies(observed, withImageVolumeMounts(observed, bundle, shared));
}

const liveOf = ({ objects }: ClusterSnapshot, { namespace, name }: Manifest) =>
  findByKindAndName(objects, "Deployment", namespace, name)?.object;

const hasAppliedTemplate = ({ object }: Manifest, live: AnyObject | undefined) =>
  equalJson(templateOf(object), templateOf(live && lastApplied(live)));

function withStrategies(observed: ClusterSnapshot, bundle: Bundle): Bundle {
  const manifests = bundle.manifests.map((manifest) => {
    if (!isKind(manifest, "Deployment")) return manifest;
    const live = liveOf(observed, manifest);
    const applied = live && lastApplied(live);
    const withProbe = withPortProbe(manifest, bundle);
    const withProbeAndPortName = withNamedPort(withProbe, targetPorts(bundle, manifest.object));
    // A probe or a port name alone is no reason to restart the pods, so they are added with the next change.
    const unchanged = [manifest, withProbe, withProbeAndPortName].find((one) => hasAppliedTemplate(one, live));
    const followsRule = followsOverlapRule(observed, bundle, manifest, live);
    if (startsFirst(observed, bundle, manifest, live, followsRule)) {
      const isProbed = withProbe !== manifest;
      const mustStop = mustStopFirstOnce(observed, bundle, manifest, live);
      const rolling = (one: Manifest, stopsFirst: boolean) =>
        withStrategy(one, stopsFirst || mustStop ? "Recreate" : rollingStrategy(observed, bundle, manifest));
      if (unchanged === undefined)
        return rolling(withProbeAndPortName, isProbed && servesNothing(observed, manifest, live));
      const wasRolling = fieldOf(applied, "spec", "minReadySeconds") !== undefined;
      if (wasRolling) return rolling(unchanged, strategyTypeOf(applied) === "Recreate");
      // Without its probe, a restarted pod would count as ready before it listens.
      return unchanged === manifest && isProbed ? manifest : rolling(unchanged, false);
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

const isNewApp = ({ record }: ClusterSnapshot) =>
  record === undefined || record.objects.length + record.services.length === 0;

/** Whether the rule applies to all services of the app. It does for every new app, and the record keeps that. */
export const usesRollingUpdatesByDefault = (observed: ClusterSnapshot, { project }: Bundle): boolean =>
  project !== undefined && (isNewApp(observed) || observed.record?.overlapsVersions === true);

/** The same for the rule about a Dockerfile app with a volume, which came later. */
export const overlapsOnVolumesByDefault = (observed: ClusterSnapshot, { project }: Bundle): boolean =>
  project !== undefined && (isNewApp(observed) || observed.record?.overlapsOnVolumes === true);

/** Names the volumes that two versions of a service will write to at the same time. `bundle` has its strategies. */
export function sharedVolumeNotes({ manifests, services }: Bundle): Note[] {
  return manifests.filter(usesRollingUpdate).flatMap(({ name }) => {
    const volumes = volumesText(services, name);
    return volumes === undefined
      ? []
      : noteOf`SharedVolume: during an update, two versions of ${name} share ${volumes}. If it locks or caches files there, see ${either("--update-order", '"During an update" under Settings')}`;
  });
}

/** Names the volumes that a workload writes to, such as "the volume media". Undefined if there are none. */
export function volumesText(
  services: readonly Pick<ServiceInfo, "workload" | "mounts" | "imageVolumes">[],
  workload: string,
): string | undefined {
  const nameOf = ({ identity, backing, path }: Mount) =>
    identity?.type === "path"
      ? identity.source
      : identity?.type === "volume" && "name" in backing
        ? backing.name
        : path;
  const names = services
    .filter((one) => one.workload === workload)
    .flatMap(({ mounts, imageVolumes = [] }) => [
      ...mounts.filter(({ isWritable }) => isWritable).map(nameOf),
      ...imageVolumes.filter((path) => !mounts.some((one) => one.path === path)),
    ]);
  const unique = [...new Set(names)].sort();
  return unique.length === 0 ? undefined : `the volume${unique.length > 1 ? "s" : ""} ${unique.join(", ")}`;
}

/**
 * Whether only its volumes keep a Compose service with a domain from starting first. Other people's images get no such
 * advice, because their volumes often hold locks or code.
 */
function couldStartFirst(observed: ClusterSnapshot, bundle: Bundle, manifest: Manifest): boolean {
  const { name, object } = manifest;
  const { manifests, services } = bundle;
  if (!isKind(manifest, "Deployment") || usesRollingUpdate(manifest) || orderOf(bundle, name) !== undefined)
    return false;
  if (bundle.isDockerfileApp || isDockerfileAppWithDatabase(bundle, name)) return false;
  return (
    runsBuiltImage(manifest) &&
    !usesHostPorts(object) &&
    routedPorts(bundle, object).length > 0 &&
    hasVolumes(observed, bundle, manifest) &&
    keepsDatabaseElsewhere({ objects: manifests.map((one) => one.object), services }, name)
  );
}

/** Names the services that stop first, although their owner may want or expect otherwise. */
export function updateOrderNotes(observed: ClusterSnapshot, bundle: Bundle): Note[] {
  return bundle.manifests.flatMap((manifest) => {
    const { name, object } = manifest;
    if (databaseNamedToStartFirst(observed, bundle, manifest))
      return noteOf`DatabaseStopsFirst: ${name} is a database, so it stops before its new version starts, despite the saved order. Remove that ${either(`with --update-order ${name}-`, "under Settings")}`;
    if (couldStartFirst(observed, bundle, manifest))
      return noteOf`CouldStartFirst: ${name} stops before its new version starts, because it has a volume, so a bad version takes the site down. If two versions can share the volume, as they can for uploads, ${either(`deploy once with --update-order ${name}=start-first`, 'set "During an update" under Settings')}`;
    const isKept =
      isKind(manifest, "Deployment") &&
      !overlapsOnVolumesByDefault(observed, bundle) &&
      orderOf(bundle, name) === undefined &&
      isDockerfileAppWithDatabase(bundle, name) &&
      hasVolumes(observed, bundle, manifest) &&
      targetPorts(bundle, object).length > 0;
    return isKept
      ? noteOf`StillStopsFirst: ${name} still stops before its new version starts, so visitors can get a bad version. If its volumes hold no database, ${either("deploy once with --update-order start-first", 'set "During an update" under Settings')}`
      : [];
  });
}

/** Each replica has its own claims for an image's VOLUME paths, so a new pod has none to share with an old one. */
export const updateOrderProblems = (observed: ClusterSnapshot, bundle: Bundle, options: PlanOptions): string[] =>
  bundle.manifests.flatMap((manifest) => {
    const { name, object } = manifest;
    const isNamed = isKind(manifest, "Deployment") && orderOf(bundle, name) === startFirstOnVolumes;
    const database = databaseNamedToStartFirst(observed, bundle, manifest);
    // A saved order blocks no deploy. Without flags, as for a Git source, an order is new if the service lacks it.
    const isNew = () =>
      options.settingsChange
        ? Object.keys(options.settingsChange.updateOrder ?? {}).some((key) =>
            key === everyService ? bundle.isDockerfileApp : objectName(key) === name,
          )
        : database?.before?.updateOrder !== startFirstOnVolumes;
    if (database && isNew() && !bundle.copyOf)
      return `--update-order ${name}=start-first cannot apply, because ${name} is a database, and two of them would corrupt its data`;
    const [path] =
      isNamed && !database && replicasOf(object) > 1 ? unmountedImageVolumes(observed, bundle, manifest) : [];
    return path === undefined || bundle.copyOf !== undefined
      ? []
      : `--update-order ${name}=start-first cannot apply, because each replica has its own data in the image's VOLUME ${path}. Mount a volume there, or remove the setting with --update-order ${name}-`;
  });

const databaseNamedToStartFirst = (observed: ClusterSnapshot, bundle: Bundle, manifest: Manifest) =>
  isKind(manifest, "Deployment") && orderOf(bundle, manifest.name) === startFirstOnVolumes
    ? serviceChanges(observed, bundle).find(({ next }) => next.workload === manifest.name && isDatabaseService(next))
    : undefined;

const orderOf = ({ services }: Bundle, name: string) => services.find((one) => one.name === name)?.updateOrder;

const isDockerfileAppWithDatabase = ({ manifests, services }: Bundle, name: string) =>
  services.some((one) => one.name === name && one.isDockerfileService) &&
  keepsDatabaseElsewhere({ objects: manifests.map(({ object }) => object), services }, name);

const runsBuiltImage = ({ object }: Manifest) =>
  containersOf(object).some(({ image }) => String(image).startsWith(builtImagePrefix));

const hasPortProbe = (workload: AnyObject) =>
  containersOf(workload).some(({ startupProbe }) => startupProbe?.tcpSocket);

/**
 * In an app of a version before 0.2.1, the rule applies to a service that already follows it, to a new service beside
 * such a one, and to the built services of a Git source.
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
    (one) => isKind(one, "Service") && selects(one.object, live) && servicePortsOf(one.object).length > 0,
  );
  const isStopFirst = strategyTypeOf(live) === "Recreate";
  // Versions before 0.2.1 did not list a built image's EXPOSE.
  if (!hasPort && !runsBuiltImage(manifest) && isStopFirst) return true;
  const pods = objects
    .flatMap((one) => (isKind(one, "Pod") && isOwnedBy(one.object, live) ? [one.object] : []))
    .filter((pod) => phaseOf(pod) === "Running");
  const hasStarted = (pod: AnyObject) => mainStatusesOf(pod).every((one) => one.started);
  return pods.length > 0 && pods.every((pod) => hasPortProbe(pod) && !hasStarted(pod));
}

function startsFirst(
  observed: ClusterSnapshot,
  bundle: Bundle,
  manifest: Manifest,
  live: AnyObject | undefined,
  followsRule: boolean,
): boolean {
  const { name, object } = manifest;
  const order = orderOf(bundle, name);
  if (usesHostPorts(object)) return false;
  if (order === startFirstOnVolumes) return !databaseNamedToStartFirst(observed, bundle, manifest);
  const guessedPorts: unknown[] = runsBuiltImage(manifest)
    ? []
    : lookUpImage(containersOf(object)[0]?.image).likelyPorts;
  const hasDeclaredPort = targetPorts(bundle, object).some((port) => !guessedPorts.includes(port));
  // Require a declared port, because a service without ports may be a worker of which only one instance may run at a
  // time.
  const isRollingByDefault = order === undefined && followsRule && hasDeclaredPort;
  if (order !== "start-first" && !isRollingByDefault) return false;
  if (overlapsOnVolumesByDefault(observed, bundle) && isDockerfileAppWithDatabase(bundle, name)) return true;
  return !hasVolumes(observed, bundle, manifest) && (live === undefined || isStateless(live));
}

/** Whether a service that starts first cannot do so in this update. */
function mustStopFirstOnce(observed: ClusterSnapshot, bundle: Bundle, manifest: Manifest, live: AnyObject | undefined) {
  if (unmountedImageVolumes(observed, bundle, manifest).length > 0) return true;
  if (live === undefined || (isStateless(live) && ownImageClaims(observed, bundle, manifest).length === 0))
    return false;
  if (usesHostPorts(live)) return true;
  // The version that runs may still have its database in a volume, as when an app moves from SQLite to PostgreSQL.
  // Its own order plays no part, because the owner has just changed that.
  return (
    orderOf(bundle, manifest.name) !== startFirstOnVolumes &&
    !keepsDatabaseElsewhere(
      { ...runningApp(observed, manifest.namespace, bundle.project), services: [] },
      manifest.name,
    )
  );
}

/** Nodes create a claim for each VOLUME path of an image that the manifest does not mount. */
const ownImageClaims = ({ objects }: ClusterSnapshot, { project }: Bundle, { namespace, name }: Manifest) =>
  imageVolumeClaims(objects, namespace, project).filter(({ workload }) => workload === name);

function unmountedImageVolumes(observed: ClusterSnapshot, bundle: Bundle, manifest: Manifest): string[] {
  const claims = ownImageClaims(observed, bundle, manifest);
  return bundle.services
    .filter(({ workload }) => workload === manifest.name)
    .flatMap(({ name, mounts, imageVolumes }) =>
      (imageVolumes ?? claims.flatMap(({ service, path }) => (service === name ? path : []))).filter(
        (path) => !mounts.some((mount) => mount.path === path),
      ),
    );
}

const hasVolumes = (observed: ClusterSnapshot, bundle: Bundle, manifest: Manifest) =>
  !isStateless(manifest.object) ||
  ownImageClaims(observed, bundle, manifest).length > 0 ||
  bundle.services.some(({ workload, imageVolumes }) => workload === manifest.name && imageVolumes?.length);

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
      servicePortsOf(object)
        .filter((port) => (port.protocol ?? "TCP") === "TCP")
        .map((port) => ({ name, port: port.port, target: port.targetPort })),
    );

function routedPorts(bundle: Bundle, workload: AnyObject) {
  const backends = bundle.manifests
    .filter((one) => isKind(one, "Ingress"))
    .flatMap(({ object }) => ingressRulesOf(object))
    .flatMap(rulePathsOf)
    .map((path) => path.backend?.service);
  return servicePorts(bundle, workload).filter(({ name, port }) =>
    backends.some((one) => one?.name === name && one?.port?.number === port),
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

/** A node sets Recreate when it supplies an image's volume, and only an explicit strategy replaces that. */
const rollingStrategy = (observed: ClusterSnapshot, bundle: Bundle, manifest: Manifest) =>
  ownImageClaims(observed, bundle, manifest).length > 0 ? "RollingUpdate" : undefined;

/** Recreate makes an exception for this update. `minReadySeconds` still marks the service as following the rule. */
function withStrategy(manifest: Manifest, type: "Recreate" | "RollingUpdate" | undefined): Manifest {
  const { object } = manifest;
  if (!isRecord(object.spec)) return manifest;
  const { strategy: _, ...spec } = object.spec;
  return {
    ...manifest,
    object: { ...object, spec: { ...spec, ...(type && { strategy: { type } }), minReadySeconds } },
  };
}

/** Whether `withRollingUpdates` has given the Compose service a rolling update. */
export const usesRollingUpdate = ({ object }: Pick<Manifest, "object">): boolean =>
  fieldOf(object, "spec", "minReadySeconds") !== undefined;

/** Whether the workload's new pods start while its old ones run. */
export const overlapsVersions = (workload: Pick<Manifest, "object">): boolean =>
  usesRollingUpdate(workload) && strategyTypeOf(workload.object) !== "Recreate";
