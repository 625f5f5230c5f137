/**
 * Grants an agent permissions beyond those of a kubelet (api/rbac/node_authorizer.ts). An agent needs them because it
 * also runs the proxy, DNS, NetworkPolicy enforcement and a volume provisioner. restriction.ts limits an agent's writes
 * to the agent's own objects.
 */

import type { Attributes, Authorizer, Decision, EffectiveRules, ResourceAttributes } from "../../api/authorization.ts";
import { agentNameOf } from "../../api/rbac/node_authorizer.ts";
import type { NodeIndex } from "../../api/rbac/node_index.ts";
import { allow, eventsRule, readVerbs } from "../../api/rbac/rule_builders.ts";
import { ruleAllows } from "../../api/rbac/rules.ts";
import { dnsConfigMapNames } from "../../proxy/observed_dns.ts";
import { keptImagesConfigMap } from "../../wherry_api/deploy/kept_images.ts";
import type { ImageGrants } from "./image_grants.ts";
import type { AgentRegistry } from "./registry.ts";

/** The rules that apply to every agent. None of these resources holds credentials. */
const rules = [
  allow(readVerbs, "", "nodes namespaces services persistentvolumes persistentvolumeclaims"),
  allow(readVerbs, "discovery.k8s.io", "endpointslices"),
  allow(readVerbs, "networking.k8s.io", "ingresses ingressclasses networkpolicies"),
  allow(readVerbs, "gateway.networking.k8s.io", "gatewayclasses gateways httproutes grpcroutes referencegrants"),
  allow(readVerbs, "gateway.networking.k8s.io", "tlsroutes tcproutes udproutes listenersets backendtlspolicies"),
  allow(readVerbs, "traefik.io", "ingressroutes middlewares"),
  allow(readVerbs, "storage.k8s.io", "storageclasses"),
  eventsRule,
  allow("create update patch delete", "", "persistentvolumes"),
  allow("create update", "", "persistentvolumeclaims"),
  allow("update", "", "persistentvolumeclaims/status"),
  allow("get create update", "storage.k8s.io", "csistoragecapacities"),
].map((rule) => rule());

const systemConfigMaps: readonly string[] = [...dnsConfigMapNames, keptImagesConfigMap.name];

export interface AgentAuthorizerOptions {
  readonly registry: Pick<AgentRegistry, "get">;
  readonly index: NodeIndex;
  readonly imageGrants: ImageGrants;
  /**
   * Whether the ConfigMap is referenced by an Ingress or Gateway that Wherry serves. For Secrets, see route_secrets.ts.
   */
  isConfigMapUsedByRoutes(namespace: string, name: string): boolean;
}

export class AgentAuthorizer implements Authorizer {
  readonly #options: AgentAuthorizerOptions;

  constructor(options: AgentAuthorizerOptions) {
    this.#options = options;
  }

  decide(attributes: Attributes): Decision {
    const agent = agentNameOf(attributes.identity);
    if (agent === undefined || "path" in attributes) return { allowed: false };
    return {
      allowed: rules.some((rule) => ruleAllows(rule, attributes)) || this.#allowsSpecificObject(agent, attributes),
    };
  }

  #allowsSpecificObject(agent: string, attributes: ResourceAttributes): boolean {
    const { registry, index, imageGrants, isConfigMapUsedByRoutes } = this.#options;
    const { verb, group, resource, subresource, namespace = "", name = "" } = attributes;
    if (subresource) return false;
    const isRead = verb === "get" || verb === "list" || verb === "watch";
    const isUsedByRoutes = () => registry.get(agent)?.ingress === true && isConfigMapUsedByRoutes(namespace, name);
    switch (`${group}/${resource}`) {
      case "/configmaps":
        return isRead && ((namespace === "kube-system" && systemConfigMaps.includes(name)) || isUsedByRoutes());
      case "coordination.k8s.io/leases":
        // Leases record which node holds each load balancer address.
        return isRead && namespace === "kube-system";
      case "apps/deployments":
        // If the image of a Docker Compose service declares volumes, the agent switches the service's Deployment to the
        // Recreate strategy. It needs get and patch for that.
        return (verb === "get" || verb === "patch") && index.runsComposeService(agent, namespace, name);
      case "wherry/images":
        return verb === "get" && (index.needsImage(agent, name) || imageGrants.allows(agent, name));
      default:
        return false;
    }
  }

  rulesOf(): EffectiveRules {
    return { rules: [], problems: [] };
  }
}
