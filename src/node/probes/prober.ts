/** Probes one pod's running containers. Each probe runs in its own loop, and the pod worker reads the results. */

import { sleep } from "../../env/clock.ts";
import { startupProbesOf, withImageProbes } from "../container/compose.ts";
import type { AnyContainer } from "../container/environment.ts";
import type { ObservedContainer } from "../container/runtime.ts";
import type { ProbeState } from "../pod/actions.ts";
import {
  type AnyProbe,
  expandProbeCommand,
  type ProbeEffects,
  type ProbeResult,
  type ProbeTarget,
  runProbe,
} from "./handlers.ts";
import { withPostgresPing } from "./postgres_ping.ts";

export interface ProberOptions {
  readonly effects: ProbeEffects;
  /**
   * Returns the last monotonic time at which the pod was frozen, or the current time if it is frozen now. Wherry
   * freezes (pauses) a pod if this node's lease on one of the pod's volumes expires.
   */
  lastFrozenMs?(): number | undefined;
  /**
   * Whether visitors are waiting. A starting container then gets extra attempts, which count only if they pass. A first
   * start must not get them: `pg_isready` would find the temporary server that initializes a database.
   */
  isAwaited?(): boolean;
  /** Whether a startup probe of a TCP port gets extra attempts at first, so that a deploy does not wait for it. */
  probesPortEagerly?(): boolean;
  /** Whether the container's readiness probe may pause for `slowPeriodMs` after it has passed. */
  maySlowDown?(container: AnyContainer): boolean;
  /** Called after every probe attempt. */
  onAttempt(container: string, probe: string, passed: boolean): void;
  /** Whether the container has the health check of `--with postgres`. Other commands always run as they are. */
  isAddedPostgres?(container: AnyContainer): boolean;
  /** Called when a container's probe state has changed. */
  onStateChanged(): void;
  /** Called when an attempt passed with a warning: "Readiness probe warning: ...". */
  onWarning(container: string, message: string): void;
  /** Called when an attempt failed: "Readiness probe failed: ...". */
  onFailure(container: string, message: string): void;
  /**
   * Returns the container's state from the pod's status. After a kubelet restart, that state is used until the next
   * probe result.
   */
  lastKnownState(containerId: string): { readonly ready: boolean; readonly started: boolean };
}

interface ProbedContainer {
  readonly stop: AbortController;
  started: boolean;
  ready: boolean;
  failedProbe: "liveness" | "startup" | undefined;
}

const stateWithoutProbes: ProbeState = { started: true, ready: true };

/** The extra attempts take at most a fifth of the time, so that an expensive check does not slow the start. */
const eagerProbing = { tcpPauseMs: 100, execPauseMs: 300, pauseFactor: 4 };
/** Most servers listen within this time. Later, a second's delay hardly matters. */
const eagerPortProbingMs = 10_000;

const slowPeriodMs = 300_000;

type ProbeName = "startup" | "readiness" | "liveness";

export class Prober {
  readonly #options: ProberOptions;
  readonly #probedContainers = new Map<string, ProbedContainer>();

  constructor(options: ProberOptions) {
    this.#options = options;
  }

  state(container: ObservedContainer, declaredSpec: AnyContainer): ProbeState {
    // Add the probes that come from the image's HEALTHCHECK.
    const spec = withImageProbes(declaredSpec, container);
    if (!spec.startupProbe && !spec.readinessProbe && !spec.livenessProbe) return stateWithoutProbes;
    const probed = this.#probedContainers.get(container.id);
    // This kubelet has not probed the container yet, so the result in the pod's status still applies.
    if (probed === undefined) return this.#options.lastKnownState(container.id);
    const { started, ready, failedProbe } = probed;
    return {
      started,
      ready: ready && started,
      ...(failedProbe === undefined ? {} : { failed: { probe: failedProbe } }),
    };
  }

  /** Starts and stops probe loops so that exactly these containers are probed. */
  sync(
    running: readonly { readonly spec: AnyContainer; readonly container: ObservedContainer }[],
    podIp: string,
  ): void {
    const wanted = new Set(running.map(({ container }) => container.id));
    for (const [id, probed] of this.#probedContainers) {
      if (wanted.has(id)) continue;
      probed.stop.abort();
      this.#probedContainers.delete(id);
    }
    for (const { spec: declaredSpec, container } of running) {
      if (this.#probedContainers.has(container.id)) continue;
      const spec = withImageProbes(declaredSpec, container);
      if (!spec.startupProbe && !spec.readinessProbe && !spec.livenessProbe) continue;
      const lastState = this.#options.lastKnownState(container.id);
      const probed: ProbedContainer = {
        stop: new AbortController(),
        started: spec.startupProbe === undefined || lastState.started,
        ready: spec.readinessProbe === undefined || lastState.ready,
        failedProbe: undefined,
      };
      this.#probedContainers.set(container.id, probed);
      const target = { container: spec, containerId: container.id, podIp };
      void this.#probe(
        probed,
        target,
        startupProbesOf(declaredSpec, container),
        container.startedAtMs ?? container.createdAtMs,
      );
    }
  }

