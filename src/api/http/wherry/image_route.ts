import { StatusError } from "../../../kinds/meta/status_error.ts";
import { authorize } from "../../authorization.ts";
import type { Identity } from "../../core.ts";
import { agentNameOf } from "../../rbac/node_authorizer.ts";
import type { HttpOptions } from "../options.ts";
import { jsonResponse, pathNotFound } from "../respond.ts";

/**
 * Serves this node's container images to agents, each of which can download only the images that its pods use. Servers
 * use RPC. All other users are rejected regardless of RBAC, because downloading an image could reveal data that they
 * cannot get through its running pods.
 */
export async function serveImage(options: HttpOptions, identity: Identity, request: Request): Promise<Response> {
  const query = new URL(request.url).searchParams;
  const name = query.get("name") ?? "";
  const id = query.get("id");
  if (agentNameOf(identity) === undefined)
    throw new StatusError(
      403,
      "Forbidden",
      `only the cluster's nodes can download images; "${identity.name}" is not a node`,
      {},
    );
  authorize(options.authorizer, { identity, verb: "get", group: "wherry", resource: "images", name });
  const images = options.images?.();
  // A request without an `id` gets the image's metadata, so that the client can decide whether to download the image.
  // `content` is a digest of the layers and config, and `digest` is the registry reference (REPOSITORY@DIGEST).
  if (id === null) {
    const imageMetadata = await images?.offer(name);
    if (imageMetadata === undefined) return pathNotFound();
    const { isPublic, architecture, content, digest, layers } = imageMetadata;
    return jsonResponse(200, { id: imageMetadata.id, isPublic, architecture, content, digest, layers });
  }
  const skippedLayerCount = Number(/^\d{1,4}$/.exec(query.get("skip") ?? "")?.[0] ?? 0);
  const chunks = (await images?.archive(name, id, request.signal, skippedLayerCount))?.[Symbol.asyncIterator]();
  if (chunks === undefined) return pathNotFound();
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const next = await chunks.next();
      if (next.done) controller.close();
      else controller.enqueue(next.value);
    },
    cancel: async () => void (await chunks.return?.()),
  });
  return new Response(body, { headers: { "content-type": "application/x-tar" } });
}
