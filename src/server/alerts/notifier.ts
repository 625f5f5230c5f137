import { createHash } from "node:crypto";
import { rfc3339 } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import {
  type AlertPayload,
  type DeliveryContext,
  DeliveryRejected,
  deliver,
  sendHeartbeat,
} from "../../health/alerts/deliver.ts";
import { messageText } from "../../health/alerts/message_text.ts";
import { isWithinQuietHours, type Message, messageFor, recordDelivery } from "../../health/alerts/plan.ts";
import type { TestAlertResult } from "../../health/alerts/report.ts";
import { type AlertSettings, addressOf, type Target, targetDisplayName } from "../../health/alerts/settings.ts";
import type { AlertState } from "../../health/alerts/state.ts";
import { nextBackoffMs } from "../../lib/backoff.ts";

interface Failure {
  readonly sinceMs: number;
  readonly backoffMs: number;
  readonly retryAtMs: number;
  readonly reason: string;
}

interface Delivery {
  readonly message: Message;
  readonly startedMs: number;
  status: "pending" | "delivered" | "failed";
}

const minBackoffMs = 30_000;
const maxBackoffMs = 600_000;
/**
 * A target's failure counts as persistent once its deliveries have failed for this long. The alert loop then stops
 * sending heartbeats to the user's external monitor, so that the monitor raises an alarm instead.
 */
const persistentFailureMs = 600_000;

const maxRetryAfterMs = 3_600_000;

/** Sends alerts to each target in the background, so that a stuck target does not delay the other targets. */
export class Notifier {
  readonly #context: DeliveryContext;
  readonly #failures = new Map<string, Failure>();
  /** The deliveries by target ID. An entry stays until `collectResults` has taken its result. */
  readonly #deliveries = new Map<string, Delivery>();

  constructor(context: DeliveryContext) {
    this.#context = context;
  }

  /**
   * Returns a target's ID, which is a hash of its address. The address itself cannot be the ID, because it may be
   * secret and IDs are stored in a ConfigMap.
   */
  idOf(target: Target): string {
    return createHash("sha256").update(addressOf(target)).digest("hex").slice(0, 12);
  }

  hasPersistentFailure(): boolean {
    const nowMs = this.#context.clock.monotonicMs();
    return [...this.#failures.values()].some(({ sinceMs }) => nowMs - sinceMs >= persistentFailureMs);
  }

  /** Starts the deliveries that are due. Resolves when they have finished, and never throws. */
  async startDueDeliveries(state: AlertState, settings: AlertSettings): Promise<void> {
    const { clock } = this.#context;
    const timeZone = clock.timeZone ?? "UTC";
    const ms = clock.now();
    const timeFormat = new Intl.DateTimeFormat("en-GB", {
      timeZone,
      hour: "2-digit",
      minute: "2-digit",
      hourCycle: "h23",
    });
    const now = { ms, isQuiet: isWithinQuietHours(settings.quiet, timeFormat.format(ms)) };
    const ids = new Set(settings.to.map((target) => this.idOf(target)));
    for (const id of this.#failures.keys()) if (!ids.has(id)) this.#failures.delete(id);
    const busyTargetIds = new Set(this.#deliveries.keys());
    await Promise.all(
      settings.to.map(async (target) => {
        const id = this.idOf(target);
        const isBackingOff = clock.monotonicMs() < (this.#failures.get(id)?.retryAtMs ?? 0);
        const message = busyTargetIds.has(id) || isBackingOff ? undefined : messageFor(id, state, settings, now);
        if (message === undefined) return;
        const delivery: Delivery = { message, startedMs: ms, status: "pending" };
        this.#deliveries.set(id, delivery);
        delivery.status = await this.#send(id, target, payloadOf(message, settings.name, ms, timeZone));
      }),
    );
  }

  /** Returns `previousState` with the finished deliveries recorded in it. `problem` describes the failing targets. */
  collectResults(
    previousState: AlertState,
    settings: AlertSettings,
  ): { readonly state: AlertState; readonly problem: string | undefined } {
    let state = previousState;
    for (const [id, { message, startedMs, status }] of this.#deliveries) {
      if (status === "delivered") state = recordDelivery(state, id, message, startedMs);
      if (status !== "pending") this.#deliveries.delete(id);
    }
    const problems = settings.to.flatMap((target) => {
      const failure = this.#failures.get(this.idOf(target));
      return failure === undefined ? [] : [`${targetDisplayName(target)}: ${failure.reason}`];
    });
    return { state, problem: problems.length === 0 ? undefined : problems.join("; ") };
  }

  async #send(id: string, target: Target, payload: AlertPayload): Promise<"delivered" | "failed"> {
    try {
      await deliver(target, payload, this.#context);
      this.#failures.delete(id);
      return "delivered";
    } catch (error) {
      const nowMs = this.#context.clock.monotonicMs();
      const failure = this.#failures.get(id);
      const backoffMs = nextBackoffMs(failure?.backoffMs ?? 0, maxBackoffMs, minBackoffMs);
      const requestedMs = error instanceof DeliveryRejected ? (error.retryAfterMs ?? 0) : 0;
      const retryAtMs = nowMs + Math.max(backoffMs, Math.min(requestedMs, maxRetryAfterMs));
      this.#failures.set(id, {
        sinceMs: failure?.sinceMs ?? nowMs,
        backoffMs,
        retryAtMs,
        reason: describeError(error),
      });
      return "failed";
    }
  }

  /** Sends a test message to every target, and one heartbeat. */
  async sendTest({ to, heartbeat, name: cluster }: AlertSettings): Promise<TestAlertResult["results"]> {
    const payload: AlertPayload = {
      cluster,
      status: "test",
      isHighSeverity: false,
      title: `${cluster}: test message`,
      body: "This is a test. Alerts for this cluster will be delivered here. No action is needed.",
      alerts: [],
    };
    const resultOf = (name: string, delivery: Promise<unknown>) =>
      delivery.then(
        () => ({ to: name }),
        (error: unknown) => ({ to: name, problem: describeError(error) }),
      );
    const results = to.map((target) => {
      const delivery = deliver(target, payload, this.#context).then(() => this.#failures.delete(this.idOf(target)));
      return resultOf(targetDisplayName(target), delivery);
    });
    if (heartbeat !== undefined)
      results.push(
        resultOf(`heartbeat to ${new URL(heartbeat.url).host}`, sendHeartbeat(heartbeat.url, this.#context)),
      );
    return Promise.all(results);
  }
}

function payloadOf(message: Message, cluster: string, nowMs: number, timeZone: string): AlertPayload {
  const { firing, reminders, resolved } = message;
  const active = [...firing, ...reminders];
  const payloadEntry = (status: "firing" | "resolved") => (alert: Message["resolved"][number]) => {
    const { key, severity, finding, risk, command, sinceMs } = alert;
    // `gravity` is the deprecated name of `severity`. The payload contains both fields.
    return { status, key, severity, gravity: severity, finding, risk, command, since: rfc3339(sinceMs) };
  };
  return {
    ...messageText(message, { cluster, nowMs, timeZone }),
    cluster,
    status: active.length > 0 ? "firing" : "resolved",
    isHighSeverity: active.some(({ severity }) => severity === "high"),
    alerts: [...active.map(payloadEntry("firing")), ...resolved.map(payloadEntry("resolved"))],
  };
}
