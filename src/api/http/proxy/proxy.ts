/** pods/proxy, services/proxy and nodes/proxy: forwards any request to the target and returns its response. */

import { wantsUpgrade } from "../../../env/hop_by_hop.ts";
import type { Peer, ProtocolSwitch } from "../../../env/http.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { authorize } from "../../authorization.ts";
import type { HttpOptions } from "../options.ts";
import type { ResourceRequest } from "../resource_routes.ts";
import { methodNotAllowed } from "../respond.ts";
import { reverseProxy } from "./reverse_proxy.ts";
import { rewriteResponse } from "./rewrite.ts";
import { proxyTarget } from "./target.ts";

const verbsByMethod: Readonly<Record<string, string>> = {
  GET: "get",
  HEAD: "get",
  OPTIONS: "get",
  POST: "create",
  PUT: "update",
  PATCH: "patch",
  DELETE: "delete",
};

export function isProxyPath({ group, plural, subresource }: ResourceRequest["path"]): boolean {
  return group === "" && subresource === "proxy" && (plural === "pods" || plural === "services" || plural === "nodes");
}

export async function serveProxy(
  options: HttpOptions,
  resource: ResourceRequest,
  peer: Peer,
): Promise<Response | ProtocolSwitch> {
  const { request, url, path, identity } = resource;
  const { plural, namespace, name, subresource } = path;
  const verb = verbsByMethod[request.method];
  if (verb === undefined) throw methodNotAllowed();
  await authorize(options.authorizer, { identity, verb, group: "", resource: plural, subresource, namespace, name });
  const target = await proxyTarget(options, resource, options.random.fraction());

  // The prefix is /api/v1/nodes/NAME/proxy (5 segments) or /api/v1/namespaces/NAMESPACE/PLURAL/NAME/proxy (7).
  const { prefix, rest } = splitPath(url.pathname, namespace === undefined ? 5 : 7);
  // Redirect ".../proxy" to ".../proxy/". Without the slash, a page's relative links would resolve outside the proxy
  // path.
  if (rest === "" && (request.method === "GET" || request.method === "HEAD") && !wantsUpgrade(request))
    return new Response(null, { status: 301, headers: { location: `${prefix}/${url.search}` } });
  const { group, version } = path;
  const kind = `${resource.kind.kind}ProxyOptions`;
  // Run admission for the CONNECT operation.
  await options.core.connect({
    identity,
    resource: { group, version, plural },
    namespace,
    name,
    subresource,
    options: { kind, path: rest },
  });
  const pathAndQuery = `${rest === "" ? "/" : rest}${url.search}`;
  if ("kubeletNodeName" in target) return forwardToKubelet(options, target.kubeletNodeName, request, pathAndQuery);

  const { origin } = target;
  const context = { prefix, upstreamHost: new URL(origin).host, requestHost: url.host };
  return reverseProxy(options.relay, request, {
    url: origin + pathAndQuery,
    // As in Kubernetes, pod certificates are not verified, because there is no known name or CA.
    ...(origin.startsWith("https:") ? { tls: { insecureSkipVerify: true } } : {}),
    clientAddress: peer.address,
    headers: [
      ["x-forwarded-uri", `${prefix}${rest}`],
      // Links can be rewritten only in an uncompressed page.
      ...(request.headers.get("accept")?.includes("text/html") ? [["accept-encoding", "identity"] as const] : []),
    ],
    rewrite: (response) => rewriteResponse(response, context),
  });
}

async function forwardToKubelet(
  options: HttpOptions,
  nodeName: string,
  request: Request,
  pathAndQuery: string,
): Promise<Response> {
  const kubelet = options.kubelets(nodeName);
  if (!kubelet)
    throw new StatusError(
      503,
      "ServiceUnavailable",
      `error trying to reach service: the kubelet of node ${JSON.stringify(nodeName)} cannot be reached`,
    );
  return kubelet.serve(request.method, pathAndQuery, request.signal);
}

/** Splits the path after `count` segments, and preserves the client's escaping. */
function splitPath(pathname: string, count: number): { readonly prefix: string; readonly rest: string } {
  let end = 0;
  for (let segment = 0; segment < count; segment++) {
    while (pathname[end] === "/") end++;
    while (end < pathname.length && pathname[end] !== "/") end++;
  }
  return { prefix: pathname.slice(0, end), rest: pathname.slice(end) };
}
