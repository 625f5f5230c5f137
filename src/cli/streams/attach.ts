import { query, resourcePath } from "../../client/rest/api_connection.ts";
import { readObject } from "../../client/rest/object.ts";
import { sleep } from "../../env/clock.ts";
import type { ContainerState } from "../../kinds/core/pod/status.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { Cli } from "../cli.ts";
import { channelProtocols, type StreamOptions, streamContainer, streamQuery } from "./container_stream.ts";

export interface AttachTarget {
  readonly namespace: string;
  readonly pod: string;
  readonly container: string;
  /** Whether the container has terminated and will not restart. */
  hasTerminated(pod: Observed<Pod>): boolean;
}

export function containerState(pod: Observed<Pod>, container: string): DeepReadonly<ContainerState> | undefined {
  const { containerStatuses = [], ephemeralContainerStatuses = [] } = pod.status;
  return [...containerStatuses, ...ephemeralContainerStatuses].find(({ name }) => name === container)?.state;
}

/**
 * Waits for a new container to start, and attaches the terminal until it exits. If it has already exited, prints its
 * log instead.
 */
export async function attachWhenRunning(cli: Cli, target: AttachTarget, options: StreamOptions): Promise<void> {
  const { api } = await cli.session();
  const { terminal } = cli.env;
  const { namespace, container, hasTerminated } = target;
  const pod = await waitForPod(
    cli,
    target,
    (current) => containerState(current, container)?.running !== undefined || hasTerminated(current),
  );
  if (!hasTerminated(pod)) {
    if (options.tty) await cli.warn("If you don't see a command prompt, try pressing enter.");
    const path = resourcePath(podKind, namespace, target.pod, "attach");
    try {
      await streamContainer(
        await api.webSocket(path, streamQuery(container, options), channelProtocols),
        terminal,
        options,
      );
      return;
    } catch (error) {
      // BadRequest means that the container has exited in the meantime.
      if (!(error instanceof StatusError) || error.reason !== "BadRequest") throw error;
    }
  }
  const path = resourcePath(podKind, namespace, target.pod, "log");
  for await (const chunk of await api.stream({ method: "GET", path, query: query({ container }), accept: "*/*" }))
    await terminal.write(chunk);
}

/** Polls the pod until `condition` holds, and returns the pod. */
export async function waitForPod(
  cli: Cli,
  { namespace, pod: name }: Pick<AttachTarget, "namespace" | "pod">,
  condition: (pod: Observed<Pod>) => boolean,
): Promise<Observed<Pod>> {
  const { api } = await cli.session();
  for (;;) {
    const pod = await readObject(api, podKind, namespace, name);
    if (condition(pod)) return pod;
    await sleep(cli.env.clock, 100);
  }
}
