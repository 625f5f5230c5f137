import type { PodReferences } from "../../kinds/core/pod/references.ts";
import { parseFieldSelector } from "../../kinds/meta/field_selector.ts";
import { SelectorError } from "../../kinds/meta/label_selector.ts";
import { pathHoldsConfigMapRef } from "../../wherry_api/storage/path_hold.ts";
import type { Attributes, Authorizer, Decision, EffectiveRules, ResourceAttributes } from "../authorization.ts";
import type { Identity } from "../core.ts";
import type { NodeIndex } from "./node_index.ts";
import { nodeRules } from "./node_rules.ts";
import { ruleAllows } from "./rules.ts";

const nodeUserPrefix = "system:node:";
const allowed: Decision = { allowed: true };
const denied: Decision = { allowed: false };
const deny = (reason: string): Decision => ({ allowed: false, reason });

/** The identity's node name, or undefined if the identity is not a node. */
export function nodeNameOf({ name, groups }: Identity): string | undefined {
  return name.startsWith(nodeUserPrefix) && groups.includes("system:nodes")
    ? name.slice(nodeUserPrefix.length)
    : undefined;
}

/** The group of Wherry agents (worker nodes). Their additional permissions are defined in server/agent_hub/. */
export const agentsGroup = "system:wherry:agents";

/** The identity's node name, or undefined if the identity is not an agent. */
export function agentNameOf(identity: Identity): string | undefined {
  return identity.groups.includes(agentsGroup) ? nodeNameOf(identity) : undefined;
}

/**
 * Authorizes kubelets. A node can read only what its pods need, so a compromised node exposes only its own pods'
 * Secrets. NodeRestriction limits what a node can write.
 */
export class NodeAuthorizer implements Authorizer {
  readonly #rules = nodeRules.map((rule) => rule());
  readonly #index: NodeIndex;

  constructor(index: NodeIndex) {
    this.#index = index;
  }

  decide(attributes: Attributes): Decision {
    const node = nodeNameOf(attributes.identity);
    if (node === undefined || !this.#rules.some((rule) => ruleAllows(rule, attributes))) return denied;
    return "path" in attributes ? allowed : this.#restrictToOwnObjects(node, attributes);
  }

  /**
   * Checks that the requested object is related to this node. Called only after `nodeRules` has allowed the verb and
   * resource.
   */
  #restrictToOwnObjects(node: string, attributes: ResourceAttributes): Decision {
    const { group, resource, verb, name = "", subresource = "" } = attributes;
    const isRead = verb === "get" || verb === "list" || verb === "watch";
    switch (`${group}/${resource}`) {
      case "/secrets":
        return this.#allowIfNodeNeedsObject(node, attributes, (namespace) =>
          this.#index.needsSecret(node, namespace, name),
        );
      case "/configmaps":
        // A node may read its own "path holds" ConfigMap, which lists the host paths that pods must not mount while a
        // restore replaces their data.
        if (isRead && attributes.namespace === "kube-system" && name === pathHoldsConfigMapRef(node).name)
          return allowed;
        return this.#allowIfPodUses(node, attributes, ({ configMaps }) => configMaps.has(name));
      case "/persistentvolumeclaims":
        return this.#allowIfPodUses(node, attributes, ({ claims }) => claims.has(name));
      case "/persistentvolumes":
        return this.#index.needsVolume(node, name) ? allowed : denyUnrelated(node);
      case "/serviceaccounts":
        return this.#allowIfPodUses(node, attributes, ({ serviceAccount }) => serviceAccount === name);
      case "/nodes":
        if (!isRead || subresource !== "" || name === node) return allowed;
        return deny(
          name === ""
            ? `node '${node}' cannot read all nodes, only its own Node object`
            : `node '${node}' cannot read '${name}', only its own Node object`,
        );
      case "/pods":
        return isRead && subresource === "" ? this.#decidePodRead(node, attributes) : allowed;
      case "coordination.k8s.io/leases":
        if (attributes.namespace !== "kube-node-lease")
          return deny('can only access leases in the "kube-node-lease" system namespace');
        return verb === "create" || name === node
          ? allowed
          : deny("can only access node lease with the same name as the requesting node");
      case "storage.k8s.io/csinodes":
        return verb === "create" || name === node
          ? allowed
          : deny("can only access CSINode with the same name as the requesting node");
      case "storage.k8s.io/volumeattachments":
        // Also allow reading a VolumeAttachment that does not exist yet, because the kubelet polls for it and expects
        // 404 instead of 403.
        return (this.#index.nodeOfAttachment(name) ?? node) === node ? allowed : denyUnrelated(node);
      case "certificates.k8s.io/podcertificaterequests":
        // The PodCertificateRestriction admission plugin checks the contents of a new request.
        if (verb === "create") return allowed;
        if (verb === "get")
          return this.#index.nodeOfCertificateRequest(attributes.namespace ?? "", name) === node
            ? allowed
            : denyUnrelated(node);
        return selectsNode(attributes.fieldSelector ?? "", node)
          ? allowed
          : deny("can only list/watch podcertificaterequests with nodeName field selector");
      case "resource.k8s.io/resourceclaims":
        // Wherry's kubelet does not prepare ResourceClaims.
        return denyUnrelated(node);
      case "resource.k8s.io/resourceslices":
        return selectsNode(attributes.fieldSelector ?? "", node)
          ? allowed
          : deny("can only deletecollection resourceslices with spec.nodeName field selector");
      default:
        return allowed;
    }
  }

  #allowIfPodUses(
    node: string,
    attributes: ResourceAttributes,
    uses: (references: PodReferences) => boolean,
  ): Decision {
    return this.#allowIfNodeNeedsObject(node, attributes, (namespace) => this.#index.anyPodUses(node, namespace, uses));
  }

  #allowIfNodeNeedsObject(
    node: string,
    { namespace = "", name = "" }: ResourceAttributes,
    isNeeded: (namespace: string) => boolean,
  ): Decision {
    if (namespace === "") return deny("can only read namespaced object of this type");
    if (name === "") return deny("No Object name found");
    return isNeeded(namespace) ? allowed : denyUnrelated(node);
  }

  #decidePodRead(node: string, { verb, namespace = "", name = "", fieldSelector = "" }: ResourceAttributes): Decision {
    if (verb !== "get" && selectsNode(fieldSelector, node)) return allowed;
    if (name === "") return deny("can only list/watch pods with spec.nodeName field selector");
    return this.#index.nodeOfPod(namespace, name) === node ? allowed : denyUnrelated(node);
  }

  rulesOf(identity: Identity): EffectiveRules {
    const isNode = nodeNameOf(identity) !== undefined;
    return { rules: [], problems: isNode ? ["node authorizer does not support user rule resolution"] : [] };
  }
}

function denyUnrelated(node: string): Decision {
  return deny(`no relationship found between node '${node}' and this object`);
}

function selectsNode(selector: string, node: string): boolean {
  try {
    return parseFieldSelector(selector).some(
      ({ field, operator, value }) => field === "spec.nodeName" && operator === "=" && value === node,
    );
  } catch (error) {
    if (error instanceof SelectorError) return false;
    throw error;
  }
}
