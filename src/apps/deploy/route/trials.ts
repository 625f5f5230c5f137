/** Runs trials on this server with their callers' rights, so that a rollback does not depend on the client. */
import type { Clock } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { fieldManagerForUser } from "../change_author.ts";
import type { DeployContext } from "../context.ts";
import type { Conclusion, TrialRequest } from "../trial/conclusion.ts";
import { runTrial, type TrialOptions, type TrialResult } from "../trial/run.ts";
import { withEventLoopYield } from "./event_loop.ts";

const [maxTrials, maxTrialsPerUser] = [100, 25];

/** The ServiceAccounts of a namespace share a limit, because its editors can create any number of them. */
const tenantOf = (user: string) => /^system:serviceaccount:[^:]+/.exec(user)?.[0] ?? user;

export class Trials {
  readonly #options: { readonly clock: Clock; readonly log: Log; readonly signal: AbortSignal };
  /** The tenant of each running trial. */
  readonly #users: string[] = [];

  constructor(options: { readonly clock: Clock; readonly log: Log; readonly signal: AbortSignal }) {
    this.#options = options;
  }

  /** Throws StatusError 429 if the user cannot start another trial now. */
  requireRoom(user: string): void {
    if (
      this.#users.length >= maxTrials ||
      this.#users.filter((one) => one === tenantOf(user)).length >= maxTrialsPerUser
    )
      throw new StatusError(429, "TooManyRequests", "too many releases are on trial. Try again in a minute");
  }

  /** Resolves when the app serves or has failed. The trial then goes on without reporting. */
  async start(
    { api, report }: Pick<DeployContext, "api" | "report">,
    request: TrialRequest,
    options: TrialOptions & { readonly user: string },
  ): Promise<Conclusion> {
    const { clock, log } = this.#options;
    const { user } = options;
    const stop = childAbortController(this.#options.signal);
    let isFollowed = true;
    const context: DeployContext = {
      ...{ api: withEventLoopYield(api, clock, stop.signal), clock, signal: stop.signal },
      manager: fieldManagerForUser(user, "rollback"),
      report: (event) => (isFollowed ? report(event) : undefined),
    };
    this.#users.push(tenantOf(user));
    const serving = runTrial(context, request, options).finally(() => {
      isFollowed = false;
    });
    const fields = { area: "deploy", user, namespace: request.id?.namespace, name: request.id?.name };
    void serving
      .then(async (first) => {
        for (let result: TrialResult | undefined = first; result !== undefined; result = await result.finish?.()) {
          const { conclusion } = result;
          if (conclusion.outcome === "failed" && conclusion.rolledBackTo !== undefined)
            log.warn("rolled back a release", { ...fields, release: conclusion.rolledBackTo });
        }
      })
      .catch(
        (error: unknown) =>
          stop.signal.aborted || log.warn("a trial ended early", { ...fields, error: describeError(error) }),
      )
      .finally(() => {
        stop.abort();
        this.#users.splice(this.#users.indexOf(tenantOf(user)), 1);
      });
    return (await serving).conclusion;
  }
}
