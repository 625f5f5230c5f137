/** The kubelet's HTTP API, reached through nodes/proxy: health, configuration, pods, resource usage and images. */

import { type Pod, podKind } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import { type ConfigzSources, configz } from "./configz.ts";
import type { ContainerRuntime } from "./container/runtime.ts";
import { handleImagesRequest } from "./images/images_route.ts";
import type { ImageOrigins } from "./images/origins.ts";
import type { KubeletStats } from "./metrics/kubelet_stats.ts";

export interface KubeletApiSources {
  pods(): readonly Observed<Pod>[];
  readonly stats: KubeletStats;
  readonly runtime: Pick<ContainerRuntime, "imageStatus" | "list" | "listImages" | "version">;
  /** The node's record of the images that Wherry pulled. */
  readonly origins: ImageOrigins;
  readonly config: ConfigzSources;
  readonly architecture: string;
}

export async function handleKubeletRequest(
  method: string,
  pathAndQuery: string,
  { pods, stats, runtime, origins, config, architecture }: KubeletApiSources,
): Promise<Response> {
  const url = new URL(pathAndQuery, "http://kubelet");
  const { pathname } = url;
  const isRead = method === "GET" || method === "HEAD";
  if (pathname === "/healthz" && isRead) return new Response("ok", { headers: { "content-type": "text/plain" } });
  if (pathname === "/configz" && isRead)
    return Response.json(configz(config, await runtime.version().catch(() => undefined)));
  if (pathname === "/pods" || pathname === "/pods/") {
    if (!isRead) return new Response("405: Method Not Allowed\n", { status: 405 });
    const { apiVersion } = podKind;
    return Response.json({ kind: "PodList", apiVersion, metadata: {}, items: pods() });
  }
  if ((pathname === "/runningpods" || pathname === "/runningpods/") && isRead)
    return Response.json({ kind: "PodList", apiVersion: "v1", metadata: {}, items: await runningPods(runtime) });
  if (pathname === "/wherry/v1/images")
    return handleImagesRequest(method, url.searchParams, runtime, origins, architecture);
  const response = isRead ? await stats.handle(url) : undefined;
  if (response !== undefined) return response;
  return new Response("404 page not found\n", { status: 404, headers: { "content-type": "text/plain" } });
}

/** The pods that have a running sandbox or container, as the runtime knows them. */
async function runningPods(runtime: KubeletApiSources["runtime"]): Promise<Pod[]> {
  const { sandboxes, containers } = await runtime.list();
  const running = [...sandboxes, ...containers].filter(({ state }) => state === "running");
  return [...new Map(running.map(({ pod }) => [pod.uid, pod])).values()].map(({ name, namespace, uid }) => {
    const own = containers.filter(({ pod, state }) => pod.uid === uid && state === "running");
    return {
      metadata: { name, namespace, uid },
      spec: { containers: own.map(({ name, image }) => ({ name, image })) },
    };
  });
}
