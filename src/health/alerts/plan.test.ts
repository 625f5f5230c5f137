import { expect, test } from "bun:test";
import type { Finding, Severity } from "../diagnosis/finding.ts";
import { isWithinQuietHours, mergeFindings, messageFor, recordDelivery, withOnlyTargets } from "./plan.ts";
import { AlertSettings } from "./settings.ts";
import { type AlertState, noAlerts } from "./state.ts";

const minuteMs = 60_000;
const startMs = Date.parse("2026-12-19T03:00:00Z");

/** Builds a finding, which is a problem that a health check detected. `about` names the affected object. */
function finding(id: Finding["id"], about?: string, severity: Severity = "high"): Finding {
  return {
    id,
    ...(about ? { about } : {}),
    severity,
    finding: `${id} was detected`,
    risk: "loss",
    command: "fix",
    autoFixable: false,
  };
}

/**
 * Simulates alerting minute by minute. Returns the final state, and one line for each message that the notification
 * target "ops" received. A line starts with the minute, as in "3 +NodeLost n1". "+" marks a new alert, "-" a resolved
 * alert and "=" a reminder.
 */
function simulateAlerting(
  minutes: number,
  findingsAt: (minute: number) => readonly Finding[],
  {
    settings = {},
    isQuiet = () => false,
    state = noAlerts,
    deliveryFails = () => false,
    startMinute = 0,
  }: {
    readonly settings?: object;
    readonly isQuiet?: (minute: number) => boolean;
    readonly state?: AlertState;
    readonly deliveryFails?: (minute: number) => boolean;
    /** The minute at which the simulation starts. */
    readonly startMinute?: number;
  } = {},
) {
  const parsedSettings = AlertSettings.parse(settings);
  const sentMessages: string[] = [];
  let currentState = state;
  for (let minute = startMinute; minute < startMinute + minutes; minute++) {
    const ms = startMs + minute * minuteMs;
    currentState = mergeFindings(currentState, findingsAt(minute), parsedSettings, ms);
    const message = messageFor("ops", currentState, parsedSettings, { ms, isQuiet: isQuiet(minute) });
    if (message === undefined || deliveryFails(minute)) continue;
    const withMark = (mark: string, alerts: readonly { readonly key: string }[]) => alerts.map(({ key }) => mark + key);
    sentMessages.push(
      [
        minute,
        ...withMark("+", message.firing),
        ...withMark("=", message.reminders),
        ...withMark("-", message.resolved),
      ].join(" "),
    );
    currentState = recordDelivery(currentState, "ops", message, ms);
  }
  return { messages: sentMessages, state: currentState };
}

test("a lasting problem sends one alert, and one more message when it is resolved", () => {
  const nodeFindings = [finding("NodeNotReady", "n2")];
  expect(simulateAlerting(600, (minute) => (minute >= 10 && minute < 300 ? nodeFindings : [])).messages).toEqual([
    "13 +NodeNotReady n2",
    "303 -NodeNotReady n2",
  ]);
});

test("a brief problem sends no alert, and a flapping problem sends a single alert", () => {
  const down = [finding("AppDown", "shop/web")];
  expect(simulateAlerting(600, (minute) => (minute % 10 < 2 ? down : [])).messages).toEqual([]);
  expect(simulateAlerting(600, (minute) => (minute % 10 < 8 ? down : [])).messages).toEqual(["3 +AppDown shop/web"]);
});

test("alerts from one fault are grouped into a message, and the next message waits for minInterval", () => {
  const apps = Array.from({ length: 40 }, (_, index) => finding("AppDown", `shop/${index}`));
  const { messages } = simulateAlerting(60, (minute) => [
    finding("NodeNotReady", "n2"),
    ...(minute >= 2 ? apps : []),
    ...(minute >= 4 ? [finding("SwapFull")] : []),
  ]);
  expect(messages).toHaveLength(2);
  expect(messages[0]?.split(" +")).toHaveLength(42);
  expect(messages[1]).toBe("8 +SwapFull");
});

test("a high-severity alert is repeated daily, and other alerts are sent once", () => {
  const { messages } = simulateAlerting(2 * 24 * 60, () => [
    finding("DiskFull", "n1"),
    finding("EvenMembers", undefined, "medium"),
  ]);
  expect(messages).toEqual(["3 +DiskFull n1 +EvenMembers", "1443 =DiskFull n1"]);
});

