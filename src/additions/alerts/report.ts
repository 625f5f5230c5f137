/**
 * Reads and writes the data of the ConfigMap wherry-alerts, which holds the delivery state of alerts. The next leader,
 * `wherry status` and administrators read it.
 */
import { z } from "zod";
import { AlertState } from "./state.ts";

/** An annotation on the wherry-alerts Secret that requests a test message. Its value is copied into the report. */
export const testAlertAnnotation = "wherry.io/alerts-trial";

/** The result of a test message. `asked` is the value of the annotation that requested it. */
export const TestAlert = z.object({
  asked: z.string(),
  results: z.array(z.object({ to: z.string(), problem: z.string().optional() })),
});
export type TestAlert = z.infer<typeof TestAlert>;

export interface AlertReport {
  readonly state: AlertState | undefined;
  /** Why messages cannot be sent. */
  readonly problem: string | undefined;
  /** The result of the last test message. */
  readonly testResult: TestAlert | undefined;
}

export function readReport(data: Readonly<Record<string, string>> | undefined): AlertReport {
  const tryParse = <T>(schema: z.ZodType<T>, text: string | undefined): T | undefined => {
    try {
      return text === undefined ? undefined : schema.safeParse(JSON.parse(text)).data;
    } catch {
      return undefined;
    }
  };
  return {
    state: tryParse(AlertState, data?.["state.json"]),
    problem: data?.problem,
    testResult: tryParse(TestAlert, data?.["trial.json"]),
  };
}

export function reportData({ state, problem, testResult }: AlertReport): Record<string, string> {
  return {
    ...(state === undefined ? {} : { "state.json": JSON.stringify(state) }),
    ...(problem === undefined ? {} : { problem }),
    ...(testResult === undefined ? {} : { "trial.json": JSON.stringify(testResult) }),
  };
}
