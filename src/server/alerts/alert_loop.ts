/**
 * The alert loop, which runs on the leader and executes the decisions of alerts/plan.ts. It reads its settings from a
 * Secret, and saves its state (the "report") in a ConfigMap of the same name.
 */

import type { Client } from "../../client/client.ts";
import { EventRecorder } from "../../client/events.ts";
import { sleep, sleepUntilNextTick } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { type DeliveryContext, sendHeartbeat } from "../../health/alerts/deliver.ts";
import { mergeFindings, withOnlyTargets } from "../../health/alerts/plan.ts";
import { type AlertReport, readReport, testAlertAnnotation, toConfigMapData } from "../../health/alerts/report.ts";
import {
  type AlertSettings,
  alertsObjectRef,
  InvalidSettingsError,
  parseAlertSettings,
} from "../../health/alerts/settings.ts";
import { noAlerts } from "../../health/alerts/state.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { type Secret, secretKind } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ignoreNotFound, isNotFound } from "../../kinds/meta/status_error.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import { isPracticeCluster, quarantineLabel } from "../../wherry_api/storage/quarantine.ts";
import { Notifier } from "./notifier.ts";

export interface AlertOptions extends DeliveryContext {
  readonly client: Client;
  readonly log: Log;
  readonly nodeName: string;
  /** Returns the current problems. Throws if the cluster cannot be read. */
  readonly findings: () => Promise<readonly Finding[]>;
  /** Whether the next pass must not wait for its time. */
  readonly isUrgent?: () => Promise<boolean>;
  /** Gets the findings of each pass, with or without alert settings. */
  readonly record?: ((findings: readonly Finding[], isSettling: boolean) => Promise<void>) | undefined;
}

const syncIntervalMs = 5000;
const evaluationIntervalMs = 30_000;
/** After a reboot or a failover, the apps get this long to come back before their outage is alerted early. */
const settlingMs = 45_000;
/** How long a sync waits for deliveries to finish. The results of slower deliveries are recorded by a later sync. */
const deliveryGraceMs = 1000;

/** Runs on the leader until `signal` is aborted. */
export async function runAlerts(options: AlertOptions, signal: AbortSignal): Promise<void> {
  const { clock, log } = options;
  const loop = new AlertLoop(options);
  let lastError = "";
  while (!signal.aborted) {
    try {
      await loop.sync(signal);
      lastError = "";
    } catch (error) {
      const reason = describeError(error);
      if (reason !== lastError) log.warn("cannot evaluate or send alerts; retrying", { error: reason });
      lastError = reason;
    }
    await sleepUntilNextTick(clock, syncIntervalMs, signal);
  }
}

class AlertLoop {
  readonly #options: AlertOptions;
  readonly #events: EventRecorder;
  readonly #notifier: Notifier;
  readonly #startedMs: number;
  /**
   * The ConfigMap's data as JSON. The value is undefined until the ConfigMap has been read, and "" if the ConfigMap
   * does not exist.
   */
  #storedJson: string | undefined;
  #report: AlertReport = { state: undefined, problem: undefined, testResult: undefined };
  #invalidSecretResourceVersion = "";
  #lastEvaluationMs = Number.NEGATIVE_INFINITY;
  /** When to collect the findings if there are no alert settings. */
  #nextRecordingMs: number;
  #lastHeartbeatMs = Number.NEGATIVE_INFINITY;
  #isSendingHeartbeat = false;
  /** The ID of the last `wherry alerts test` request that this leader started. */
  #startedTestId: string | undefined;

  constructor(options: AlertOptions) {
    const { client, clock, log, nodeName: host } = options;
    this.#options = options;
    this.#startedMs = clock.monotonicMs();
    this.#nextRecordingMs = this.#startedMs + evaluationIntervalMs;
    this.#events = new EventRecorder({ client, clock, log, component: "wherry-alerts", host });
    this.#notifier = new Notifier(options);
  }

