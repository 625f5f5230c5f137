import { copyJson, equalJson } from "../registry/object.ts";
import type { AdmissionRequest } from "./admission.ts";

/**
 * Tracks which webhooks or policies run again in the second mutation round: those with reinvocationPolicy IfNeeded
 * whose first call was followed by a change to the object.
 */
export class ReinvocationState<Caller> {
  readonly #rounds = new WeakMap<AdmissionRequest, Round<Caller>>();

  /** Starts a round. Call its `end` method after the last webhook or policy. */
  begin(request: AdmissionRequest): Round<Caller> {
    const round = this.#rounds.get(request) ?? new Round<Caller>(request);
    this.#rounds.set(request, round);
    round.begin();
    return round;
  }
}

class Round<Caller> {
  readonly #request: AdmissionRequest;
  readonly #reinvocable = new Set<Caller>();
  readonly #dueForReinvocation = new Set<Caller>();
  /** The object at the end of the previous round. */
  #previous: unknown;

  constructor(request: AdmissionRequest) {
    this.#request = request;
  }

  begin(): void {
    const { reinvocation, object } = this.#request;
    // If another plugin has changed the object since, all IfNeeded callers run again.
    if (reinvocation.again && !equalJson(this.#previous, object))
      for (const caller of this.#reinvocable) this.#dueForReinvocation.add(caller);
  }

  isDue(caller: Caller): boolean {
    return !this.#request.reinvocation.again || this.#dueForReinvocation.has(caller);
  }

  called(caller: Caller, changed: boolean, policy: string | undefined): void {
    if (changed) {
      for (const earlier of this.#reinvocable) if (earlier !== caller) this.#dueForReinvocation.add(earlier);
      this.#request.reinvocation.wanted = true;
    }
    if (policy === "IfNeeded") this.#reinvocable.add(caller);
  }

  end(): void {
    this.#previous = copyJson(this.#request.object);
  }
}
