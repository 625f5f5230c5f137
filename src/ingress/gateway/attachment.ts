import { gatewayGroup } from "../../kinds/gateway/gateway_kind.ts";
import type { ParentRef, Route } from "../../kinds/gateway/route.ts";
import type { Observed } from "../../kinds/kind.ts";
import { matchesSelector } from "../../kinds/meta/label_selector.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { type Finding, fails, type GatewayObjects, holds } from "./gateway_objects.ts";
import type { LiveListener } from "./listeners.ts";

export interface Attachment {
  /** The listeners, with the hosts that each has in common with the route. "" means every host. */
  readonly listeners: readonly { readonly listener: LiveListener; readonly hosts: readonly string[] }[];
  readonly accepted: Finding;
}

/** Whether all that fits `host` fits `pattern` too. "*.example.com" stands for one label or more. */
export function coversHost(pattern: string, host: string): boolean {
  return pattern === "" || pattern === host || (pattern.startsWith("*.") && host.endsWith(pattern.slice(1)));
}

/** What fits both; undefined: nothing does. */
function common(a: string, b: string): string | undefined {
  if (coversHost(a, b)) return b;
  return coversHost(b, a) ? a : undefined;
}

/** To which listeners of one Gateway a route belongs by one of its parentRefs, or why to none. */
export function attach<Rule>(
  route: Observed<Route<Rule>>,
  kind: string,
  parent: DeepReadonly<ParentRef>,
  listeners: readonly LiveListener[],
  objects: GatewayObjects,
): Attachment {
  const none = (reason: string, message: string): Attachment => ({
    listeners: [],
    accepted: fails("Accepted", reason, message),
  });
  const named = listeners.filter(
    ({ spec }) =>
      (parent.sectionName === undefined || spec.name === parent.sectionName) &&
      (parent.port === undefined || spec.port === parent.port),
  );
  if (named.length === 0) return none("NoMatchingParent", "the Gateway has no listener with that sectionName and port");
  const open = named.filter(
    (listener) =>
      listener.isAccepted &&
      listener.kinds.some((one) => one.kind === kind && (one.group ?? gatewayGroup) === gatewayGroup) &&
      allowsNamespace(listener, route.metadata.namespace ?? "", objects),
  );
  if (open.length === 0)
    return none(
      "NotAllowedByListeners",
      "no listener allows routes of this kind from this namespace: check the listeners' allowedRoutes",
    );
  const wanted = (route.spec.hostnames ?? []).map((host) => host.toLowerCase());
  const fitting = open.flatMap((listener) => {
    const hosts = (wanted.length === 0 ? [""] : wanted).flatMap((host) => common(listener.hostname, host) ?? []);
    return hosts.length === 0 ? [] : [{ listener, hosts: [...new Set(hosts)] }];
  });
  if (fitting.length === 0)
    return none("NoMatchingListenerHostname", `no listener has a hostname that matches ${wanted.join(", ")}`);
  return { listeners: fitting, accepted: holds("Accepted") };
}

function allowsNamespace({ gateway, spec }: LiveListener, namespace: string, objects: GatewayObjects): boolean {
  const { from = "Same", selector } = spec.allowedRoutes?.namespaces ?? {};
  if (from === "All") return true;
  if (from === "Same") return namespace === gateway.metadata.namespace;
  try {
    return matchesSelector(selector, objects.namespaceLabels(namespace));
  } catch {
    // An operator that nobody knows: the definitions let it pass.
    return false;
  }
}