test("an alert is sent again if its severity rises", () => {
  const { messages } = simulateAlerting(60, (minute) => [finding("DiskFull", "n1", minute < 30 ? "medium" : "high")]);
  expect(messages).toEqual(["3 +DiskFull n1", "30 +DiskFull n1"]);
});

test("quiet hours delay all alerts except high-severity alerts", () => {
  const findings = [finding("AppDown", "shop/web"), finding("AppDegraded", "shop/db", "medium")];
  const temporaryFinding = finding("AppDegraded", "shop/x", "medium");
  const { messages } = simulateAlerting(120, (minute) => [...findings, ...(minute < 30 ? [temporaryFinding] : [])], {
    isQuiet: (minute) => minute < 60,
  });
  expect(messages).toEqual(["3 +AppDown shop/web", "60 +AppDegraded shop/db"]);
});

test("after failed deliveries, a target is notified only of problems that still exist and are not ignored", () => {
  const findings = (minute: number) => [
    finding(minute < 30 ? "ClockFree" : "SwapFull"),
    finding("NoBackup"),
    finding("AppDown", "test/a"),
  ];
  // `least` is the earlier name of `minSeverity`.
  const settings = { ignore: ["NoBackup", "AppDown test/*"], least: "high" };
  expect(simulateAlerting(60, findings, { settings, deliveryFails: (minute) => minute < 40 }).messages).toEqual([
    "40 +SwapFull",
  ]);
});

test("a new leader continues from the stored state", () => {
  const down = [finding("AppDown", "shop/web")];
  const { state } = simulateAlerting(10, () => down);
  expect(simulateAlerting(10, () => down, { state, startMinute: 10 }).messages).toEqual([]);
  expect(simulateAlerting(10, () => [], { state, startMinute: 10 }).messages).toEqual(["13 -AppDown shop/web"]);
  // The resolution is still sent if the previous leader's clock was a year ahead of the new leader's clock.
  expect(simulateAlerting(10, () => [], { state, startMinute: -365 * 24 * 60 }).messages).toEqual([
    `${-365 * 24 * 60 + 3} -AppDown shop/web`,
  ]);
  // If the notified target has been removed from the settings, the resolved alert is dropped immediately.
  const stateWithoutTarget = withOnlyTargets(state, ["others"]);
  expect(mergeFindings(stateWithoutTarget, [], AlertSettings.parse({}), startMs).alerts).toEqual([]);
});

test("quiet hours can span midnight", () => {
  const within = ["21:59", "22:00", "00:00", "06:59", "07:00"].map((time) => isWithinQuietHours("22:00-07:00", time));
  expect(within).toEqual([false, true, true, true, false]);
  expect([
    isWithinQuietHours("12:00-13:00", "12:30"),
    isWithinQuietHours("12:00-13:00", "13:00"),
    isWithinQuietHours(undefined, "12:30"),
  ]).toEqual([true, false, false]);
});

test("RequestsFail keeps the key of earlier releases, and either ID ignores it", () => {
  const errors = finding("RequestsFail", "shop/web");
  const unreachable = finding("AppUnreachable", "shop/web");
  const messages = (findings: Finding[], ignore: string[] = []) =>
    simulateAlerting(5, () => findings, { settings: { ignore } }).messages;
  expect(messages([errors])).toEqual(["3 +AppUnreachable shop/web"]);
  expect(messages([unreachable, errors])).toEqual(["3 +AppUnreachable shop/web +RequestsFail shop/web"]);
  expect(messages([unreachable, errors], ["AppUnreachable shop/*"])).toEqual([]);
  expect(messages([errors], ["RequestsFail"])).toEqual([]);
});

test("an outage between visitors' errors has its own start and its own end", () => {
  const errors = finding("RequestsFail", "shop/web", "medium");
  const outage = { ...finding("AppUnreachable", "shop/web"), isOutage: true };
  const findingsAt = (minute: number) => [minute >= 10 && minute < 20 ? outage : errors];
  expect(simulateAlerting(15, findingsAt).state.alerts).toMatchObject([{ sinceMs: startMs + 10 * minuteMs }]);
  expect(simulateAlerting(40, findingsAt).messages).toEqual([
    "3 +AppUnreachable shop/web",
    "11 +AppUnreachable shop/web",
    "23 +RequestsFail shop/web -AppUnreachable shop/web",
  ]);
});
