import type { Release } from "../../../apps/model/releases/release.ts";
import type { Diagnosis } from "../../../health/diagnosis/diagnosis.ts";

const maxSteps = 3;

function stepText({ number, user, restores, outcome, isFailedBuild }: Release): string {
  const release = `release ${number}${restores === undefined ? "" : `, a rollback to ${restores}`}`;
  if (outcome !== "failed") return `${user} deployed ${release}`;
  return `${user} started ${release}, which failed${isFailedBuild ? " to build" : ""}`;
}

/** Adds the newest releases to the timeline. */
export function withReleaseSteps(diagnosis: Diagnosis, releases: readonly Release[]): Diagnosis {
  const steps = releases
    .slice(0, maxSteps)
    .map((one) => ({ atMs: Date.parse(one.at) || 0, text: stepText(one), count: 1 }));
  return { ...diagnosis, timeline: [...diagnosis.timeline, ...steps].toSorted((a, b) => a.atMs - b.atMs) };
}
