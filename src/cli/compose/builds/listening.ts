/**
 * Checks whether the services that are built from source actually listen on the port that they declare. A rolling
 * update waits for that port to open, so it would never finish for a service that does not listen.
 */

import type { Bundle } from "../../../additions/deploy/bundle.ts";
import type { Manifest } from "../../../additions/deploy/manifest.ts";
import { candidateProbePort } from "../../../additions/deploy/plan/rolling_updates.ts";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { Cli } from "../../cli.ts";
import { type Container, listContainers, specOf } from "../containers.ts";
import type { TargetProject } from "../target.ts";

const timeoutMs = 3000;

export async function findListeningWorkloads(
  cli: Cli,
  deployment: { readonly target: TargetProject; readonly bundle: Bundle; readonly workloads: readonly Manifest[] },
): Promise<string[]> {
  const candidates = deployment.workloads.flatMap((workload) => {
    const port = candidateProbePort(deployment.bundle, workload);
    return port === undefined ? [] : { name: workload.name, port };
  });
  if (candidates.length === 0) return [];
  const containers = await listContainers(cli, deployment.target);
  const checks = candidates.map(async ({ name, port }) => {
    const running = containers.find((one) => one.name === name && one.isReady && one.state === "running");
    if (running === undefined) return [];
    const hasPassedProbe = specOf(running)?.startupProbe?.tcpSocket?.port === port;
    return hasPassedProbe || (await respondsToHttp(cli, running, port)) ? [name] : [];
  });
  return (await Promise.all(checks)).flat();
}

/**
 * Sends a request through the pod's `proxy` subresource, which connects to the pod's IP address as a probe does. A
 * port-forward is not used, because it would also succeed for a server that listens only on loopback.
 */
async function respondsToHttp(cli: Cli, { pod: { metadata } }: Container, port: number): Promise<boolean> {
  const { api } = await cli.session();
  const path = `${resourcePath(podKind, metadata.namespace, metadata.name)}:${port}/proxy/`;
  const controller = new AbortController();
  const timer = cli.env.clock.schedule(timeoutMs, () => controller.abort());
  try {
    const request = { method: "HEAD", path, headers: new Headers(), body: null, signal: controller.signal };
    const { status, body } = await api.relay(request);
    await body?.cancel();
    // These codes may come from the API server instead of the pod, for example if the user lacks permission or the port
    // is closed. They do not prove that the pod is listening.
    return ![403, 429, 502, 503].includes(status);
  } catch {
    return false;
  } finally {
    timer.cancel();
  }
}
