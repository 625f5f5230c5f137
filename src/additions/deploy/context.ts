import type { RestClient } from "../../client/rest/api_connection.ts";
import type { Clock } from "../../env/clock.ts";
import type { ObjectRef } from "./manifest.ts";
import type { Hazard } from "./plan/hazard.ts";

/** All effects that a deploy uses. A deploy has only the permissions of `api`. */
export interface DeployContext {
  readonly api: RestClient;
  readonly clock: Clock;
  /** The field manager of applied objects (default: kubectl's). */
  readonly manager?: string;
  /** Identifies the command in its lock (default: `manager`). */
  readonly holder?: string | undefined;
  report(event: DeployEvent): void | Promise<void>;
  /** Stops the waiting. Objects that are already applied stay. */
  readonly signal?: AbortSignal | undefined;
}

export type DeployEvent =
  | { readonly type: "note" | "progress" | "error"; readonly text: string }
  | {
      readonly type: "object";
      readonly object: ObjectRef;
      readonly action: "created" | "configured" | "unchanged" | "deleted";
    };

/** The input is invalid or a check failed, and nothing was changed. */
export class DeployError extends Error {
  override readonly name = "DeployError";
}

/** The plan has hazards that the caller has not confirmed. The message also lists any other problems. */
export class HazardError extends DeployError {
  /** Only the unconfirmed hazards. */
  readonly hazards: readonly Hazard[];

  constructor(message: string, hazards: readonly Hazard[]) {
    super(message);
    this.hazards = hazards;
  }
}
