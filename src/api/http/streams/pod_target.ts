import { badRequest, StatusError } from "../../../kinds/meta/status_error.ts";
import type { KubeletLink, PodRef } from "../../../wherry_api/node/kubelet_request_handler.ts";
import { authorize } from "../../authorization.ts";
import { arrayAt, recordAt, stringAt } from "../codec/json_value.ts";
import type { HttpOptions } from "../options.ts";
import type { ResourceRequest } from "../resource_routes.ts";

/** The pod that a log or stream request targets. */
export interface PodTarget {
  readonly pod: unknown;
  readonly ref: PodRef;
  /** Empty if the pod is not scheduled. */
  readonly nodeName: string;
}

/** Authorizes `verb` on the pod's subresource and reads the pod. */
export async function authorizeAndReadPod(
  options: HttpOptions,
  resource: ResourceRequest,
  verb: string,
): Promise<PodTarget> {
  const { identity, path } = resource;
  const { namespace = "", name = "", subresource } = path;
  authorize(options.authorizer, {
    identity,
    verb,
    group: "",
    resource: "pods",
    subresource,
    namespace,
    name,
  });
  // A log request with resourceVersion=0 may use a stale copy of the pod. This keeps logs available while the cluster
  // has no quorum.
  const allowsStale = subresource === "log" && resource.url.searchParams.get("resourceVersion") === "0";
  const pod = await readPod(options, namespace, name, allowsStale);
  const uid = stringAt(recordAt(pod, "metadata"), "uid");
  return { pod, ref: { namespace, name, uid }, nodeName: stringAt(recordAt(pod, "spec"), "nodeName") };
}

/**
 * Reads the pod with the API server's own identity, because a user with permission for pods/log might not be allowed to
 * read the pod itself.
 */
async function readPod(options: HttpOptions, namespace: string, name: string, allowsStale: boolean): Promise<unknown> {
  if (!allowsStale && options.readPod !== undefined) return options.readPod(namespace, name);
  const { object } = await options.core.call({
    identity: { name: "system:apiserver", groups: ["system:masters"] },
    verb: "get",
    resource: { group: "", version: "v1", plural: "pods" },
    namespace,
    name,
    query: allowsStale ? { resourceVersion: "0" } : {},
  });
  return object;
}

/** The kubelet of the pod's node. */
export function kubeletOf(options: HttpOptions, { ref, nodeName }: PodTarget): KubeletLink {
  if (nodeName === "") throw badRequest(`pod ${ref.name} does not have a host assigned`);
  const kubelet = options.kubelets(nodeName);
  if (!kubelet)
    throw new StatusError(
      503,
      "ServiceUnavailable",
      `cannot reach the kubelet of node ${JSON.stringify(nodeName)}, where pod ${ref.namespace}/${ref.name} runs`,
      {},
    );
  return kubelet;
}

/** Returns the requested container, or the pod's only container. Otherwise throws with Kubernetes' message. */
export function chooseContainer({ pod, ref }: PodTarget, requestedName: string | null): string {
  const spec = recordAt(pod, "spec");
  const names = (key: string) => arrayAt(spec, key).map((container) => stringAt(container, "name"));
  const containers = names("containers");
  // List the containers in the same order as kube-apiserver's error message.
  const all = [...names("initContainers"), ...containers, ...names("ephemeralContainers")];
  if (requestedName !== null && requestedName !== "") {
    if (!all.includes(requestedName)) throw badRequest(`container ${requestedName} is not valid for pod ${ref.name}`);
    return requestedName;
  }
  const [only] = containers;
  if (containers.length === 1 && only !== undefined) return only;
  throw badRequest(`a container name must be specified for pod ${ref.name}, choose one of: [${all.join(" ")}]`);
}
