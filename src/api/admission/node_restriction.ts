import type { Node } from "../../kinds/core/node.ts";
import { isRestrictedLabel } from "../../kinds/core/node_labels.ts";
import { isMirrorPod } from "../../kinds/core/pod/admission.ts";
import { podReferences } from "../../kinds/core/pod/references.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { KubeObject } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { isRecord } from "../../lib/record.ts";
import { changesOnlyDeclaredTaints } from "../../wherry_api/node/declared_taints.ts";
import { type Authorizer, forbiddenObjectError } from "../authorization.ts";
import { agentNameOf, nodeNameOf } from "../rbac/node_authorizer.ts";
import type { NodeIndex } from "../rbac/node_index.ts";
import { equalJson, type Fields } from "../registry/object.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { nodeCsrProblem } from "./certificate_requests.ts";

/** Limits a node to modifying its own Node, Lease and pods. The error messages are the same as in Kubernetes. */
export class NodeRestriction implements AdmissionPlugin {
  readonly name = "NodeRestriction";
  readonly #nodeIndex: NodeIndex;
  readonly #authorizer: Authorizer;

  constructor(nodeIndex: NodeIndex, authorizer: Authorizer) {
    this.#nodeIndex = nodeIndex;
    this.#authorizer = authorizer;
  }

  validate(request: AdmissionRequest): void {
    const node = nodeNameOf(request.identity);
    if (node === undefined) return;
    const problem = this.#findProblem(node, request);
    if (problem === undefined) return;
    const { group, plural } = request.kind;
    throw forbiddenObjectError({ group, resource: plural }, request.name, problem);
  }

  #findProblem(node: string, request: AdmissionRequest): string | undefined {
    const { kind, subresource, name, operation } = request;
    const quotedNode = JSON.stringify(node);
    switch (`${kind.group}/${kind.plural}`) {
      case "/pods":
        return this.#podProblem(quotedNode, node, request);
      case "/nodes":
        return name === node
          ? nodeWriteProblem(quotedNode, request)
          : `node ${quotedNode} is not allowed to modify node ${JSON.stringify(name)}`;
      case "/serviceaccounts":
        return subresource === "token" ? this.#tokenProblem(quotedNode, node, request) : undefined;
      case "certificates.k8s.io/certificatesigningrequests":
        return operation === "CREATE" ? nodeCsrProblem(node, request.object) : undefined;
      case "/persistentvolumeclaims":
        // A Wherry agent (worker node) also writes PVCs, because it provisions local volumes. The AgentRestriction
        // plugin checks those writes instead.
        if (agentNameOf(request.identity) !== undefined) return undefined;
        return subresource === "status" ? undefined : "may only update PVC status";
      case "coordination.k8s.io/leases":
        if (request.namespace !== "kube-node-lease")
          return 'can only access leases in the "kube-node-lease" system namespace';
        return name === node ? undefined : "can only access node lease with the same name as the requesting node";
      case "storage.k8s.io/csinodes":
        return name === node || operation === "DELETE"
          ? undefined
          : "can only access CSINode with the same name as the requesting node";
      default:
        return undefined;
    }
  }

  #podProblem(quotedNode: string, node: string, request: AdmissionRequest): string | undefined {
    const { operation, subresource, namespace = "", name, object, old } = request;
    const isOwnPod = this.#nodeIndex.nodeOfPod(namespace, name) === node;
    if (subresource === "eviction")
      return isOwnPod ? undefined : `node ${node} can only evict pods with spec.nodeName set to itself`;
    if (subresource === "status") {
      if (!isOwnPod) return `node ${quotedNode} can only update pod status for pods with spec.nodeName set to itself`;
      return equalJson(object?.metadata.labels, old?.metadata.labels)
        ? undefined
        : `node ${quotedNode} cannot update labels through pod status`;
    }
    if (subresource !== undefined)
      return `unexpected pod subresource "${subresource}", only 'status' and 'eviction' are allowed`;
    if (operation === "DELETE")
      return isOwnPod ? undefined : `node ${quotedNode} can only delete pods with spec.nodeName set to itself`;
    if (operation !== "CREATE")
      return `unexpected operation "${operation}", node ${quotedNode} can only create and delete mirror pods`;
    return podCreationProblem(quotedNode, node, object as DeepReadonly<Pod>);
  }

  /**
   * Checks a node's TokenRequest. The token must be bound to one of the node's pods. The token's audience must appear
   * in that pod's projected volumes, or be allowed by an RBAC role.
   */
  #tokenProblem(quotedNode: string, node: string, request: AdmissionRequest): string | undefined {
    const { namespace = "", name, identity, object } = request;
    const spec = isRecord(object?.spec) ? object.spec : {};
    const boundRef: Fields = isRecord(spec.boundObjectRef) ? spec.boundObjectRef : {};
    if (boundRef.apiVersion !== "v1" || boundRef.kind !== "Pod" || typeof boundRef.name !== "string")
      return "node requested token not bound to a pod";
    if (typeof boundRef.uid !== "string" || boundRef.uid === "")
      return "node requested token with a pod binding without a uid";
    if (this.#nodeIndex.nodeOfPod(namespace, boundRef.name) !== node)
      return `node requested token bound to a pod scheduled on a different node than ${quotedNode}`;
    const audiences: readonly unknown[] = Array.isArray(spec.audiences) ? spec.audiences : [];
    const [audience] = audiences;
    if (audiences.length > 1) return "node may only request 0 or 1 audiences";
    if (typeof audience !== "string" || this.#nodeIndex.podUsesTokenAudience(namespace, boundRef.name, audience))
      return undefined;
    const verb = "request-serviceaccounts-token-audience";
    return this.#authorizer.decide({ identity, verb, group: "", resource: audience, namespace, name }).allowed
      ? undefined
      : `audience ${JSON.stringify(audience)} not found in pod spec volume, ${identity.name} is not authorized to request tokens for this audience`;
  }
}

