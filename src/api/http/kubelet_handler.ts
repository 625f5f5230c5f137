/**
 * Serves the kubelet's HTTPS port, which monitoring tools scrape. Clients authenticate in the same way as with the API
 * server, and need permission for nodes/metrics, nodes/stats and so on. Pod logs and streams are served only by the API
 * server.
 */

import type { HttpHandler } from "../../env/http.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import type { ResourceAttributes } from "../authorization.ts";
import type { Identity } from "../core.ts";
import { agentsGroup } from "../rbac/node_authorizer.ts";
import { type Authenticator, anonymous } from "./authentication.ts";
import { textResponse } from "./respond.ts";

export interface KubeletHandlerOptions {
  readonly nodeName: string;
  readonly authenticate: Authenticator;
  readonly isAllowed: (attributes: ResourceAttributes) => Promise<boolean>;
  readonly kubelet: () => KubeletLink | undefined;
}

/**
 * For each path, the subresources of `nodes` that grant access to it. Permission for any one of the subresources is
 * enough.
 */
const subresourcesByPath: readonly (readonly [path: RegExp, subresources: readonly string[]])[] = [
  [/^\/metrics(\/|$)/, ["metrics"]],
  [/^\/stats(\/|$)/, ["stats"]],
  [/^\/healthz(\/|$)/, ["healthz", "proxy"]],
  [/^\/configz$/, ["configz", "proxy"]],
  [/^\/(running)?pods\/?$/, ["pods", "proxy"]],
];

const verbsByMethod: Readonly<Record<string, string>> = {
  GET: "get",
  HEAD: "get",
  POST: "create",
  PUT: "update",
  DELETE: "delete",
};

export function createKubeletHandler(options: KubeletHandlerOptions): HttpHandler {
  const { authenticate, isAllowed, nodeName: name, kubelet } = options;
  const respond = async (request: Request, identity: Identity): Promise<Response> => {
    const url = new URL(request.url);
    const acceptedSubresources = subresourcesByPath.find(([path]) => path.test(url.pathname))?.[1] ?? ["proxy"];
    const verb = verbsByMethod[request.method] ?? request.method.toLowerCase();
    let hasAccess = false;
    for (const subresource of acceptedSubresources)
      hasAccess ||= await isAllowed({ identity, verb, group: "", resource: "nodes", subresource, name });
    if (!hasAccess) {
      const deniedAccess = `verb=${verb}, resource=nodes, subresource(s)=[${acceptedSubresources.join(" ")}]`;
      return textResponse(403, `Forbidden (user=${identity.name}, ${deniedAccess})\n`);
    }
    const link = kubelet();
    if (link === undefined) return textResponse(503, "the kubelet is not running yet\n");
    return link.serve(request.method, url.pathname + url.search, request.signal);
  };
  return {
    async fetch(request, peer) {
      // Agents do not need this port. One that was removed from the cluster would otherwise keep its access, because
      // this port does not check for removal.
      if (peer.certificate?.organizations.includes(agentsGroup)) return textResponse(401, "Unauthorized");
      try {
        const identity = await authenticate(request, peer);
        // Anonymous requests are disabled, as is usual for kubelets.
        if (identity === undefined || identity.name === anonymous.name) return textResponse(401, "Unauthorized");
        return await respond(request, identity);
      } catch (error) {
        if (error instanceof StatusError) return textResponse(error.code, error.message);
        throw error;
      }
    },
    upgrade: async () => textResponse(400, "pod streams are served by the API server, not on the kubelet port\n"),
  };
}
