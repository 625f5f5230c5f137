/** Recognizes the pods of `wherry run` and `compose run`. See "Runs" in cluster/access/DESIGN.md. */
import { fieldOf, listAt } from "../../lib/record.ts";
import { oneOffLabel } from "../deploy/compose_label.ts";

/** The name of the user who started a run. Only admission writes it. */
export const startedByAnnotation = "wherry.io/started-by";

/** The query parameter with which a reader of the logs or the history asks not to get the output of runs. */
export const hidesRunsParameter = "hidesRuns";

/** The field manager of `run --image`, as in kubectl. */
export const runFieldManager = "kubectl-run";

export const isRunPod = (metadata: unknown): boolean =>
  fieldOf(metadata, "annotations", startedByAnnotation) !== undefined ||
  fieldOf(metadata, "labels", oneOffLabel) !== undefined ||
  listAt(metadata, "managedFields").some((entry) => fieldOf(entry, "manager") === runFieldManager);

/** An ephemeral container, which `debug` adds to an app's pod, prints what its user asks for, as a run does. */
export const isRunContainer = (pod: unknown, container: string): boolean =>
  isRunPod(fieldOf(pod, "metadata")) ||
  listAt(pod, "spec", "ephemeralContainers").some((one) => fieldOf(one, "name") === container);

const suffix = "[bcdfghjklmnpqrstvwxz2456789]{5}";
/** The middle part is the hash of a Deployment's template, or the minute of a CronJob's run. */
const nameWithRevision = new RegExp(`.-([4-9bcdf]{6,10}|\\d{8})-${suffix}$`);
const nameWithSuffix = new RegExp(`^(.+)-${suffix}$`);

/**
 * Whether a controller generated a pod's name, which is all that versions before 0.6.0 stored with its output. A word
 * such as "https" looks like a random suffix, so that counts only after the name of one of `workloads`.
 */
export function hasGeneratedName(pod: string, workloads: readonly string[]): boolean {
  const [, prefix] = nameWithSuffix.exec(pod) ?? [];
  return nameWithRevision.test(pod) || (prefix !== undefined && workloads.includes(prefix));
}
