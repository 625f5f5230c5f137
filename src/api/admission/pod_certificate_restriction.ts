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
    const find = async (kind: AnyKind, name: string) =>
      (await this.#storage.get(objectKey(kind, kind.namespaced ? namespace : undefined, name)))?.object;
    const podName = `"${namespace}/${spec.podName}"`;
    const storedPod = await find(podKind, spec.podName);
    const pod = storedPod && checkObject(podKind, storedPod).object;
    // A missing pod and a pod on another node get the same message, so that a node cannot probe for other nodes' pods.
    if (pod?.spec?.nodeName !== node)
      return `pod ${podName} is not running on node "${node}" named in the PodCertificateRequest`;
    if (isMirrorPod(pod)) return `pod ${podName} is a mirror pod`;
    const account = pod.spec.serviceAccountName || "default";
    if (spec.serviceAccountName !== account)
      return `PodCertificateRequest for pod ${podName} contains serviceAccountName ("${spec.serviceAccountName}") that differs from running pod ("${account}")`;
    const uids = [
      ["pod", spec.podUID, storedPod],
      ["node", spec.nodeUID, await find(nodeKind, node)],
      ["service account", spec.serviceAccountUID, await find(serviceAccountKind, account)],
    ] as const;
    for (const [what, uid, actual] of uids)
      if (uid !== actual?.metadata.uid)
        return `PodCertificateRequest for pod ${podName} names ${what} UID "${uid}", which is not the UID of the current ${what}`;
    const sources = (pod.spec.volumes ?? []).flatMap(({ projected }) => projected?.sources ?? []);
    if (sources.some(({ podCertificate }) => podCertificate?.signerName === spec.signerName)) return undefined;
    // None of the pod's volumes names this signer, but RBAC can still allow the node to use the signer.
    const verb = "request-serviceaccounts-podcertificate-signer";
    const resource = spec.signerName.replaceAll("/", ":");
    const { group } = podCertificateRequestKind;
    return this.#authorizer.decide({ identity, verb, group, resource, namespace, name: account }).allowed
      ? undefined
      : `pod ${podName} does not mount a podCertificate projected volume for signer "${spec.signerName}"`;
  }
}
