import { isMirrorPod } from "../../kinds/core/pod/admission.ts";
import { type PodReferences, podReferences } from "../../kinds/core/pod/references.ts";
import { Pod } from "../../kinds/core/pod.ts";
import { checkMessage } from "../../kinds/machinery/check.ts";
import { isRecord } from "../../lib/record.ts";
import { exactImagesOf, exactNameOf } from "../../wherry_api/deploy/exact_images.ts";
import { composeServiceOf } from "../../wherry_api/storage/image_volumes.ts";
import type { Fields, StoredObject } from "../registry/object.ts";
import { type FollowOptions, ObjectFollower, type ObjectView } from "../registry/watch/object_follower.ts";

interface IndexedPod {
  readonly uid: string;
  readonly generation: number | bigint | undefined;
  readonly namespace: string;
  readonly node: string;
  readonly references: PodReferences;
  /**
   * The pod's images, which its node may fetch. Empty for a mirror pod, because nodes create mirror pods themselves and
   * could otherwise gain access to any image.
   */
  readonly images: readonly string[];
  /**
   * The Docker Compose service that the pod runs, if any. Undefined for a mirror pod, whose metadata cannot be trusted.
   */
  readonly composeService: string | undefined;
}

const stringField = (fields: unknown, key: string): string => {
  const value = isRecord(fields) ? fields[key] : undefined;
  return typeof value === "string" ? value : "";
};

/** The parts of a PersistentVolume that determine a node's access. */
interface IndexedVolume {
  /** The namespace and name of the bound PVC. */
  readonly namespace: string;
  readonly claim: string;
  /** The CSI driver, or "". */
  readonly driver: string;
  /** The Secrets that the driver needs on the node, as "NAMESPACE/NAME". */
  readonly secrets: ReadonlySet<string>;
}

const driverSecretFields = ["nodeStageSecretRef", "nodePublishSecretRef", "nodeExpandSecretRef"];

function volumeOf(spec: unknown): IndexedVolume {
  const claim = isRecord(spec) ? spec.claimRef : undefined;
  const csi = isRecord(spec) && isRecord(spec.csi) ? spec.csi : {};
  const secrets = driverSecretFields.flatMap((field) => {
    const reference = csi[field];
    return isRecord(reference) ? [`${stringField(reference, "namespace")}/${stringField(reference, "name")}`] : [];
  });
  return {
    namespace: stringField(claim, "namespace"),
    claim: stringField(claim, "name"),
    driver: stringField(csi, "driver"),
    secrets: new Set(secrets),
  };
}

/**
 * Indexes pods by node, together with the objects that the pods refer to. The node authorizer uses it to decide what a
 * node may read.
 */
export class NodeIndex implements ObjectView {
  /** Keyed by "NAMESPACE/NAME". */
  readonly #pods = new Map<string, IndexedPod>();
  readonly #podsByNode = new Map<string, Set<IndexedPod>>();
  readonly #volumes = new Map<string, IndexedVolume>();
  /** The token audiences that each CSI driver requests. */
  readonly #audiencesByDriver = new Map<string, ReadonlySet<string>>();
  /** The node of each VolumeAttachment. */
  readonly #nodeByAttachment = new Map<string, string>();
  /** The node of each PodCertificateRequest, by "NAMESPACE/NAME". */
  readonly #nodeByCertificateRequest = new Map<string, string>();

  set(object: StoredObject): void {
    const { kind, metadata, spec } = object as StoredObject & Readonly<Fields>;
    const { name, namespace = "", uid, generation } = metadata;
    if (kind === "PersistentVolume") {
      this.#volumes.set(name, volumeOf(spec));
      return;
    }
    if (kind === "VolumeAttachment") {
      this.#nodeByAttachment.set(name, stringField(spec, "nodeName"));
      return;
    }
    if (kind === "CSIDriver") {
      const requests = isRecord(spec) && Array.isArray(spec.tokenRequests) ? spec.tokenRequests : [];
      this.#audiencesByDriver.set(name, new Set(requests.map((request) => stringField(request, "audience"))));
      return;
    }
    const key = `${namespace}/${name}`;
    const node = stringField(spec, "nodeName");
    if (kind === "PodCertificateRequest") {
      this.#nodeByCertificateRequest.set(key, node);
      return;
    }
    const indexedPod = this.#pods.get(key);
    // Skip status-only updates, which are by far the most common change.
    if (indexedPod?.uid === uid && indexedPod.generation === generation && indexedPod.node === node) return;
    this.#removePod(key);
    const podSpec = node === "" ? undefined : checkMessage(Pod, object).object.spec;
    if (podSpec === undefined) return;
    const isMirror = isMirrorPod({ metadata });
    const containers = [
      ...podSpec.containers,
      ...(podSpec.initContainers ?? []),
      ...(podSpec.ephemeralContainers ?? []),
    ];
    const images = [
      ...containers.map(({ image }) => image),
      ...exactImagesOf(object).map(exactNameOf),
      ...(podSpec.volumes ?? []).map(({ image }) => image?.reference),
    ];
    const entry = {
      uid,
      generation,
      namespace,
      node,
      references: podReferences(podSpec, name),
      images: isMirror ? [] : images.flatMap((image) => image ?? []),
      composeService: isMirror ? undefined : composeServiceOf({ metadata })?.service,
    };
    this.#pods.set(key, entry);
    const nodePods = this.#podsByNode.get(node) ?? new Set();
    this.#podsByNode.set(node, nodePods.add(entry));
  }

