import { expect, test } from "bun:test";
import { mergeFindings } from "./plan.ts";
import { readReport, toConfigMapData } from "./report.ts";
import { parseAlertSettings, settingsKey } from "./settings.ts";
import { noAlerts } from "./state.ts";

// These fixtures use the stored key names, such as `gravity` for the severity and `told` for the deliveries. The keys
// must not change, because earlier releases read them.
const storedAlert = {
  key: "NodeNotReady n2",
  gravity: "high",
  finding: "n2 is not ready",
  risk: "its pods are down",
  command: "wherry why node/n2",
  sinceMs: 1,
};
const storedDeliveries = { told: { webhook: { atMs: 2, gravity: "medium" } } };
const stateJson = (alert: object) => JSON.stringify({ version: 1, alerts: [alert], lastMs: { webhook: 2 } });

test("a stored report is written back unchanged", () => {
  const data = {
    "state.json": stateJson({ ...storedAlert, goneMs: 3, ...storedDeliveries }),
    problem: "webhook: timeout",
    "trial.json": '{"asked":"request-1","results":[{"to":"webhook","problem":"timeout"}]}',
  };
  expect(toConfigMapData(readReport(data))).toEqual(data);
});

test("the time at which an alert was resolved is stored as goneMs", () => {
  const report = readReport({ "state.json": stateJson({ ...storedAlert, ...storedDeliveries }) });
  const settings = parseAlertSettings({ [settingsKey]: btoa("to: [{webhook: 'https://alerts.example/hook'}]") });
  const state = mergeFindings(report.state ?? noAlerts, [], settings, 3);
  expect(toConfigMapData({ ...report, state })).toEqual({
    "state.json": stateJson({ ...storedAlert, ...storedDeliveries, goneMs: 3 }),
  });
});
