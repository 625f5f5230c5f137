/** Hands a release's trial to the server, and follows it until the app serves or has failed. */

import { type ApplyEvent, deployPath, operationIdParameter } from "../../apps/deploy/protocol/protocol.ts";
import type { App, FollowTrial } from "../../apps/deploy/steps/app.ts";
import { defaultTrialTimeoutMs, runTrial } from "../../apps/judge/rollback/follow_trial.ts";
import type { Conclusion } from "../../apps/judge/trial/conclusion.ts";
import { withRetries } from "../../apps/model/api/retries.ts";
import { readLines } from "../../client/rest/watch.ts";
import { nameSuffix } from "../../env/random.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import type { Cli } from "../cli.ts";
import { showNotices } from "../output/events.ts";
import { printableLines } from "../output/printable_lines.ts";
import { composeContext } from "./progress.ts";

export interface TrialFlags {
  readonly timeoutMs?: number | undefined;
  readonly rollsBack?: boolean | undefined;
  readonly waitsForVerdict?: true | undefined;
}

/** `needsVerdict` is asked when the trial starts, and has the effect of --wait. */
export function trialOnServer(cli: Cli, flags: TrialFlags, needsVerdict: () => boolean): App["trial"] {
  const { timeoutMs = defaultTrialTimeoutMs, rollsBack = true } = flags;
  const follow: FollowTrial = (request, signal) =>
    followTrial(cli)({ ...request, waitsForVerdict: flags.waitsForVerdict || needsVerdict() || undefined }, signal);
  return { timeoutMs, rollsBack, follow };
}

const followTrial =
  (cli: Cli): FollowTrial =>
  async (request, signal) => {
    cli.events?.setResult({ release: request.release });
    // Progress lines can include text from containers.
    const context = { ...(await composeContext({ ...cli, warn: (line) => cli.warn(printableLines(line)) })), signal };
    const query = [[operationIdParameter, nameSuffix(cli.env.random, 16)]] as const;
    const shown = new Set<string>();
    /** Returns undefined if the connection was lost. Repeating the request attaches to the trial, or restarts it. */
    const follow = async (stream: AsyncIterable<Uint8Array>): Promise<Conclusion | undefined> => {
      for await (const line of readLines(stream)) {
        if (line === "" || shown.has(line)) continue;
        shown.add(line);
        const event: ApplyEvent = JSON.parse(line);
        if (event.type === "conclusion") return event.conclusion;
        if (event.type !== "build" && event.type !== "done") await context.report(event);
      }
      return undefined;
    };
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      const stream = await withRetries(context, () =>
        context.api
          .stream({ method: "POST", path: `${deployPath}/trial`, query, body: request }, signal)
          .catch((error: unknown) =>
            error instanceof StatusError && error.code < 500 ? error : Promise.reject(error),
          ),
      );
      if (stream instanceof StatusError) {
        // After a revocation, the server goes on with the trial, and this command cannot.
        if (stream.code === 401) throw stream;
        await showNotices(
          cli,
          noteOf`TrialInCommand: the release is watched only while this command runs, because ${stream.message}`,
        );
        break;
      }
      const conclusion = await follow(stream).catch(() => undefined);
      signal.throwIfAborted();
      if (conclusion !== undefined) return conclusion;
    }
    // As on the server, the limits of a coding agent do not keep a failed release from being rolled back.
    const { conclusion } = await runTrial({ ...context, protectionError: undefined }, request, { via: "cli" });
    return conclusion.outcome === "deployed" ? { ...conclusion, continues: undefined } : conclusion;
  };

/** After that many lost connections, the command judges the release itself. */
const maxAttempts = 5;
