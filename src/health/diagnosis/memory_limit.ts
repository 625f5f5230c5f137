/** Names the limit of `--memory` in messages about a container that has ended at it. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { hasMemorySetting } from "../../wherry_api/deploy/memory_setting.ts";
import { lastTermination, type ReadonlyContainerStatus } from "./pod_view.ts";

/** A runtime that follows the limit exits with these words before the kernel kills it. */
export const fullHeapWords = /JavaScript heap out of memory|java\.lang\.OutOfMemoryError/;
/** Node.js aborts if its heap is full. Java's code for that, 3, is too common to be a sign. */
const abortExitCode = 134;

const containerOf = ({ spec }: Observed<Pod>, name: string) =>
  [...(spec.initContainers ?? []), ...spec.containers].find((one) => one.name === name);

/** Returns the limit as the flag takes it, such as "512M". Undefined unless it comes from the flag. */
export function memorySettingOf(pod: Observed<Pod>, name: string): string | undefined {
  const container = containerOf(pod, name);
  return hasMemorySetting(pod, name) ? container?.resources?.limits?.memory?.replace(/i$/, "") : undefined;
}

/** For a caller that has no log. Undefined if the container's last exit has nothing to do with the limit. */
export function limitExitText(pod: Observed<Pod>, status: ReadonlyContainerStatus): string | undefined {
  const size = memorySettingOf(pod, status.name);
  const { reason, exitCode = 0 } = lastTermination(status) ?? {};
  if (size === undefined) return undefined;
  if (reason === "OOMKilled") return `it ran out of memory at its limit of ${size}, which --memory sets`;
  const hint = fullHeapHint(pod, status.name, exitCode);
  return hint && `it exited with code ${exitCode}, ${hint}`;
}

/** Follows the mention of the exit code, if Node.js has aborted with a heap that follows the limit. */
export function fullHeapHint(pod: Observed<Pod>, name: string, exitCode: number): string | undefined {
  const isNode = containerOf(pod, name)?.env?.some((one) => one.name === "NODE_OPTIONS");
  const size = isNode && exitCode === abortExitCode ? memorySettingOf(pod, name) : undefined;
  return size && `perhaps at its limit of ${size}, which --memory sets`;
}
