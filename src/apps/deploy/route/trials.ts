/** Runs trials on this server with the rights that their callers had, so that a rollback depends on neither. */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { describeError } from "../../../env/log.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { childAbortController } from "../../../lib/abort.ts";
import type { KeptUser } from "../../../wherry_api/access/kept_rights.ts";
import { runTrial, type TrialOptions, type TrialResult } from "../../judge/rollback/follow_trial.ts";
import type { Conclusion, TrialRequest } from "../../judge/trial/conclusion.ts";
import { holdPromise, type PromisedRollback, type PromiseStore } from "../../judge/trial/promises.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { withRetries } from "../../model/api/retries.ts";
import { fieldManagerForUser } from "../../model/objects/change_author.ts";
import type { DeploymentId } from "../../model/record/record.ts";
import { readAppliedReleases } from "../../model/releases/ledger.ts";
import { withEventLoopYield } from "./event_loop.ts";

const maxTrials = 100;
const maxTrialsPerUser = 25;

/** The ServiceAccounts of a namespace share a limit, because its editors can create any number of them. */
const tenantOf = (user: string) => /^system:serviceaccount:[^:]+/.exec(user)?.[0] ?? user;

export interface TrialsOptions extends PromiseStore {
  clientAs(user: KeptUser): RestClient;
}

export interface Caller {
  readonly name: string;
  readonly api: RestClient;
  /** Returns the caller with their present rights, or undefined if those do not let them deploy the app. */
  keepRights(id: DeploymentId): KeptUser | undefined;
}

type Report = DeployContext["report"];

export class Trials {
  readonly #options: TrialsOptions;
  /** The tenant of each running trial. */
  readonly #users: string[] = [];

  constructor(options: TrialsOptions) {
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
  start(caller: Caller, report: Report, request: TrialRequest, options: TrialOptions): Promise<Conclusion> {
    const { id, timeoutMs, rollsBack } = request;
    const user = id && rollsBack ? caller.keepRights(id) : undefined;
    const ofCaller = { ...options, user: caller.name };
    return this.#follow(caller.name, id, report, async (contextFor) => {
      if (id === undefined || user === undefined) return runTrial(contextFor(caller.api), request, ofCaller);
      const context = contextFor(this.#options.clientAs(user));
      const [current] = await withRetries(context, () => readAppliedReleases(context, id));
      // Rights that were kept for a future number would apply to another user's release.
      if (current?.trial?.fallback === undefined || current.number !== (request.release ?? current.number))
        return runTrial(contextFor(caller.api), request, ofCaller);
      const release = current.number;
      await holdPromise(this.#options, { user, via: options.via, id, release, timeoutMs }, context.signal);
      // A client whose user has lost their rights cannot finish its apply, although it may stay connected.
      const isClientConnected = () => options.isClientConnected?.() !== false && caller.keepRights(id) !== undefined;
      return runTrial(context, { ...request, release }, { ...ofCaller, isClientConnected });
    });
  }

  /** Follows the rest of a trial whose server has stopped. */
  resume(promise: PromisedRollback): void {
    const { user, via, id, timeoutMs } = promise;
    const resuming = this.#follow(
      user.name,
      id,
      () => {},
      async (contextFor) => {
        const context = contextFor(this.#options.clientAs(user));
        await holdPromise(this.#options, promise, context.signal);
        if (context.clock.now() >= user.keptRights.untilMs) throw new Error("its server was stopped for too long");
        const releases = await withRetries(context, () => readAppliedReleases(context, id));
        const later = releases.filter(({ number }) => number > promise.release);
        // The trial's own rollbacks belong to it. Any other release has ended it.
        const release = (later.every(({ isAutomatic }) => isAutomatic) && later[0]?.number) || promise.release;
        const request = { id, release, timeoutMs, objects: [], rollsBack: true };
        return runTrial(context, request, { via, user: user.name, isClientConnected: () => false });
      },
    );
    // `#follow` has logged the error.
    resuming.catch(() => undefined);
  }

  /** The contexts that `run` makes end with the trial. */
  async #follow(
    user: string,
    id: DeploymentId | undefined,
    report: Report,
    run: (contextFor: (api: RestClient) => DeployContext & { readonly signal: AbortSignal }) => Promise<TrialResult>,
  ): Promise<Conclusion> {
    const { clock, log } = this.#options;
    const stop = childAbortController(this.#options.signal);
    let isFollowed = true;
    this.#users.push(tenantOf(user));
    const serving = run((api) => ({
      api: withEventLoopYield(api, clock, stop.signal),
      clock,
      signal: stop.signal,
      manager: fieldManagerForUser(user, "rollback"),
      report: (event) => (isFollowed ? report(event) : undefined),
    })).finally(() => {
      isFollowed = false;
    });
    const fields = { area: "deploy", user, namespace: id?.namespace, name: id?.name };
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
