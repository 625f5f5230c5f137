/** Decides whether and when a Git source repeats a failed build. */
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { BuildFailed, type FailureReason } from "../../builds/protocol.ts";
import { DeployError } from "../../model/api/context.ts";
import { SourceError } from "../git/source_error.ts";

/**
 * The limit also applies to builds that failed because their node was lost, since the build itself may be crashing the
 * node.
 */
const maxAttempts = 10;
const firstDelayMs = 5000;
const maxDelayMs = 600_000;

const transientReasons: readonly string[] = [
  "NodeLost",
  "NoNode",
  "BuilderFailed",
  "Superseded",
] satisfies FailureReason[];

/** Whether the error is temporary, so that building the same commit again may succeed. */
export function isTransient(error: unknown): boolean {
  if (error instanceof BuildFailed) return transientReasons.includes(error.failure.reason);
  if (error instanceof SourceError) return error.reason === "Unreachable";
  if (error instanceof StatusError) return ![400, 413, 422].includes(error.code);
  return !(error instanceof DeployError);
}

/** Returns undefined after the last attempt. */
export const retryDelayMs = (attempt: number): number | undefined =>
  attempt < maxAttempts ? Math.min(firstDelayMs * 2 ** (attempt - 1), maxDelayMs) : undefined;
