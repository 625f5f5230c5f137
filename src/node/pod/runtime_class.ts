/** A pod's RuntimeClass: which of Docker's runtimes runs its containers, and what that means for its network. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { runtimeClassKind } from "../../kinds/node/runtime_class.ts";
import { ConfigError } from "../container/environment.ts";
import type { ObservedSandbox } from "../container/runtime.ts";
import { runningSandbox } from "./actions.ts";
import type { PodContext } from "./worker_context.ts";

/** A sandbox label, so that a pod keeps its handler if its RuntimeClass is deleted or replaced. */
export const handlerLabel = "io.wherry.runtime-handler";

/** Resolves to undefined for the default runtime. Rejects with ConfigError if the RuntimeClass does not exist. */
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
 * A runtime with its own network stack, such as gVisor, moves the pod's address out of the pod's network namespace.
 * Resolves to whether that has happened, and whether the container that took it is still running.
 */
export async function addressState(
  podContext: PodContext,
  sandbox: ObservedSandbox | undefined,
): Promise<"present" | "held" | "lost"> {
  const address = sandbox?.podAddress?.split("/")[0];
  if (!podContext.pod?.spec.runtimeClassName || sandbox?.pid === undefined || address === undefined) return "present";
  const table = await podContext.context.files.readFile(`/proc/${sandbox.pid}/net/fib_trie`, 65_536);
  if (table === undefined || new TextDecoder().decode(table).includes(`-- ${address}\n`)) return "present";
  const isInUse = podContext
    .observation()
    .containers.some((one) => one.state === "running" && one.sandboxId === sandbox.id);
  return isInUse ? "held" : "lost";
}

/**
 * Makes sure that the next container to start finds the pod's address. Rejects with ConfigError if another container
 * holds it, because the next one would run without a network.
 */
export async function ensurePodAddress(podContext: PodContext, pod: Observed<Pod>): Promise<void> {
  if (!pod.spec.runtimeClassName) return;
  const { observed, podNetwork } = podContext.context;
  await observed.refresh(podContext.identity.uid);
  const sandbox = runningSandbox(podContext.observation());
  const state = await addressState(podContext, sandbox);
  if (state === "lost") await podNetwork.attach(podContext.identity.uid, sandbox?.pid ?? 0, sandbox?.podAddress ?? "");
  if (state === "held")
    throw new ConfigError(
      `the runtime of RuntimeClass "${pod.spec.runtimeClassName}" gives the pod's network to one container at a time, ` +
        'and another container has it. For gVisor, add "--network=host" to its runtimeArgs in daemon.json',
    );
}
