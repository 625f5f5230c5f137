/**
 * Reads and writes the alert report, which records the delivery state of alerts in the ConfigMap wherry-alerts. The
 * report is read by `wherry status`, by administrators, and by the next leader after a failover.
 */

import { z } from "zod";
import { jsonWithStoredKeys } from "../../lib/rename_keys.ts";
import { AlertState } from "./state.ts";

/**
 * Setting this annotation on the wherry-alerts Secret requests a test message. Here and in the ConfigMap key
 * `trial.json`, "trial" means test.
 */
export const testAlertAnnotation = "wherry.io/alerts-trial";

/** The result of a test message. */
export const TestAlertResult = z.object({
  /** The value of the annotation that requested the test. */
  requestId: z.string(),
  /** One entry for each target. `to` is the target's name. */
  results: z.array(z.object({ to: z.string(), problem: z.string().optional() })),
});
export type TestAlertResult = z.infer<typeof TestAlertResult>;

export interface AlertReport {
  readonly state: AlertState | undefined;
  /** Why messages cannot be sent. */
  readonly problem: string | undefined;
  /** The result of the last test message. */
  readonly testResult: TestAlertResult | undefined;
}

/**
 * Maps the field names in the code (left) to the older keys in the stored JSON (right). The older keys are still used
 * so that 0.6.0 can read the report.
 */
const reportJson = jsonWithStoredKeys({
  severity: "gravity",
  resolvedAtMs: "goneMs",
  sentTo: "told",
  lastMessageAtMs: "lastMs",
  requestId: "asked",
});

export function readReport(data: Readonly<Record<string, string>> | undefined): AlertReport {
  const tryParse = <T>(schema: z.ZodType<T>, text: string | undefined): T | undefined => {
    try {
      return text === undefined ? undefined : schema.safeParse(reportJson.parse(text)).data;
    } catch {
      return undefined;
    }
  };
  return {
    state: tryParse(AlertState, data?.["state.json"]),
    problem: data?.problem,
    testResult: tryParse(TestAlertResult, data?.["trial.json"]),
  };
}

export function toConfigMapData({ state, problem, testResult }: AlertReport): Record<string, string> {
  return {
    ...(state === undefined ? {} : { "state.json": reportJson.stringify(state) }),
    ...(problem === undefined ? {} : { problem }),
    ...(testResult === undefined ? {} : { "trial.json": reportJson.stringify(testResult) }),
  };
}
