/** The stable names of the ways in which a deploy fails. The console imports this file, so it has only a type. */
import type { CauseId } from "../../health/diagnosis/diagnosis.ts";

/** A fault of a service or a domain has the ID that `wherry why` gives it. */
export type FailureCode =
  | CauseId
  // Nothing was changed.
  | "Invalid"
  | "Forbidden"
  | "Hazard"
  | "PreviewOutdated"
  | "BuildFailed"
  | "RehearsalFailed"
  | "Locked"
  // A step has failed.
  | "ApplyFailed"
  | "DependencyFailed"
  | "ConversionFailed"
  | "UpgradeFailed"
  // The app was not judged.
  | "Unreachable"
  | "Interrupted"
  | "Replaced"
  // The app was judged.
  | "NotReady"
  | "WorseAnswer";