  remove({ kind, metadata }: StoredObject): void {
    if (kind === "PersistentVolume") this.#volumes.delete(metadata.name);
    else if (kind === "CSIDriver") this.#audiencesByDriver.delete(metadata.name);
    else if (kind === "VolumeAttachment") this.#nodeByAttachment.delete(metadata.name);
    else if (kind === "PodCertificateRequest")
      this.#nodeByCertificateRequest.delete(`${metadata.namespace}/${metadata.name}`);
    else this.#removePod(`${metadata.namespace ?? ""}/${metadata.name}`);
  }

  #removePod(key: string): void {
    const indexedPod = this.#pods.get(key);
    if (indexedPod === undefined) return;
    this.#pods.delete(key);
    const podsOfNode = this.#podsByNode.get(indexedPod.node);
    podsOfNode?.delete(indexedPod);
    if (podsOfNode?.size === 0) this.#podsByNode.delete(indexedPod.node);
  }

  nodeOfPod(namespace: string, pod: string): string | undefined {
    return this.#pods.get(`${namespace}/${pod}`)?.node;
  }

  nodeOfCertificateRequest(namespace: string, name: string): string | undefined {
    return this.#nodeByCertificateRequest.get(`${namespace}/${name}`);
  }

  nodeOfAttachment(name: string): string | undefined {
    return this.#nodeByAttachment.get(name);
  }

  /**
   * Whether the pod needs a token for `audience`, either for a projected volume or for the CSI driver of one of its
   * volumes.
   */
  podUsesTokenAudience(namespace: string, pod: string, audience: string): boolean {
    const references = this.#pods.get(`${namespace}/${pod}`)?.references;
    if (references === undefined) return false;
    if (references.audiences.has(audience)) return true;
    const driverRequestsAudience = (driver: string) => this.#audiencesByDriver.get(driver)?.has(audience) === true;
    if ([...references.drivers].some(driverRequestsAudience)) return true;
    for (const volume of this.#volumes.values())
      if (
        volume.namespace === namespace &&
        references.claims.has(volume.claim) &&
        driverRequestsAudience(volume.driver)
      )
        return true;
    return false;
  }

  /** Whether any of the node's pods in this namespace satisfies the predicate `uses`. */
  anyPodUses(node: string, namespace: string, uses: (references: PodReferences) => boolean): boolean {
    for (const pod of this.#podsByNode.get(node) ?? [])
      if (pod.namespace === namespace && uses(pod.references)) return true;
    return false;
  }

  /** Whether a pod of the node uses exactly this image reference. */
  needsImage(node: string, image: string): boolean {
    return [...(this.#podsByNode.get(node) ?? [])].some(({ images }) => images.includes(image));
  }

  runsComposeService(node: string, namespace: string, service: string): boolean {
    const pods = [...(this.#podsByNode.get(node) ?? [])];
    return pods.some((pod) => pod.namespace === namespace && pod.composeService === service);
  }

  needsVolume(node: string, name: string): boolean {
    const volume = this.#volumes.get(name);
    return volume !== undefined && this.anyPodUses(node, volume.namespace, ({ claims }) => claims.has(volume.claim));
  }

  /** Whether the Secret is referenced by one of the node's pods, or by a PersistentVolume that such a pod uses. */
  needsSecret(node: string, namespace: string, name: string): boolean {
    if (this.anyPodUses(node, namespace, ({ secrets }) => secrets.has(name))) return true;
    for (const [volume, { secrets }] of this.#volumes)
      if (secrets.has(`${namespace}/${name}`) && this.needsVolume(node, volume)) return true;
    return false;
  }
}

export interface RunningNodeIndex {
  readonly index: NodeIndex;
  readonly loaded: Promise<void>;
  stop(): void;
}

/** Keeps a NodeIndex in sync with the store. */
export function startNodeIndex(options: FollowOptions): RunningNodeIndex {
  const index = new NodeIndex();
  const resources = [
    { group: "", plural: "pods" },
    { group: "", plural: "persistentvolumes" },
    { group: "storage.k8s.io", plural: "csidrivers" },
    { group: "storage.k8s.io", plural: "volumeattachments" },
    { group: "certificates.k8s.io", plural: "podcertificaterequests" },
  ];
  const follower = new ObjectFollower(options, resources, index);
  return { index, loaded: follower.loaded, stop: () => follower.stop() };
}
