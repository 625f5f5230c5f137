/** Stops the containers of one pod: preStop hook, SIGTERM, grace period. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isSidecar } from "../pod/actions.ts";
import { containerSpec, type PodContext } from "../pod/worker_context.ts";
import { gracePeriodLabel } from "./config.ts";
import type { AnyContainer } from "./environment.ts";
import { runHook } from "./lifecycle_hook.ts";

/** The minimum time between SIGTERM and SIGKILL after a preStop hook, even if the hook used up the grace period. */
const minGraceAfterHookMs = 2000;
/** A sidecar gets at least this long to stop, even if other containers have used up the pod's grace period. */
const minSidecarGraceSeconds = 2;

export async function stopContainer(
  podContext: PodContext,
  pod: Observed<Pod> | undefined,
  spec: AnyContainer | undefined,
  id: string,
  graceSeconds?: number | bigint,
): Promise<void> {
  const { runtime, clock } = podContext.context;
  const graceMs = 1000 * Number(graceSeconds ?? pod?.spec.terminationGracePeriodSeconds ?? 30);
  const startedMs = clock.monotonicMs();
  const hook = spec?.lifecycle?.preStop;
  if (hook && spec && graceMs > 0) {
    const podIp = (pod && podContext.podIp(pod)) ?? "";
    const { ok, message } = await runHook(podContext, hook, spec, id, podIp, graceMs);
    if (!ok) podContext.recordEvent("Warning", "FailedPreStopHook", `PreStopHook failed: ${message}`, spec.name);
  }
  const remainingMs = Math.max(graceMs - (clock.monotonicMs() - startedMs), hook ? minGraceAfterHookMs : 0);
  await runtime.stopContainer(id, Math.ceil(remainingMs / 1000));
}

/** Stops the main containers, then the sidecars one at a time in reverse order. They all share one grace period. */
export async function stopContainers(
  podContext: PodContext,
  pod: Observed<Pod> | undefined,
  graceSeconds?: number | bigint,
): Promise<void> {
  const running = podContext.observation().containers.filter(({ state }) => state === "running");
  const sidecars = (pod?.spec.initContainers ?? []).filter(isSidecar).map(({ name }) => name);
  const { clock } = podContext.context;
  const startedMs = clock.monotonicMs();
  for (const group of [
    running.filter(({ name }) => !sidecars.includes(name)),
    ...sidecars.reverse().map((sidecar) => running.filter(({ name }) => name === sidecar)),
  ])
    await Promise.all(
      group.map(({ id, name, labels }) => {
        podContext.recordEvent("Normal", "Killing", `Stopping container ${name}`, name);
        const totalSeconds = Number(graceSeconds ?? labels[gracePeriodLabel] ?? 30);
        const remainingSeconds = Math.max(
          totalSeconds - (clock.monotonicMs() - startedMs) / 1000,
          Math.min(totalSeconds, minSidecarGraceSeconds),
        );
        return stopContainer(podContext, pod, pod && containerSpec(pod, name), id, remainingSeconds);
      }),
    );
}
