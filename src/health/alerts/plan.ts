/**
 * Pure functions that decide which alerts to send to which target (such as a webhook), and when. Each alert tracks one
 * finding, which is a problem that a health check detected. DESIGN.md lists the guarantees.
 */
import { type Finding, type Severity, severities } from "../diagnosis/finding.ts";
import type { AlertSettings } from "./settings.ts";
import type { Alert, AlertState } from "./state.ts";

/** Everything that is due for one target: new alerts, reminders of ongoing ones, and resolutions. */
export interface Message {
  readonly firing: readonly Alert[];
  readonly reminders: readonly Alert[];
  readonly resolved: readonly Alert[];
}

/**
 * An alert is normally not sent until it has lasted for the duration `settings.for`. If a message is being sent anyway,
 * it also includes the alerts that are still waiting and have reached this age. Younger alerts are left out, because
 * they may be transient.
 */
const minEarlyAlertAgeMs = 30_000;

const isMoreSevere = (one: Severity, other: Severity) => severities.indexOf(one) < severities.indexOf(other);

/**
 * Returns the time since `fromMs`. If `fromMs` is in the future, the clock has been set back. The result is then
 * infinite, so that messages are not delayed.
 */
const elapsedMs = (fromMs: number, nowMs: number) => (fromMs > nowMs ? Number.POSITIVE_INFINITY : nowMs - fromMs);

export const keyOf = ({ id, about }: Finding) => (about === undefined ? id : `${id} ${about}`);

function shouldAlert(finding: Finding, { minSeverity, ignore }: AlertSettings): boolean {
  if (isMoreSevere(minSeverity, finding.severity)) return false;
  const key = keyOf(finding);
  return !ignore.some(
    (pattern) =>
      pattern === finding.id || pattern === key || (pattern.endsWith("*") && key.startsWith(pattern.slice(0, -1))),
  );
}

/**
 * Versions before 0.3.0 sent RequestsFail as AppUnreachable. It keeps that key, unless another alert of its app has it,
 * or has yet to be resolved.
 */
function alertsByKey(
  findings: readonly Finding[],
  { alerts }: AlertState,
  settings: AlertSettings,
): Map<string, Finding> {
  const keys = new Set([
    ...findings.map(keyOf),
    ...alerts.flatMap(({ key, id }) => (id === "AppUnreachable" ? key : [])),
  ]);
  const byKey = new Map<string, Finding>();
  for (const finding of findings) {
    const earlier: Finding = finding.id === "RequestsFail" ? { ...finding, id: "AppUnreachable" } : finding;
    if (shouldAlert(finding, settings) && shouldAlert(earlier, settings))
      byKey.set(
        keyOf(keys.has(keyOf(earlier)) || alerts.some(({ key }) => key === keyOf(finding)) ? finding : earlier),
        finding,
      );
  }
  return byKey;
}

/** Merges the current findings into the alert state. */
export function mergeFindings(
  state: AlertState,
  findings: readonly Finding[],
  settings: AlertSettings,
  nowMs: number,
): AlertState {
  const unmatchedFindings = alertsByKey(findings, state, settings);
  const existingAlerts = state.alerts.flatMap((alert): Alert[] => {
    const finding = unmatchedFindings.get(alert.key);
    unmatchedFindings.delete(alert.key);
    if (finding !== undefined) {
      const { resolvedAtMs: _, outageSinceMs = nowMs, ...rest } = alert;
      const { id, severity, finding: text, risk, command, isOutage } = finding;
      // An outage that takes the key of its visitors' errors has its own start.
      const sinceMs = (alert.id ?? id) === id ? alert.sinceMs : nowMs;
      const outage = isOutage && { outageSinceMs: Math.max(outageSinceMs, sinceMs) };
      return [{ ...rest, id, sinceMs, severity, finding: text, risk, command, ...outage }];
    }
    // The problem cleared before any target was notified, so drop the alert.
    if (Object.keys(alert.sentTo).length === 0) return [];
    return [{ ...alert, resolvedAtMs: alert.resolvedAtMs ?? nowMs }];
  });
  const newAlerts = [...unmatchedFindings].map(([key, { id, severity, finding, risk, command, isOutage }]): Alert => {
    return {
      key,
      id,
      severity,
      finding,
      risk,
      command,
      sinceMs: nowMs,
      sentTo: {},
      ...(isOutage && { outageSinceMs: nowMs }),
    };
  });
  return { ...state, alerts: [...existingAlerts, ...newAlerts] };
}

