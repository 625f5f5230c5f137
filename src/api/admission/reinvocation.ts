import { copyJson, equalJson } from "../registry/object.ts";
import type { AdmissionRequest } from "./admission.ts";

/**
 * Who changes an object and is asked once more in the second round: those that want to see what others changed after them
 * (reinvocationPolicy IfNeeded), and that something was changed after.
 */
export class ReinvocationState<Caller> {
  readonly #rounds = new WeakMap<AdmissionRequest, Round<Caller>>();

  /** Call `end` of what this returns when all have been asked. */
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
  readonly #due = new Set<Caller>();
  /** The object as the callers left it. */
  #left: unknown;

  constructor(request: AdmissionRequest) {
    this.#request = request;
  }

  begin(): void {
    const { reinvocation, object } = this.#request;
    // Other plugins have changed it since: whoever wants to know does.
    if (reinvocation.again && !equalJson(this.#left, object))
      for (const caller of this.#reinvocable) this.#due.add(caller);
  }

  isDue(caller: Caller): boolean {
    return !this.#request.reinvocation.again || this.#due.has(caller);
  }

  called(caller: Caller, changed: boolean, policy: string | undefined): void {
    if (changed) {
      for (const earlier of this.#reinvocable) if (earlier !== caller) this.#due.add(earlier);
      this.#request.reinvocation.wanted = true;
    }
    if (policy === "IfNeeded") this.#reinvocable.add(caller);
  }

  end(): void {
    this.#left = copyJson(this.#request.object);
  }
}
