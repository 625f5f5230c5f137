/**
 * Serves all pods of the cluster to agents, with only the fields that NetworkPolicy enforcement needs. Complete pods
 * would reveal the environment variables and the commands of other nodes' pods.
 */
import { jsonResponse, streamResponse } from "../../api/http/respond.ts";
import { pullStream } from "../../api/http/streams/pull_stream.ts";
import type { Client, WatchEvent } from "../../client/client.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";

/** Retains only the fields that policy/policy_pod.ts reads. */
function withPolicyFieldsOnly({ metadata, spec, status }: Observed<Pod>) {
  const { namespace, name, uid, resourceVersion, labels } = metadata;
  const containers = [...spec.containers, ...(spec.initContainers ?? [])].map(({ name, ports }) => ({ name, ports }));
  return {
    metadata: { namespace, name, uid, resourceVersion, labels },
    spec: { nodeName: spec.nodeName, hostNetwork: spec.hostNetwork, containers },
    status: { phase: status.phase, podIP: status.podIP },
  };
}

const watchEventLine = (type: string, object: unknown) => Buffer.from(`${JSON.stringify({ type, object })}\n`);

/** Responds to a list or watch request for pods, in the Kubernetes API's format. */
export async function servePolicyPods(client: Client, query: URLSearchParams): Promise<Response> {
  if (query.get("watch") !== "true") {
    const page = await client.list(podKind, { limit: 500, continue: query.get("continue") ?? undefined });
    const metadata = { resourceVersion: page.resourceVersion, continue: page.continue };
    return jsonResponse(200, { metadata, items: page.items.map(withPolicyFieldsOnly) });
  }
  const watch = new AbortController();
  const options = { resourceVersion: query.get("resourceVersion") ?? undefined, allowWatchBookmarks: true };
  return streamResponse(
    pullStream<WatchEvent<Pod>>({
      source: client.watch(podKind, options, watch.signal),
      encode: (event) =>
        event.type === "BOOKMARK"
          ? watchEventLine(event.type, { metadata: { resourceVersion: event.resourceVersion } })
          : watchEventLine(event.type, withPolicyFieldsOnly(event.object)),
      encodeError: (error) => watchEventLine("ERROR", error instanceof StatusError ? error.toStatus() : {}),
      release: () => watch.abort(),
    }),
  );
}
