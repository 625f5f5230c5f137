import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { Identity } from "../../core.ts";
import type { HttpOptions } from "../options.ts";
import { jsonResponse, pathNotFound } from "../respond.ts";

/** Images of this node for the other servers. No role opens it to anybody else: an image may hold what its pods' readers may not see. */
export async function serveImage(options: HttpOptions, identity: Identity, request: Request): Promise<Response> {
  if (!identity.groups.includes("system:wherry:servers"))
    throw new StatusError(
      403,
      "Forbidden",
      `only the cluster's servers can download images; "${identity.name}" is not a server`,
      {},
    );
  const query = new URL(request.url).searchParams;
  const [name, id] = [query.get("name") ?? "", query.get("id")];
  const images = options.images?.();
  if (id === null) {
    const offer = await images?.offer(name);
    return offer === undefined ? pathNotFound() : jsonResponse(200, { id: offer.id, isPublic: offer.isPublic });
  }
  const chunks = (await images?.archive(name, id, request.signal))?.[Symbol.asyncIterator]();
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
