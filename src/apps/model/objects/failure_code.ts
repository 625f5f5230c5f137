/** The stable names of the ways in which a deploy fails. */
import type { CauseId } from "../../../health/diagnosis/diagnosis.ts";

/** A fault of a service or a domain has the ID that `wherry why` gives it. */
export type FailureCode =
  | CauseId
  // Nothing was changed. "Conflict" is another command's change, so a second attempt may succeed.
  | ("Invalid" | "Forbidden" | "Hazard" | "Conflict" | "BuildFailed" | "RehearsalFailed")
  // A step has failed.
  | ("PullFailed" | "ApplyFailed" | "DependencyFailed" | "ConversionFailed" | "UpgradeFailed" | "ImportFailed")
  | "RestoreFailed"
  // The app was not judged.
  | ("Unreachable" | "Interrupted" | "Replaced")
  // The app did not serve in time, or a domain answers worse than before.
  | ("NotReady" | "WorseAnswer");
