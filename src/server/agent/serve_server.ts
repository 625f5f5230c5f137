import type { NodeOperations } from "../../additions/rpc/handlers.ts";
import type { KubeletLink } from "../../additions/wherry_api/node/kubelet_link.ts";
import type { TunnelStream } from "../../protocols/tunnel/tunnel_stream.ts";
import { HttpStreamHeader, serveHttpStream } from "../tunnel/http_stream.ts";
import { KubeletStreamHeader, serveKubeletStream } from "../tunnel/kubelet_stream.ts";
import { serveOperation } from "../tunnel/operation_stream.ts";

/** On an agent, serves a tunnel stream that a server has opened. That server has already authorized the request. */
export function serveServer(header: unknown, stream: TunnelStream, kubelet: KubeletLink, handlers: NodeOperations) {
  const http = HttpStreamHeader.safeParse(header).data;
  if (http === undefined) return serveKubeletStream(KubeletStreamHeader.parse(header), stream, kubelet);
  return serveHttpStream(http, stream, "http://agent", (request) =>
    http.type === "volumes" ? serveOperation(handlers, request) : kubelet.serve(http.method, http.path, request.signal),
  );
}
