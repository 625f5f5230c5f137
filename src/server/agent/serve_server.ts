import type { NodeRpcServer } from "../../cluster/rpc/handlers.ts";
import type { TunnelStream } from "../../protocols/tunnel/tunnel_stream.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import { HttpStreamHeader, serveHttpStream } from "../tunnel/http_stream.ts";
import { KubeletStreamHeader, serveKubeletStream } from "../tunnel/kubelet_stream.ts";
import { serveOperation } from "../tunnel/operation_stream.ts";

/** On an agent, serves a tunnel stream that a server has opened. That server has already authorized the request. */
export function serveStreamFromServer(
  header: unknown,
  stream: TunnelStream,
  kubelet: KubeletLink,
  handlers: NodeRpcServer,
) {
  const httpHeader = HttpStreamHeader.safeParse(header).data;
  if (httpHeader === undefined) return serveKubeletStream(KubeletStreamHeader.parse(header), stream, kubelet);
  // The header type "volumes" marks every node RPC operation, not only those for volumes.
  return serveHttpStream(httpHeader, stream, "http://agent", (request) =>
    httpHeader.type === "volumes"
      ? serveOperation(handlers, request)
      : kubelet.serve(httpHeader.method, httpHeader.path, request.signal),
  );
}
