import { podCertificateRequestKind } from "../../kinds/certificates/pod_certificate_request.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { isMirrorPod } from "../../kinds/core/pod/admission.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { serviceAccountKind } from "../../kinds/core/service_account.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { checkObject } from "../../kinds/machinery/check.ts";
import type { Authorizer } from "../authorization.ts";
import { nodeNameOf } from "../rbac/node_authorizer.ts";
import { objectKey } from "../registry/storage/keys.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import { type AdmissionPlugin, type AdmissionRequest, admissionForbidden } from "./admission.ts";

/**
 * Implements NodeRestriction for PodCertificateRequests, so that signers can trust the fields of these requests. A
 * request from a node must name:
 * - the node itself
 * - a pod on that node, and the pod's ServiceAccount
 * - a signer that appears in the pod's projected volumes
 *
 * The UIDs in the request must match the stored objects.
 */
export class PodCertificateRestriction implements AdmissionPlugin {
  readonly name = "PodCertificateRestriction";
  readonly #storage: ObjectStorage;
  readonly #authorizer: Authorizer;

  constructor(storage: ObjectStorage, authorizer: Authorizer) {
    this.#storage = storage;
    this.#authorizer = authorizer;
  }

  validate(request: AdmissionRequest): void | Promise<void> {
    const node = request.kind === podCertificateRequestKind ? nodeNameOf(request.identity) : undefined;
    if (node === undefined) return;
    return this.#findProblem(node, request).then((problem) => {
      if (problem !== undefined) throw admissionForbidden(request, problem);
    });
  }

  async #findProblem(
    node: string,
    { operation, namespace = "", object, identity }: AdmissionRequest,
  ): Promise<string | undefined> {
    if (operation !== "CREATE") return `unexpected operation ${operation}`;
    const { spec } = checkObject(podCertificateRequestKind, object).object;
    if (spec.nodeName !== node)
      return `PodCertificateRequest.Spec.NodeName="${spec.nodeName}", which is not the requesting node "${node}"`;
    const getObject = async (kind: AnyKind, name: string) =>
      (await this.#storage.get(objectKey(kind, kind.namespaced ? namespace : undefined, name)))?.object;
    const quotedPodName = `"${namespace}/${spec.podName}"`;
    const storedPod = await getObject(podKind, spec.podName);
    const pod = storedPod && checkObject(podKind, storedPod).object;
    // A missing pod and a pod on another node get the same message, so that a node cannot probe for other nodes' pods.
    if (pod?.spec?.nodeName !== node)
      return `pod ${quotedPodName} is not running on node "${node}" named in the PodCertificateRequest`;
    if (isMirrorPod(pod)) return `pod ${quotedPodName} is a mirror pod`;
    const account = pod.spec.serviceAccountName || "default";
    if (spec.serviceAccountName !== account)
      return `PodCertificateRequest for pod ${quotedPodName} contains serviceAccountName ("${spec.serviceAccountName}") that differs from running pod ("${account}")`;
    const uidChecks = [
      ["pod", spec.podUID, storedPod],
      ["node", spec.nodeUID, await getObject(nodeKind, node)],
      ["service account", spec.serviceAccountUID, await getObject(serviceAccountKind, account)],
    ] as const;
    for (const [objectType, uid, storedObject] of uidChecks)
      if (uid !== storedObject?.metadata.uid)
        return `PodCertificateRequest for pod ${quotedPodName} names ${objectType} UID "${uid}", which is not the UID of the current ${objectType}`;
    const sources = (pod.spec.volumes ?? []).flatMap(({ projected }) => projected?.sources ?? []);
    if (sources.some(({ podCertificate }) => podCertificate?.signerName === spec.signerName)) return undefined;
    // None of the pod's volumes names this signer, but RBAC can still allow the node to use the signer.
    const verb = "request-serviceaccounts-podcertificate-signer";
    const resource = spec.signerName.replaceAll("/", ":");
    const { group } = podCertificateRequestKind;
    return this.#authorizer.decide({ identity, verb, group, resource, namespace, name: account }).allowed
      ? undefined
      : `pod ${quotedPodName} does not mount a podCertificate projected volume for signer "${spec.signerName}"`;
  }
}
