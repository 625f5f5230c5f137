/**
 * Builds the "service" entries of the record that Wherry stores for each deploy. As in Compose, a service is one
 * container of a workload, not a Kubernetes Service. Its entry lists the container's mounts, ports, routes and
 * variables. A mount's `backing` is the storage behind it, such as a PVC or a host directory.
 */

import { fieldOf, listAt } from "../../../lib/record.ts";
import { composeSettingsOf } from "../../../wherry_api/deploy/compose_settings.ts";
import { merged, reportedImageOf } from "../../../wherry_api/deploy/postgres_image.ts";
import { describeService, type KnownFacts } from "../../../wherry_api/deploy/service_description.ts";
import { accessRestrictionTypes } from "../../../wherry_api/networking/access_restrictions.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { type Backing, isSystemPath, writesToVolume } from "../../compose/service/mounts.ts";
import { externalPortsOf, routesOf } from "../objects/exposure.ts";
import { templateOf, volumeMountsOf } from "../objects/fields.ts";
import type { LiveObject } from "../objects/manifest.ts";
import { backendNames, podTemplateOf, selects } from "../objects/usage.ts";
import { type Container, containersOf, hostnameLabel, isKind, projectOf, replicasOf } from "../objects/workloads.ts";
import { lastApplied } from "../patch/last_applied.ts";
import type { RecordedMount, RecordedService } from "./record.ts";
import { variablesOf } from "./variables.ts";

export const withoutTrailingSlash = (path: unknown): string => String(path).replace(/(?<=.)\/+$/, "");

/**
 * Returns a key that identifies the backing's data, or undefined if the backing stores no data. For a host directory,
 * the key contains the path but not the node.
 */
export function dataKey(backing: Backing, namespace: string | undefined): string | undefined {
  if (backing.type === "claim") return `claim:${namespace}/${backing.name}`;
  if (backing.type === "hostPath") return `host:${withoutTrailingSlash(backing.path)}`;
  return backing.type === "nfs" ? `nfs:${backing.server}:${backing.path}` : undefined;
}

type NamespacedMount = Pick<RecordedMount, "backing" | "subPath"> & { readonly namespace: string | undefined };

/** Whether everything that `inner` mounts is also visible through `outer`. */
export function containsData(outer: NamespacedMount, inner: NamespacedMount): boolean {
  const [outerPath, innerPath] = [outer, inner].map(({ backing, namespace, subPath = "" }) => {
    const key = dataKey(backing, namespace);
    return key && `${key}/${subPath}/`.replace(/\/+/g, "/");
  });
  return (
    outerPath !== undefined &&
    innerPath?.startsWith(outerPath) === true &&
    mayBeOnSameNode(outer.backing, inner.backing)
  );
}

export const overlapsData = (a: NamespacedMount, b: NamespacedMount): boolean =>
  containsData(a, b) || containsData(b, a);

/** Whether two backings may be on the same node. A host directory with an unknown node matches any node. */
function mayBeOnSameNode(a: Backing, b: Backing): boolean {
  return a.type !== "hostPath" || b.type !== "hostPath" || !a.node || !b.node || a.node === b.node;
}

export const isSameBacking = (a: Backing, b: Backing): boolean =>
  a.type === b.type && dataKey(a, "") === dataKey(b, "") && mayBeOnSameNode(a, b);

export const serviceKey = ({ namespace, workload, name }: RecordedService): string =>
  `${namespace}/${workload}/${name}`;

function composeContainers({ object }: LiveObject) {
  const template = templateOf(object);
  return template ? composeSettingsOf(template)?.containers : undefined;
}

function backingOf({ object, name }: LiveObject, volumeName: unknown): { backing: Backing; isFile?: true } | undefined {
  if (listAt(object, "spec", "volumeClaimTemplates").some((one) => fieldOf(one, "metadata", "name") === volumeName))
    return { backing: { type: "claim", name: `${volumeName}-${name}-0` } };
  const spec = podTemplateOf(object)?.spec;
  const volume = [spec?.volumes ?? []].flat().find((one) => one?.name === volumeName);
  const { persistentVolumeClaim: claim, hostPath, nfs, configMap, secret } = volume ?? {};
  if (claim) return { backing: { type: "claim", name: claim.claimName ?? "" } };
  if (nfs) return { backing: { type: "nfs", server: nfs.server ?? "", path: nfs.path ?? "" } };
  // "copy" stands for read-only files in a ConfigMap or Secret.
  if (configMap || secret) return { backing: { type: "copy" } };
  if (!hostPath || isSystemPath(hostPath.path ?? "") || /Socket|Device/.test(hostPath.type ?? "")) return undefined;
  const backing = { type: "hostPath", path: hostPath.path ?? "", node: spec?.nodeSelector?.[hostnameLabel] } as const;
  return /^File/.test(hostPath.type ?? "") ? { backing, isFile: true } : { backing };
}

/**
 * Returns the container's mounts from the pod spec. The mounts have no `identity` (Compose volume name), because the
 * pod spec does not contain that name.
 */
export function mountsOf(workload: LiveObject, container: Container): RecordedMount[] {
  // `fill` lists the mounts that are filled with the image's files when they are empty, as in Docker.
  const filledPaths = composeContainers(workload)?.[container.name ?? ""]?.fill?.map(withoutTrailingSlash) ?? [];
  return volumeMountsOf(container).flatMap((mount): RecordedMount[] => {
    const source = backingOf(workload, mount.name);
    if (source === undefined) return [];
    const path = withoutTrailingSlash(mount.mountPath);
    const isCopy = source.backing.type === "copy";
    const subPath = isCopy ? undefined : mount.subPath;
    return [
      {
        ...source,
        path,
        isWritable: !isCopy && mount.readOnly !== true,
        ...(subPath ? { subPath: String(subPath) } : {}),
        ...(filledPaths.includes(path) ? { isFilled: true } : {}),
      },
    ];
  });
}