  async sync(signal: AbortSignal): Promise<void> {
    const { client, clock } = this.#options;
    const secret = await client.get(secretKind, alertsObjectRef).catch(ignoreNotFound);
    if (this.#storedJson === undefined) await this.#loadReport();
    if (await this.#options.isUrgent?.()) {
      this.#lastEvaluationMs = Number.NEGATIVE_INFINITY;
      this.#nextRecordingMs = Number.NEGATIVE_INFINITY;
    }
    const settings = secret && this.#parseSettingsOrWarn(secret);
    if (secret === undefined || settings === undefined) {
      await (secret === undefined ? this.#deleteState() : this.#saveReport());
      if (clock.monotonicMs() >= this.#nextRecordingMs && this.#options.record !== undefined)
        await this.#collect(signal);
      return;
    }
    await this.#startTest(secret, settings);
    await this.#recordDeliveries(secret, settings);
    // `settings.for` is how long a problem must last before an alert is sent.
    if (clock.monotonicMs() - this.#lastEvaluationMs < Math.min(evaluationIntervalMs, settings.for)) return;
    const allFindings = await this.#collect(signal);
    const { items: quarantines } = await client.list(networkPolicyKind, { labelSelector: quarantineLabel });
    // Stop if this server lost leadership while it collected the findings.
    if (signal.aborted) return;
    this.#lastEvaluationMs = clock.monotonicMs();
    // Its alerts would pass for the original's, and its heartbeat would hide that the original is down.
    if (isPracticeCluster(quarantines)) return;
    const findings = allFindings.filter(
      ({ about }) => !quarantines.some(({ metadata }) => about?.startsWith(`${metadata.namespace}/`)),
    );
    const targets = settings.to.map((target) => this.#notifier.idOf(target));
    const state = mergeFindings(
      withOnlyTargets(this.#report.state ?? noAlerts, targets),
      findings,
      settings,
      clock.now(),
    );
    this.#report = { ...this.#report, state };
    await this.#waitBriefly(this.#notifier.startDueDeliveries(state, settings));
    await this.#recordDeliveries(secret, settings);
    // Skip the heartbeat while deliveries keep failing, so that the external monitor raises an alarm.
    if (!this.#notifier.hasPersistentFailure()) void this.#sendHeartbeat(settings, secret);
  }

  /** Collects and records the findings. A failure to record them holds no alert back. */
  async #collect(signal: AbortSignal): Promise<readonly Finding[]> {
    const { clock, log, record } = this.#options;
    const isSettling = clock.monotonicMs() - this.#startedMs < settlingMs;
    this.#nextRecordingMs = clock.monotonicMs() + evaluationIntervalMs;
    const findings = await this.#options.findings();
    // A site that answers is asked only once a minute anyway.
    if (!isSettling && !findings.some(({ isOutage }) => isOutage)) this.#nextRecordingMs += evaluationIntervalMs;
    if (!signal.aborted)
      await record?.(findings, isSettling).catch((error: unknown) =>
        log.debug("cannot record the findings", { error: describeError(error) }),
      );
    return findings
      .filter(({ isCovered }) => !isCovered)
      .map((one) => (isSettling ? { ...one, isOutage: false } : one));
  }

  /** Waits for `work` for at most `deliveryGraceMs`. */
  async #waitBriefly(work: Promise<void>): Promise<void> {
    const finished = new AbortController();
    await Promise.race([work, sleep(this.#options.clock, deliveryGraceMs, finished.signal)]).finally(() =>
      finished.abort(),
    );
  }

  /** Stores the results of finished deliveries. */
  async #recordDeliveries(secret: Observed<Secret>, settings: AlertSettings): Promise<void> {
    const { state, problem } = this.#notifier.collectResults(this.#report.state ?? noAlerts, settings);
    if (problem !== undefined && problem !== this.#report.problem) this.#warn(secret, "AlertNotSent", problem);
    this.#report = { ...this.#report, state, problem };
    await this.#saveReport();
  }

  /** Parses the alert settings in the Secret. If they are invalid, reports a warning event and returns undefined. */
  #parseSettingsOrWarn(secret: Observed<Secret>): AlertSettings | undefined {
    try {
      const settings = parseAlertSettings(secret.data);
      if (this.#invalidSecretResourceVersion !== "") this.#report = { ...this.#report, problem: undefined };
      this.#invalidSecretResourceVersion = "";
      return settings;
    } catch (error) {
      if (!(error instanceof InvalidSettingsError)) throw error;
      const problem = `invalid alert settings: ${error.message}`;
      const { resourceVersion } = secret.metadata;
      if (resourceVersion !== this.#invalidSecretResourceVersion) this.#warn(secret, "AlertsMisconfigured", problem);
      this.#invalidSecretResourceVersion = resourceVersion;
      this.#report = { ...this.#report, problem };
      return undefined;
    }
  }

  /** Sends the test message that `wherry alerts test` requested, if any. */
  async #startTest(secret: Observed<Secret>, settings: AlertSettings): Promise<void> {
    const testId = secret.metadata.annotations?.[testAlertAnnotation];
    if (testId === undefined || testId === this.#report.testResult?.requestId || testId === this.#startedTestId) return;
    this.#startedTestId = testId;
    const testDelivery = this.#notifier.sendTest(settings).then((results) => {
      if (this.#startedTestId === testId)
        this.#report = { ...this.#report, testResult: { requestId: testId, results } };
    });
    await this.#waitBriefly(testDelivery);
  }

  /** Sends a heartbeat if one is configured and due. Never throws. */
  async #sendHeartbeat({ heartbeat }: AlertSettings, secret: Observed<Secret>): Promise<void> {
    const startedMs = this.#options.clock.monotonicMs();
    if (
      heartbeat === undefined ||
      this.#isSendingHeartbeat ||
      startedMs - this.#lastHeartbeatMs < heartbeat.every - evaluationIntervalMs / 2
    )
      return;
    this.#isSendingHeartbeat = true;
    try {
      await sendHeartbeat(heartbeat.url, this.#options);
      this.#lastHeartbeatMs = startedMs;
    } catch (error) {
      this.#warn(secret, "AlertNotSent", `the heartbeat failed: ${describeError(error)}`);
    } finally {
      this.#isSendingHeartbeat = false;
    }
  }

  #warn(secret: Observed<Secret>, reason: string, message: string): void {
    this.#options.log.warn("alerting is not working", { problem: message });
    this.#events.report({ ...secret, apiVersion: "v1", kind: "Secret" }, "Warning", reason, message);
  }

  async #loadReport(): Promise<void> {
    const configMap = await this.#options.client.get(configMapKind, alertsObjectRef).catch(ignoreNotFound);
    this.#report = readReport(configMap?.data);
    this.#storedJson = configMap === undefined ? "" : JSON.stringify(toConfigMapData(this.#report));
  }

  /**
   * Saves the report in the ConfigMap if it has changed. Only alerts that have been sent are saved, so that a new
   * leader does not send them again. Unsent alerts need not be saved, because a new leader detects them itself.
   */
  async #saveReport(): Promise<void> {
    const { client } = this.#options;
    const { state } = this.#report;
    const alerts = state?.alerts.filter(({ sentTo }) => Object.keys(sentTo).length > 0) ?? [];
    const data = toConfigMapData({ ...this.#report, state: { ...(state ?? noAlerts), alerts } });
    const text = JSON.stringify(data);
    if (text === this.#storedJson) return;
    const object = { metadata: { ...alertsObjectRef }, data };
    const create = () => client.create(configMapKind, object);
    if (this.#storedJson === "") await create();
    else
      await client.update(configMapKind, object).catch((error: unknown) => {
        // Re-create the ConfigMap if it was deleted.
        if (isNotFound(error)) return create();
        throw error;
      });
    this.#storedJson = text;
  }

  /** Deletes the alert state after the Secret was deleted. */
  async #deleteState(): Promise<void> {
    if (this.#storedJson !== "")
      await this.#options.client.delete(configMapKind, alertsObjectRef).catch(ignoreNotFound);
    this.#storedJson = "";
    this.#startedTestId = undefined;
    this.#report = { state: undefined, problem: undefined, testResult: undefined };
    this.#lastEvaluationMs = Number.NEGATIVE_INFINITY;
  }
}