  stop(): void {
    this.sync([], "");
  }

  async #probe(
    probed: ProbedContainer,
    target: ProbeTarget,
    startupProbes: readonly AnyProbe[],
    startedAtMs: number,
  ): Promise<void> {
    const { readinessProbe, livenessProbe } = target.container;
    const { signal } = probed.stop;
    for (const probe of probed.started ? [] : startupProbes) {
      await this.#loop("startup", probe, target, startedAtMs, signal, (passed) => {
        if (passed) probed.started = probe === startupProbes.at(-1);
        else probed.failedProbe = "startup";
        return "stop";
      });
      if (signal.aborted || probed.failedProbe !== undefined) return;
    }
    await Promise.all([
      readinessProbe &&
        this.#loop("readiness", readinessProbe, target, startedAtMs, signal, (passed) => {
          probed.ready = passed;
          return "continue";
        }),
      livenessProbe &&
        this.#loop("liveness", livenessProbe, target, startedAtMs, signal, (passed) => {
          if (!passed) probed.failedProbe = "liveness";
          return passed ? "continue" : "stop";
        }),
    ]);
  }

  /**
   * Runs one probe periodically. Calls `onThreshold` when consecutive results reach the success or failure threshold.
   */
  async #loop(
    name: ProbeName,
    probe: AnyProbe,
    target: ProbeTarget,
    startedAtMs: number,
    signal: AbortSignal,
    onThreshold: (passed: boolean) => "continue" | "stop",
  ): Promise<void> {
    const { effects, onFailure, onWarning, onStateChanged } = this.#options;
    const title = name === "startup" ? "Startup" : name === "readiness" ? "Readiness" : "Liveness";
    const { clock } = effects;
    const delayMs = (probe.initialDelaySeconds ?? 0) * 1000 - Math.max(0, clock.now() - startedAtMs);
    if (delayMs > 0) await sleep(clock, delayMs, signal);
    const handler = expandProbeCommand(probe, target.container);
    const run = () => runProbe(effects, handler, target, (probe.timeoutSeconds ?? 1) * 1000);
    const isPinged = name === "readiness" && this.#options.isAddedPostgres?.(target.container);
    const attempt = isPinged ? withPostgresPing(effects, target, run) : run;
    let lastResult: boolean | undefined;
    let consecutiveCount = 0;
    const periodMs = (probe.periodSeconds ?? 10) * 1000;
    let isEager = name !== "liveness";
    let dueMs = Number.NEGATIVE_INFINITY;
    while (!signal.aborted) {
      const beganMs = clock.monotonicMs();
      const wasFrozen = () => (this.#options.lastFrozenMs?.() ?? Number.NEGATIVE_INFINITY) >= beganMs;
      const { ok, message, isWarning }: ProbeResult = wasFrozen()
        ? { ok: false, message: "the pod is frozen, because this node's lease on its volume has expired" }
        : await attempt();
      if (signal.aborted) return;
      // Ignore liveness and startup failures while the pod is frozen, because a restart would not help.
      if (!ok && name !== "readiness" && wasFrozen()) {
        await sleep(clock, periodMs, signal);
        continue;
      }
      const nowMs = clock.monotonicMs();
      const isExtraFailure = isEager && !ok && beganMs < dueMs;
      const isOpeningPort = name === "startup" && probe.tcpSocket && clock.now() - startedAtMs < eagerPortProbingMs;
      isEager &&=
        !ok && (this.#options.isAwaited?.() || (isOpeningPort && this.#options.probesPortEagerly?.())) === true;
      const { tcpPauseMs, execPauseMs, pauseFactor } = eagerProbing;
      const eagerPauseMs = Math.max(probe.exec ? execPauseMs : tcpPauseMs, pauseFactor * (nowMs - beganMs));
      const pauseMs = isEager ? Math.min(eagerPauseMs, periodMs) : periodMs;
      if (isExtraFailure) {
        await sleep(clock, Math.max(0, Math.min(pauseMs, dueMs - nowMs)), signal);
        continue;
      }
      dueMs = nowMs + periodMs;
      this.#options.onAttempt(target.container.name, title, ok);
      consecutiveCount = ok === lastResult ? consecutiveCount + 1 : 1;
      lastResult = ok;
      if (!ok) onFailure(target.container.name, `${title} probe failed: ${message}`);
      else if (isWarning) onWarning(target.container.name, `${title} probe warning: ${message}`);
      const threshold = ok ? (probe.successThreshold ?? 1) : (probe.failureThreshold ?? 3);
      if (consecutiveCount === threshold) {
        const next = onThreshold(ok);
        onStateChanged();
        if (next === "stop") return;
      }
      const isSlow = name === "readiness" && ok && this.#options.maySlowDown?.(target.container);
      await sleep(clock, isSlow ? slowPeriodMs : pauseMs, signal);
    }
  }
}
