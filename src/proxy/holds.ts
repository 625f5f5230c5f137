/** Decides which Services' requests this node's proxy holds. See "Holds" in DESIGN.md. */
import { type Clock, sleep } from "../env/clock.ts";
import { type HoldRequest, maxHoldMs } from "../wherry_api/networking/holds.ts";
import type { ProxyController } from "./controller.ts";
import { routeProbe } from "./domain_checker.ts";
import type { ProxyLink } from "./state.ts";

export interface HoldOptions {
  readonly controller: Pick<ProxyController, "appliedRoutes" | "setHeldServices">;
  readonly link: Pick<ProxyLink, "status" | "probe">;
  readonly nodeIp: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

interface Hold {
  /** The Deployments that are being swapped. */
  readonly swaps: Set<string>;
  /** Whether the old version passed its check, so that the new one must too. Undefined until that is known. */
  didAnswer?: boolean;
}

const pollMs = 50;
/** An app that has accepted the check and is slow to answer it can queue its visitors itself. */
const checkTimeoutMs = 2000;
/** How long a 500 counts as starting, because an app's first requests may find dead connections to its database. */
const errorGraceMs = 2000;

export class Holds {
  readonly #options: HoldOptions;
  /** By "namespace/service". */
  readonly #holds = new Map<string, Hold>();

  constructor(options: HoldOptions) {
    this.#options = options;
  }

  /** Holds the Services that serve a domain. The caller repeats this until the result is no longer "draining". */
  async begin({ namespace, deployment, services }: HoldRequest): Promise<"unused" | "draining" | "drained"> {
    const { controller, link } = this.#options;
    const keys = services
      .map((name) => `${namespace}/${name}`)
      .filter((key) => this.#holds.has(key) || this.#hasEndpoints(key));
    if (keys.length === 0) return "unused";
    for (const key of keys) {
      const hold = this.#holds.get(key);
      if (hold === undefined) void this.#run(key, { swaps: new Set([deployment]) });
      else hold.swaps.add(deployment);
    }
    const applied = controller.appliedRoutes()?.state.http?.heldServices ?? [];
    if (keys.some((key) => !applied.includes(key) || this.#holds.get(key)?.didAnswer === undefined)) return "draining";
    const busy = (await link.status?.())?.http?.busyServices ?? [];
    return keys.some((key) => busy.includes(key)) ? "draining" : "drained";
  }

  /** The new pods are ready, so the requests go on as soon as the app answers. */
  finish({ namespace, deployment, services }: HoldRequest): void {
    for (const name of services) this.#holds.get(`${namespace}/${name}`)?.swaps.delete(deployment);
  }

  /** No working pods will come, so the requests go on now, unless they wait for another swap. */
  cancel(request: HoldRequest): void {
    this.finish(request);
    for (const key of request.services.map((name) => `${request.namespace}/${name}`))
      if (this.#holds.get(key)?.swaps.size === 0) this.#set(key, undefined);
  }

  async #run(key: string, hold: Hold): Promise<void> {
    const { clock, signal } = this.#options;
    const deadlineMs = clock.monotonicMs() + maxHoldMs;
    const isCurrent = () => this.#holds.get(key) === hold && !signal.aborted;
    this.#set(key, hold);
    hold.didAnswer = (await this.#check(key)) !== "starting";
    let firstErrorMs: number | undefined;
    for (; isCurrent() && clock.monotonicMs() < deadlineMs; await sleep(clock, pollMs, signal)) {
      if (hold.swaps.size > 0 || !this.#hasEndpoints(key)) continue;
      const result = hold.didAnswer ? await this.#check(key) : "answers";
      if (result === "error") firstErrorMs ??= clock.monotonicMs();
      const isBroken = firstErrorMs !== undefined && clock.monotonicMs() - firstErrorMs >= errorGraceMs;
      if (hold.swaps.size === 0 && (result === "answers" || isBroken)) break;
      await sleep(clock, pollMs, signal);
    }
    if (isCurrent()) this.#set(key, undefined);
  }

  #set(key: string, hold: Hold | undefined): void {
    if (hold === undefined) this.#holds.delete(key);
    else this.#holds.set(key, hold);
    this.#options.controller.setHeldServices([...this.#holds.keys()]);
  }

  #hasEndpoints(service: string): boolean {
    return (this.#options.controller.appliedRoutes()?.state.http?.listeners ?? [])
      .flatMap(({ hosts }) => hosts.flatMap(({ routes }) => routes.flatMap(({ backends }) => backends)))
      .some(({ key, endpoints }) => key.startsWith(`${service}:`) && endpoints.length > 0);
  }

  async #check(service: string): Promise<"answers" | "starting" | "error"> {
    const { controller, link, nodeIp, clock, signal } = this.#options;
    const [probe] = (controller.appliedRoutes()?.targets ?? []).flatMap(({ domain, outcome }) =>
      "backend" in outcome && outcome.backend.key.startsWith(`${service}:`) ? routeProbe(domain, outcome, nodeIp) : [],
    );
    const sent = probe && link.probe?.(probe).catch(() => undefined);
    const result = await Promise.race([sent, sleep(clock, checkTimeoutMs, signal)]);
    const { outcome, status = 0 } = result || {};
    if (outcome === "connectionFailed" || outcome === "notHttp" || (status >= 502 && status <= 504)) return "starting";
    return status === 500 ? "error" : "answers";
  }
}
