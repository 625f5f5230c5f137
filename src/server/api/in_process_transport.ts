import type { ApiCore, Identity } from "../../api/core.ts";
import type { ApiCall, Transport, TransportEvent, WatchCall } from "../../client/transport.ts";
import { copyJson } from "../../lib/json/fields.ts";

/**
 * Calls the API directly, with the same identity, authorization and admission as over HTTP, but without serialization.
 * Returned objects are shared with the API's cache. Request bodies are copied, because the API retains them.
 */
export function inProcessTransport(
  core: ApiCore,
  identity: Identity,
  fieldManager: string,
  /**
   * The Raft term in which the calling server became the leader. If set, writes are rejected once another term has
   * begun.
   */
  term?: number,
): Transport {
  return {
    async send(call: ApiCall): Promise<unknown> {
      const { object } = await core.call({
        identity,
        verb: call.verb,
        resource: call.resource,
        namespace: call.namespace,
        name: call.name,
        subresource: call.subresource,
        query: call.query ?? {},
        // Copy the body, because the caller may continue to use it, and may have built it from shared objects.
        body: copyJson(call.body),
        patchType: call.patchType,
        userAgent: fieldManager,
        term,
      });
      return object;
    },
    async *watch(call: WatchCall, signal: AbortSignal): AsyncIterable<TransportEvent> {
      const { resource, namespace, query = {} } = call;
      yield* core.watch({ identity, resource, namespace, query }, signal);
    },
  };
}

/** A component's name in managedFields. It follows Kubernetes, such as "kubelet" or "kube-controller-manager". */
export function fieldManagerOf(identityName: string): string {
  return identityName.startsWith("system:node:") ? "kubelet" : identityName.replace(/^system:/, "");
}

/** The identity with which a Wherry component calls the API. */
export function componentIdentity(name: string, ...groups: string[]): Identity {
  return { name, groups: [...groups, "system:authenticated"] };
}