/** The message that is due for the target now, or undefined. */
export function messageFor(
  target: string,
  { alerts, lastMessageAtMs }: AlertState,
  settings: AlertSettings,
  now: { readonly ms: number; readonly isQuiet: boolean },
): Message | undefined {
  const eligibleAlerts = alerts.filter(({ severity }) => !now.isQuiet || severity === "high");
  const isNewOrEscalated = ({ sentTo, severity, resolvedAtMs }: Alert) => {
    const lastSent = sentTo[target];
    return resolvedAtMs === undefined && (lastSent === undefined || isMoreSevere(severity, lastSent.severity));
  };
  const isDueOutage = ({ outageSinceMs }: Alert) =>
    outageSinceMs !== undefined && elapsedMs(outageSinceMs, now.ms) >= settings.outage.for;
  const firing = eligibleAlerts.filter(
    (alert) => isNewOrEscalated(alert) && (isDueOutage(alert) || elapsedMs(alert.sinceMs, now.ms) >= settings.for),
  );
  const { minInterval } = firing.some(isDueOutage) ? settings.outage : settings;
  if (elapsedMs(lastMessageAtMs[target] ?? 0, now.ms) < minInterval) return undefined;
  const resolved = eligibleAlerts.filter(
    ({ sentTo, resolvedAtMs }) =>
      sentTo[target] && resolvedAtMs !== undefined && elapsedMs(resolvedAtMs, now.ms) >= settings.for,
  );
  const reminders = eligibleAlerts.filter(({ sentTo, resolvedAtMs, severity }) => {
    const lastSent = sentTo[target];
    return (
      lastSent &&
      resolvedAtMs === undefined &&
      severity === "high" &&
      elapsedMs(lastSent.atMs, now.ms) >= settings.repeat
    );
  });
  if (firing.length + resolved.length + reminders.length === 0) return undefined;
  // Include pending alerts early, because one fault often causes several alerts within a minute or two.
  const earlyAlerts = eligibleAlerts.filter(
    (alert) =>
      isNewOrEscalated(alert) && !firing.includes(alert) && elapsedMs(alert.sinceMs, now.ms) >= minEarlyAlertAgeMs,
  );
  return {
    firing: sortBySeverity([...firing, ...earlyAlerts]),
    reminders: reminders.filter((one) => !firing.includes(one)),
    resolved,
  };
}

const sortBySeverity = (alerts: readonly Alert[]) =>
  severities.flatMap((severity) => alerts.filter((alert) => alert.severity === severity));

/** Records that the target received the message. */
export function recordDelivery(state: AlertState, target: string, message: Message, nowMs: number): AlertState {
  const sentKeys = new Set([...message.firing, ...message.reminders].map(({ key }) => key));
  const resolvedKeys = new Set(message.resolved.map(({ key }) => key));
  // If a problem cleared while the message was in flight, its alert may have been dropped from the state. Add the alert
  // back, so that the target is also notified of the resolution.
  const clearedAlerts: Alert[] = message.firing
    .filter(({ key }) => !state.alerts.some((alert) => alert.key === key))
    .map((alert) => ({ ...alert, sentTo: {}, resolvedAtMs: nowMs }));
  const alerts = [...state.alerts, ...clearedAlerts].flatMap((alert): Alert[] => {
    if (sentKeys.has(alert.key))
      return [{ ...alert, sentTo: { ...alert.sentTo, [target]: { atMs: nowMs, severity: alert.severity } } }];
    if (!resolvedKeys.has(alert.key)) return [alert];
    const { [target]: _, ...sentTo } = alert.sentTo;
    return Object.keys(sentTo).length === 0 ? [] : [{ ...alert, sentTo }];
  });
  return { ...state, alerts, lastMessageAtMs: { ...state.lastMessageAtMs, [target]: nowMs } };
}

/** Drops the state of targets that are no longer configured. */
export function withOnlyTargets(state: AlertState, targets: readonly string[]): AlertState {
  const configuredOnly = <T>(byTarget: Readonly<Record<string, T>>) =>
    Object.fromEntries(Object.entries(byTarget).filter(([target]) => targets.includes(target)));
  return {
    ...state,
    lastMessageAtMs: configuredOnly(state.lastMessageAtMs),
    alerts: state.alerts.map((one) => ({ ...one, sentTo: configuredOnly(one.sentTo) })),
  };
}

/** Whether `time`, such as "23:15", is within the quiet hours, such as "22:00-07:00". */
export function isWithinQuietHours(quietHours: string | undefined, time: string): boolean {
  const [from = "", to = ""] = quietHours?.split("-") ?? [];
  if (quietHours === undefined) return false;
  return from <= to ? time >= from && time < to : time >= from || time < to;
}