export const mountsOfWorkload = (workload: LiveObject): (RecordedMount & NamespacedMount)[] =>
  containersOf(workload.object)
    .flatMap((container) => mountsOf(workload, container))
    .map((mount) => ({ ...mount, namespace: workload.namespace }));

/**
 * Whether the mount uses a PVC that a node created for an image's VOLUME path. Such PVCs are named WORKLOAD.PATH.ID.
 */
export const isImageVolumeClaim = ({ backing }: RecordedMount, workload: string): boolean =>
  backing.type === "claim" && backing.name.startsWith(`${workload}.`);

export interface ImageVolumeClaim {
  readonly claim: string;
  readonly workload: string;
  readonly service: string;
  readonly path: string;
}

/**
 * Returns the PVCs that nodes have created for the Dockerfile VOLUME paths of a project's images. Each replica has its
 * own PVC.
 */
export function imageVolumeClaims(
  objects: readonly LiveObject[],
  namespace: string | undefined,
  project: string | undefined,
): ImageVolumeClaim[] {
  return objects.flatMap((one) => {
    const isClaim = isKind(one, "PersistentVolumeClaim") && one.namespace === namespace;
    const volume = isClaim && !one.object.metadata?.deletionTimestamp ? imageVolumeOf(one.object) : undefined;
    if (volume === undefined || volume.project !== project) return [];
    const [, service = volume.service, path = ""] = /^(?:([^/:]+):)?(.*)$/.exec(volume.path) ?? [];
    return [{ claim: one.name, workload: volume.service, service, path: withoutTrailingSlash(path) }];
  });
}

/**
 * Adds a mount for each of the image's VOLUME paths that has a PVC in `claims`, unless the service already mounts
 * something there.
 */
export function withImageVolumes(service: RecordedService, claims: readonly ImageVolumeClaim[]): RecordedService {
  const serviceClaims = claims.filter((one) => one.workload === service.workload && one.service === service.name);
  const mounts = [...new Set(serviceClaims.map(({ path }) => path))]
    .filter((path) => !service.mounts.some((mount) => mount.path === path))
    .map(
      (path): RecordedMount => ({
        path,
        isWritable: true,
        identity: { type: "anonymous", service: service.name, path },
        backing: { type: "imageVolume" },
      }),
    );
  const description = mounts.length > 0 ? { ...service.description, holdsData: true } : service.description;
  return { ...service, description, mounts: [...service.mounts, ...mounts] };
}

/**
 * Returns one entry per container. `objects` supplies the related Services, Ingresses, NetworkPolicies, Secrets,
 * ConfigMaps and pods. What those show about an image outranks `stored`.
 */
export function recordedServicesOf(
  workload: LiveObject,
  objects: readonly LiveObject[],
  stored: readonly RecordedService[] = [],
): RecordedService[] {
  const { namespace, name, object } = workload;
  const sameNamespace = objects.filter((one) => one.namespace === namespace);
  const selectingObjects = sameNamespace.filter(
    (one) => isKind(one, "Service", "NetworkPolicy") && selects(one.object, object),
  );
  const kubernetesServices = selectingObjects.filter((one) => isKind(one, "Service"));
  const ingresses = sameNamespace.filter(
    (one) =>
      isKind(one, "Ingress") && kubernetesServices.some((service) => backendNames(one.object).includes(service.name)),
  );
  const restrictions = [
    ...selectingObjects.filter((one) => !kubernetesServices.includes(one)).map((one) => `policy:${one.name}`),
    ...ingresses.flatMap((one) =>
      routesOf(one.object).flatMap((route) =>
        accessRestrictionTypes(one.object.metadata?.annotations).map((rule) => `route:${route}:${rule}`),
      ),
    ),
  ];
  const declaredContainers = projectOf(workload) === undefined ? undefined : composeContainers(workload);
  const hasSeveralReplicas = (replicasOf(object) || replicasOf(lastApplied(object) ?? {})) > 1;
  const pods = sameNamespace.flatMap((one) => (isKind(one, "Pod") ? [one.object] : []));
  const knownOf = ({ name: service, image = "" }: Container): KnownFacts => {
    const { postgresImage, recipe } =
      stored.find((one) => one.name === service && one.image === image)?.description ?? {};
    // Without a version, it was only expected, and never read from the image.
    const read = postgresImage?.major === undefined ? undefined : postgresImage;
    return { recipe, postgresImage: merged(read, reportedImageOf(object, image, pods)) };
  };
  return containersOf(object)
    .filter((container) => declaredContainers === undefined || Object.hasOwn(declaredContainers, container.name ?? ""))
    .map((container) => ({
      name: container.name ?? "",
      workload: name,
      namespace,
      image: String(container.image ?? ""),
      description: describeService(
        object,
        container,
        knownOf(container),
        writesToVolume(mountsOf(workload, container)),
      ),
      mounts: mountsOf(workload, container),
      ...(hasSeveralReplicas ? { isScaled: hasSeveralReplicas } : {}),
      ports: [workload, ...kubernetesServices].flatMap((one) => externalPortsOf(one.object)).sort(),
      routes: ingresses.flatMap((one) => routesOf(one.object)).sort(),
      restrictions: restrictions.toSorted(),
      variables: [...variablesOf(container, namespace, sameNamespace)].flatMap(([key, value]) =>
        value === "" ? [] : [key],
      ),
    }));
}
