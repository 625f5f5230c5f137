/** The rules for a release command: a Compose project's Job that has the label wherry.io/release-command. Pure. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { parseGoDurationMs } from "../../../kinds/meta/timestamp.ts";
import { releaseCommandAnnotation, releaseTimeoutAnnotation } from "../../../wherry_api/deploy/compose_label.ts";
import { templateOf } from "../../model/objects/fields.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { isFinished } from "../../model/objects/stopped.ts";
import { podTemplateOf } from "../../model/objects/usage.ts";

/** How long a one-shot step gets. It stays below the deploy route's limit of 30 minutes. */
export const defaultStepTimeoutMs = 25 * 60_000;
const schedulingMarginSeconds = 60;

export const podAnnotationOf = (workload: AnyObject, key: string) => templateOf(workload)?.metadata?.annotations?.[key];

export const isReleaseCommand = (workload: AnyObject): boolean =>
  workload.kind === "Job" && podAnnotationOf(workload, releaseCommandAnnotation) === "true";

/**
 * Adds the deadlines to a release command. The pod's deadline ends the command and keeps its log. The Job's covers a
 * pod that never gets a node, and comes later because it deletes the pod.
 */
export function withTimeLimit(workload: AnyObject, timeoutMs = defaultStepTimeoutMs): AnyObject {
  if (!isReleaseCommand(workload)) return workload;
  const limitMs = parseGoDurationMs(String(podAnnotationOf(workload, releaseTimeoutAnnotation))) ?? timeoutMs;
  const seconds = Math.ceil(limitMs / 1000);
  const job = structuredClone(workload);
  const podSpec = podTemplateOf(job)?.spec;
  const graceSeconds = Number(podSpec?.terminationGracePeriodSeconds ?? 30);
  Object.assign(podSpec ?? {}, { activeDeadlineSeconds: seconds });
  Object.assign(job.spec ?? {}, { activeDeadlineSeconds: seconds + graceSeconds + schedulingMarginSeconds });
  return job;
}

/** It may belong to a release that has failed or was rolled back, so only a deploy runs it again. */
export const isPastReleaseCommand = ({ object }: LiveObject): boolean => isFinished(object) && isReleaseCommand(object);
