/** Explains a failed build from the end of its log. This module does no I/O. */
import type { Failure, FailureReason } from "../protocol.ts";

const maxMessageLength = 1000;

/** The first pattern that matches buildx's error gives the reason. */
const reasons: readonly (readonly [RegExp, FailureReason])[] = [
  [/^process ".*did not complete successfully/s, "StepFailed"],
  [/no space left on device/i, "DiskFull"],
  [
    /parse error|unknown (instruction|flag)|target stage|no build stage|Dockerfile cannot be empty/i,
    "InvalidDockerfile",
  ],
  [/failed to resolve source metadata|pull access denied|failed to do request/, "BaseImageUnavailable"],
];

const accessDenied = /access denied|unauthorized|authorization failed|403 Forbidden/i;
const loginAdvice =
  ". If the image is private, add a pull Secret to the imagePullSecrets of the namespace's default ServiceAccount";

export function buildKitFailure(logTail: string): Failure {
  // Each line of a step's output has a prefix, so a line that starts with "ERROR:" or "Dockerfile:" comes from buildx
  // itself.
  const error = [...logTail.matchAll(/^(?:ERROR|error): (.*)$/gm)].at(-1)?.[1];
  const dockerfileLine = [...logTail.matchAll(/^Dockerfile:(\d+)$/gm)].at(-1)?.[1];
  if (error === undefined) {
    const lastLine = logTail.trim().split("\n").at(-1)?.slice(0, maxMessageLength);
    return { reason: "BuilderFailed", message: `the builder stopped unexpectedly. Its last output was: ${lastLine}` };
  }
  const cause = error.replace(/^(failed to (build|solve): )+/, "");
  const reason = reasons.find(([pattern]) => pattern.test(cause))?.[1] ?? "StepFailed";
  const prefix = reason === "BaseImageUnavailable" ? "cannot get the base image: " : "";
  const advice = reason === "BaseImageUnavailable" && accessDenied.test(cause) ? loginAdvice : "";
  const message =
    prefix + cause.replace(/^dockerfile parse error on line \d+: /, "").slice(0, maxMessageLength) + advice;
  if (dockerfileLine === undefined) return { reason, message };
  return { reason, message: `Dockerfile line ${dockerfileLine}: ${message}`, line: Number(dockerfileLine) };
}
