/** A service that fails while another one is stopped probably needs that one, as an app needs its database. */
import { type AppRef, appCommand } from "./command_text.ts";
import type { CauseId, Diagnosis, HealthState } from "./diagnosis.ts";

export interface ServiceState {
  readonly name: string;
  readonly kind: string;
  readonly status: { readonly state: HealthState };
}

const consequences: readonly CauseId[] = ["ServerError", "NoAnswer", "RequestsFail", "Crash", "FailingProbe"];

/** Advises starting the app's stopped services, if they can be the cause. `services` are all of the app's. */
export function withStartAdvice(diagnosis: Diagnosis, app: AppRef, services: readonly ServiceState[]): Diagnosis {
  // Nothing connects to a scheduled command.
  const stopped = services.filter(({ kind, status }) => status.state === "stopped" && kind !== "CronJob");
  if (stopped.length === 0) return diagnosis;
  const names = stopped.map(({ name }) => name).join(" and ");
  const text =
    stopped.length === 1
      ? `The service ${names} is stopped, which can cause this. Start it`
      : `The services ${names} are stopped, which can cause this. Start them`;
  const remedy = { text, command: appCommand("start", app) };
  return {
    ...diagnosis,
    causes: diagnosis.causes.map((one) => (consequences.includes(one.id) ? { ...one, remedy } : one)),
  };
}
