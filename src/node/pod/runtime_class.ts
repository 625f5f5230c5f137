/** Resolves a pod's RuntimeClass to a Docker runtime, and handles runtimes that take over the pod's network. */

import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { runtimeClassKind } from "../../kinds/node/runtime_class.ts";
import { ConfigError } from "../container/environment.ts";
import type { ObservedSandbox } from "../container/runtime.ts";
import { mayRouteForOthers } from "../network/pod_privileges.ts";
import { runningSandbox } from "./actions.ts";
import type { PodContext } from "./worker_context.ts";

/**
 * The sandbox label that stores the runtime handler, so that a pod keeps its handler even if its RuntimeClass is
 * deleted or replaced.
 */
export const handlerLabel = "io.wherry.runtime-handler";

/**
 * Returns the pod's runtime handler, or undefined for the default runtime. Throws ConfigError if the RuntimeClass does
 * not exist.
 */
export async function runtimeHandlerOf(podContext: PodContext, pod: Observed<Pod>): Promise<string | undefined> {
  const name = pod.spec.runtimeClassName;
  if (!name) return undefined;
  const recorded = runningSandbox(podContext.observation())?.labels[handlerLabel];
  if (recorded !== undefined) return recorded;
  try {
    return (await podContext.context.client.get(runtimeClassKind, { name })).handler;
  } catch (error) {
    if (isNotFound(error)) throw new ConfigError(`RuntimeClass "${name}" not found`);
    throw error;
  }
}

/**
 * Checks whether the pod's IP is still in its network namespace. A runtime with its own network stack, such as gVisor,
 * moves the IP into that stack when a container starts. Returns:
 * - "present" if the IP is still in the namespace.
 * - "takenByContainer" if a running container has taken the IP.
 * - "lost" if a container took the IP and has since exited.
 */
export async function addressState(
  podContext: PodContext,
  sandbox: ObservedSandbox | undefined,
): Promise<"present" | "takenByContainer" | "lost"> {
  const address = sandbox?.podAddress?.split("/")[0];
  if (!podContext.pod?.spec.runtimeClassName || sandbox?.pid === undefined || address === undefined) return "present";
  const table = await podContext.context.files.readFile(`/proc/${sandbox.pid}/net/fib_trie`, 65_536);
  if (table === undefined || new TextDecoder().decode(table).includes(`-- ${address}\n`)) return "present";
  const isInUse = podContext
    .observation()
    .containers.some((one) => one.state === "running" && one.sandboxId === sandbox.id);
  return isInUse ? "takenByContainer" : "lost";
}

/**
 * Ensures that the pod's IP is in its network namespace before a container starts. Throws ConfigError if another
 * container has taken the IP, because the new container would have no network.
 */
export async function ensurePodAddress(podContext: PodContext, pod: Observed<Pod>): Promise<void> {
  if (!pod.spec.runtimeClassName) return;
  const { runtimeCache, podNetwork } = podContext.context;
  await runtimeCache.refresh(podContext.identity.uid);
  const sandbox = runningSandbox(podContext.observation());
  const state = await addressState(podContext, sandbox);
  if (state === "lost")
    await podNetwork.attach(podContext.identity.uid, sandbox?.pid ?? 0, sandbox?.podAddress ?? "", {
      mayRouteForOthers: mayRouteForOthers(pod),
    });
  if (state === "takenByContainer")
    throw new ConfigError(
      `the runtime of RuntimeClass "${pod.spec.runtimeClassName}" gives the pod's network to one container at a time, ` +
        'and another container has it. For gVisor, add "--network=host" to its runtimeArgs in daemon.json',
    );
}