/**
 * Checks a pod that a node creates. It must be a mirror pod. It must not reference objects such as Secrets, because the
 * reference would give the node read access to them.
 */
function podCreationProblem(quotedNode: string, node: string, pod: DeepReadonly<Pod>): string | undefined {
  const { metadata, spec } = pod;
  if (!isMirrorPod(pod))
    return `pod does not have "kubernetes.io/config.mirror" annotation, node ${quotedNode} can only create mirror pods`;
  if (spec?.nodeName !== node) return `node ${quotedNode} can only create pods with spec.nodeName set to itself`;
  const [owner, ...otherOwners] = metadata?.ownerReferences ?? [];
  if (owner?.apiVersion !== "v1" || owner.kind !== "Node" || owner.name !== node || otherOwners.length > 0)
    return `node ${quotedNode} can only create pods with an owner reference set to itself`;
  const { secrets, configMaps, claims } = podReferences(spec, metadata?.name ?? "");
  if (spec.serviceAccountName) return `node ${quotedNode} can not create pods that reference a service account`;
  if (secrets.size > 0) return `node ${quotedNode} can not create pods that reference secrets`;
  if (configMaps.size > 0) return `node ${quotedNode} can not create pods that reference configmaps`;
  const sources = (spec.volumes ?? []).flatMap(({ projected }) => projected?.sources ?? []);
  if (sources.some((source) => source.clusterTrustBundle))
    return `node ${quotedNode} can not create pods that reference clustertrustbundles`;
  if (sources.some((source) => source.podCertificate))
    return `node ${quotedNode} can not create pods that reference podcertificates`;
  return claims.size > 0 ? `node ${quotedNode} can not create pods that reference persistentvolumeclaims` : undefined;
}

/**
 * Checks a node's write to its own Node object. Labels and taints are restricted, because a node could use them to
 * attract pods and so gain access to those pods' Secrets.
 */
function nodeWriteProblem(
  quotedNode: string,
  { operation, object, old, identity }: AdmissionRequest,
): string | undefined {
  if (operation === "DELETE" || object === undefined) return undefined;
  const node = object as Node;
  const oldNode = old as DeepReadonly<Node> | undefined;
  // A standard kubelet may not change its taints. A Wherry agent may change those that come from its --node-taint
  // flags, because it reapplies the flags at every start.
  const isTaintChangeAllowed = (previousNode: DeepReadonly<Node>) =>
    agentNameOf(identity) === undefined
      ? equalJson(node.spec?.taints ?? [], previousNode.spec?.taints ?? [])
      : changesOnlyDeclaredTaints(node, previousNode);
  if (oldNode !== undefined && !isTaintChangeAllowed(oldNode))
    return `node ${quotedNode} is not allowed to modify taints`;
  // By setting an ownerReference to a nonexistent object, a node could have itself garbage-collected and then
  // re-register with other labels and taints (CVE-2025-5187).
  if (
    oldNode !== undefined &&
    !equalJson(object.metadata.ownerReferences ?? [], oldNode.metadata?.ownerReferences ?? [])
  )
    return `node ${quotedNode} is not allowed to modify ownerReferences`;
  const forbiddenLabels = changedLabels(node, oldNode).filter(isRestrictedLabel).sort();
  if (forbiddenLabels.length === 0) return undefined;
  return operation === "CREATE"
    ? `node ${quotedNode} is not allowed to set the following labels: ${forbiddenLabels.join(", ")}`
    : `is not allowed to modify labels: ${forbiddenLabels.join(", ")}`;
}

function changedLabels(updated: KubeObject, oldNode: DeepReadonly<KubeObject> | undefined): string[] {
  const a = updated.metadata?.labels ?? {};
  const b = oldNode?.metadata?.labels ?? {};
  return [...new Set([...Object.keys(a), ...Object.keys(b)])].filter((key) => a[key] !== b[key]);
}
