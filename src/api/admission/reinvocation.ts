import { copyJson, equalJson } from "../registry/object.ts";
import type { AdmissionRequest } from "./admission.ts";

/**
 * Mutating admission runs in up to two passes. This class tracks which mutators (webhooks or policies) run again in the
 * second pass. A mutator runs again if its reinvocationPolicy is IfNeeded and the object changed after its first call.
 */
export class ReinvocationState<Mutator> {
  readonly #trackers = new WeakMap<AdmissionRequest, PassTracker<Mutator>>();

  /** Starts a pass, and returns the request's tracker. Call `endPass` on the tracker after the last mutator. */
  beginPass(request: AdmissionRequest): PassTracker<Mutator> {
    const tracker = this.#trackers.get(request) ?? new PassTracker<Mutator>(request);
    this.#trackers.set(request, tracker);
    tracker.beginPass();
    return tracker;
  }
}

class PassTracker<Mutator> {
  readonly #request: AdmissionRequest;
  /** The mutators that have run and whose reinvocationPolicy is IfNeeded. */
  readonly #reinvocable = new Set<Mutator>();
  readonly #dueForReinvocation = new Set<Mutator>();
  /** The object at the end of the previous pass. */
  #previousObject: unknown;

  constructor(request: AdmissionRequest) {
    this.#request = request;
  }

  beginPass(): void {
    const { reinvocation, object } = this.#request;
    // If another plugin changed the object after the first pass, every IfNeeded webhook or policy runs again.
    if (reinvocation.isSecondPass && !equalJson(this.#previousObject, object))
      for (const mutator of this.#reinvocable) this.#dueForReinvocation.add(mutator);
  }

  /** Whether the webhook or policy should run in this pass. */
  shouldRun(mutator: Mutator): boolean {
    return !this.#request.reinvocation.isSecondPass || this.#dueForReinvocation.has(mutator);
  }

  /** Records that a webhook or policy ran, and whether it changed the object. */
  recordCall(mutator: Mutator, changed: boolean, reinvocationPolicy: string | undefined): void {
    if (changed) {
      for (const earlier of this.#reinvocable) if (earlier !== mutator) this.#dueForReinvocation.add(earlier);
      this.#request.reinvocation.isRequested = true;
    }
    if (reinvocationPolicy === "IfNeeded") this.#reinvocable.add(mutator);
  }

  endPass(): void {
    this.#previousObject = copyJson(this.#request.object);
  }
}
