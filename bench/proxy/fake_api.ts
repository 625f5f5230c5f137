/** A minimal API server for kube-proxy: lists and watches of a few kinds, over plain HTTP. */
import type { EndpointSlice } from "../../src/kinds/discovery/endpoint_slice.ts";
import { type BenchObjects, nodeName } from "./services.ts";

export interface BenchApi {
  readonly port: number;
  replace(slice: EndpointSlice): void;
}

export function serveApi({ services, slices }: BenchObjects): BenchApi {
  let version = 1;
  const watchers = new Set<(line: string) => void>();
  const stamped = (object: object) => {
    const metadata = "metadata" in object ? object.metadata : {};
    return { ...object, metadata: { uid: "u", ...(metadata ?? {}), resourceVersion: String(version) } };
  };
  const node = {
    apiVersion: "v1",
    kind: "Node",
    metadata: { name: nodeName },
    spec: { podCIDR: "10.42.0.0/24" },
    status: { addresses: [{ type: "InternalIP", address: "10.42.0.1" }] },
  };
  const lists: Record<string, readonly [kind: string, apiVersion: string, items: readonly object[]]> = {
    services: ["ServiceList", "v1", services],
    endpointslices: ["EndpointSliceList", "discovery.k8s.io/v1", slices],
    nodes: ["NodeList", "v1", [node]],
    servicecidrs: ["ServiceCIDRList", "networking.k8s.io/v1", []],
  };
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    fetch(request) {
      const { pathname, searchParams } = new URL(request.url);
      if (pathname.endsWith(`/nodes/${nodeName}`)) return Response.json(stamped(node));
      const plural = pathname.split("/").at(-1) ?? "";
      const list = lists[plural];
      if (searchParams.has("sendInitialEvents"))
        return Response.json(
          { kind: "Status", apiVersion: "v1", status: "Failure", reason: "Invalid", code: 422 },
          { status: 422 },
        );
      if (searchParams.get("watch") === "true" || searchParams.get("watch") === "1") {
        const stream = new ReadableStream<string>({
          start(controller) {
            if (plural === "endpointslices") watchers.add((line) => controller.enqueue(line));
          },
        });
        return new Response(stream.pipeThrough(new TextEncoderStream()), {
          headers: { "Content-Type": "application/json" },
        });
      }
      if (list === undefined)
        return Response.json(request.method === "POST" ? {} : { kind: "List", apiVersion: "v1", items: [] });
      const [kind, apiVersion, items] = list;
      return Response.json({
        kind,
        apiVersion,
        metadata: { resourceVersion: String(version) },
        items: items.map(stamped),
      });
    },
  });
  return {
    port: server.port ?? 0,
    replace(slice) {
      version++;
      for (const notify of watchers) notify(`${JSON.stringify({ type: "MODIFIED", object: stamped(slice) })}\n`);
    },
  };
}
