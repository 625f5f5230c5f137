/** Explains a release command that still runs, or that was ended at its time limit. */
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { ageOf, humanDuration } from "../../../lib/duration.ts";
import { releaseCommandAnnotation } from "../../../wherry_api/deploy/compose_label.ts";
import { wherryCommand } from "../command_text.ts";
import type { Cause } from "../diagnosis.ts";
import type { Observation } from "../observation.ts";

const isReleasePod = ({ metadata }: Observed<Pod>) => metadata.annotations?.[releaseCommandAnnotation] === "true";
const limitOf = ({ spec }: Observed<Pod>) => humanDuration(Number(spec.activeDeadlineSeconds) * 1000);

/** Returns a text that follows the command's name, if one of the pods was ended at the time limit. */
export function describeOverrun(pods: readonly Observed<Pod>[]): string | undefined {
  const pod = pods.find((one) => isReleasePod(one) && one.status.reason === "DeadlineExceeded");
  return pod && `was ended at its time limit of ${limitOf(pod)} (to allow more, set --release-timeout)`;
}

export function releaseCommandCauses({ pods, nowMs }: Observation): Cause[] {
  return pods.filter(isReleasePod).flatMap((pod): Cause[] => {
    const { metadata, spec, status } = pod;
    const remedy = {
      text: "Read its output",
      command: wherryCommand(["logs", "-f", metadata.name], metadata.namespace),
    };
    const overrun = describeOverrun([pod]);
    if (overrun !== undefined) return [{ id: "JobFailed", summary: `the release command ${overrun}`, remedy }];
    if (status.phase !== "Running") return [];
    const summary = `the release command is still running after ${ageOf(status.startTime, nowMs)}, and the new version waits for it`;
    const limit = spec.activeDeadlineSeconds === undefined ? "" : `Its time limit is ${limitOf(pod)}. `;
    const end = wherryCommand(["delete", `pod/${metadata.name}`], metadata.namespace);
    return [{ id: "RolloutStalled", summary, evidence: `${limit}To end it now, run: ${end}`, remedy }];
  });
}
