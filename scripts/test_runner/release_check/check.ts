/** Runs the parts of the release check one after the other, because each expects an idle host. */
import {
  type Attempt,
  attemptsOf,
  type CheckOptions,
  logName,
  partsToRun,
  type Results,
  resultsFor,
  withAttempt,
} from "./plan.ts";

export interface CheckEffects {
  /** Names the current contents of the working tree. */
  source(): string;
  load(): Results | undefined;
  save(results: Results): void;
  /** Resolves to undefined if the user has interrupted the part. Never rejects. */
  runPart(name: string, logName: string): Promise<Attempt | undefined>;
}

export interface CheckOutcome {
  readonly results: Results;
  /** Why the check has stopped before its last part. */
  readonly stopped?: string;
}

/** Goes on after a failure, and saves the results after each part. */
export async function runCheck(options: CheckOptions, effects: CheckEffects): Promise<CheckOutcome> {
  let results = resultsFor(effects.source(), effects.load());
  effects.save(results);
  for (const name of partsToRun(options, results)) {
    const attempt = await effects.runPart(name, logName(name, attemptsOf(results, name).length + 1));
    if (attempt === undefined) return { results, stopped: `${name} was interrupted: continue with --resume` };
    if (effects.source() !== results.source)
      return { results, stopped: `the source changed during ${name}, so its result does not count` };
    results = withAttempt(results, name, attempt);
    effects.save(results);
  }
  return { results };
}
