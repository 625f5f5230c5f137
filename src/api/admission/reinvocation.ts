import { copyJson, equalJson } from "../registry/object.ts";
import type { AdmissionRequest } from "./admission.ts";

/**
 * Mutating admission runs in up to two passes ("rounds"). This class tracks which webhooks or policies (`Caller`) run
 * again in the second round. A webhook or policy runs again if its reinvocationPolicy is IfNeeded and the object
 * changed after its first call.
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
  #previousObject: unknown;

  constructor(request: AdmissionRequest) {
    this.#request = request;
  }

  begin(): void {
    const { reinvocation, object } = this.#request;
    // If another plugin changed the object after the first round, every IfNeeded webhook or policy runs again.
    if (reinvocation.again && !equalJson(this.#previousObject, object))
      for (const caller of this.#reinvocable) this.#dueForReinvocation.add(caller);
  }

  /** Whether the webhook or policy should run in this round. */
  isDue(caller: Caller): boolean {
    return !this.#request.reinvocation.again || this.#dueForReinvocation.has(caller);
  }

  /** Records that a webhook or policy ran, and whether it changed the object. */
  recordCall(caller: Caller, changed: boolean, reinvocationPolicy: string | undefined): void {
    if (changed) {
      for (const earlier of this.#reinvocable) if (earlier !== caller) this.#dueForReinvocation.add(earlier);
      this.#request.reinvocation.wanted = true;
    }
    if (reinvocationPolicy === "IfNeeded") this.#reinvocable.add(caller);
  }

  end(): void {
    this.#previousObject = copyJson(this.#request.object);
  }
}
