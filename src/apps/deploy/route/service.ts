/** Implements the deploy API: previews, applies, rollbacks and removals, with concurrency and time limits. */

import { findObject } from "../../../client/rest/object.ts";
import type { Random } from "../../../env/random.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { parseGoDurationMs } from "../../../kinds/meta/timestamp.ts";
import { previewWithImages } from "../../apply/images/resolve.ts";
import { type Preview, withEdits, withSavedDifferences } from "../../check/preview.ts";
import {
  type FindOwningSource,
  planManualRollback,
  previewManualRollback,
  runManualRollback,
} from "../../judge/rollback/manual_rollback.ts";
import type { TrialRequest } from "../../judge/trial/conclusion.ts";
import { readWithPlaceholders } from "../../load/generated_values.ts";
import { readInThisProcess } from "../../load/resolve_bundle.ts";
import { type DeployContext, DeployError, HazardError } from "../../model/api/context.ts";
import { errorEventOf } from "../../model/api/failure_text.ts";
import type { Reader, ReadResult } from "../../model/deploy_input.ts";
import { fieldManagerForUser } from "../../model/objects/change_author.ts";
import { readMarks } from "../../model/record/marks.ts";
import { readRecord, recordPath } from "../../model/record/store.ts";
import { readLogs } from "../../model/releases/content.ts";
import { inForceOf, readRunningDefinition } from "../../model/settings/in_force.ts";
import { readRouteDrift } from "../../model/settings/route_drift.ts";
import { applyRemoval, previewRemoval } from "../lifecycle/remove.ts";
import { startProject, stopProject } from "../lifecycle/stop_start.ts";
import { resolvePolicy } from "../policy/policy.ts";
import type {
  ApplyEvent,
  AppRequest,
  DeployRequest,
  Inspection,
  PreviewResponse,
  ProjectRequest,
  ReleaseLog,
  ReleaseRequest,
  ReleaseRollbackRequest,
  RemoveRequest,
  RollbackPreview,
  SavedApp,
  StartRequest,
} from "../protocol/protocol.ts";
import type { FollowTrial } from "../steps/app.ts";
import { applyRequest } from "./apply_request.ts";
import { withEventLoopYield } from "./event_loop.ts";
import { readKeptCommit } from "./kept_commit.ts";
import {
  definitionOfRequest,
  findSavedApp,
  type LoadOptions,
  loadRequest,
  savedRequestOf,
  toDeployInput,
} from "./load_request.ts";
import { Run } from "./runs.ts";
import { joinDigest, splitDigest } from "./seed.ts";
import { type Caller, Trials, type TrialsOptions } from "./trials.ts";

export interface DeployServiceOptions extends TrialsOptions {
  readonly random: Random;
  readonly read?: Reader | undefined;
  readonly findSource: FindOwningSource;
}

type Variables = Readonly<Record<string, string>>;

const maxRequests = 8;
const maxRequestsPerUser = 3;
/** The time limit for a preview. It is just below the API server's own timeout of one minute. */
const previewTimeoutMs = 55_000;
const applyTimeoutMs = 30 * 60_000;

export class DeployService {
  readonly #options: DeployServiceOptions;
  readonly #trials: Trials;
  /** The user name of each in-flight request. */
  readonly #inFlightUsers: string[] = [];

  constructor(options: DeployServiceOptions) {
    this.#options = options;
    this.#trials = new Trials(options);
  }

  inspect(caller: Caller, request: DeployRequest): Promise<Inspection> {
    const runInSlot = this.#reserveSlot(caller, previewTimeoutMs);
    return runInSlot(async () => {
      // Use a placeholder project name, because the user may not have entered a name yet. Without a name, parsing would
      // stop before it has found all of the required files.
      const input = toDeployInput((await definitionOfRequest(caller.api, request)).definition, request);
      const read = (variables: Variables) =>
        (this.#options.read ?? readInThisProcess)({ ...input, variables, defaultProject: "unnamed" });
      const readResult = await readWithPlaceholders(read, request.variables ?? {});
      return {
        ...inspectionOf(readResult),
        project: readResult.project === "unnamed" ? undefined : readResult.project,
      };
    });
  }

  async saved({ api }: Caller, app: AppRequest): Promise<SavedApp> {
    const { id, definition, isFromGit } = await findSavedApp(api, app);
    if (definition === undefined || isFromGit) return {};
    const { rehearses } = await readMarks(api, id);
    const request = { ...savedRequestOf(id, definition), ...(rehearses && { rehearse: true }) };
    const running = await readRunningDefinition(api, id);
    const routeDrift = await readRouteDrift(api, id, (running?.definition ?? definition).settings);
    if (running === undefined || running.isNewest) return { request, routeDrift };
    return { request, routeDrift, inForce: inForceOf(running.definition, request.variables ?? {}) };
  }

  preview(caller: Caller, request: DeployRequest): Promise<PreviewResponse> {
    const runInSlot = this.#reserveSlot(caller, previewTimeoutMs);
    return runInSlot(async (context) => {
      // The client's digest also contains the random seed from which values such as passwords are generated. Reusing
      // that seed makes the preview and the later apply generate the same values.
      const { seed } = splitDigest(request.digest, this.#options.random);
      let inspection: Inspection = { variables: [], missingFiles: [] };
      try {
        const onRead = (read: ReadResult) => {
          inspection = inspectionOf(read);
        };
        const { bundle, options, buildPlan } = await this.#load(context, request, { seed, onRead });
        const { notes } = await resolvePolicy(context, bundle, request);
        const planned = await previewWithImages(context, { ...bundle, notes: [...bundle.notes, ...notes] }, options);
        const result = await withSavedDifferences(context.api, bundle, await withEdits(context.api, bundle, planned));
        const hasGenerated = Object.keys(bundle.generated ?? {}).length > 0;
        return {
          ...inspection,
          servicesToBuild: buildPlan?.servicesToBuild,
          preview: hasGenerated ? { ...result, digest: joinDigest(result.digest, seed) } : result,
        };
      } catch (error) {
        if (!(error instanceof DeployError)) throw error;
        return { ...inspection, problem: error.message, consoleProblem: error.consoleText };
      }
    });
  }

  apply(caller: Caller, request: DeployRequest): Run {
    this.#trials.requireRoom(caller.name);
    const work = async (context: DeployContext, send: (event: ApplyEvent) => void) => {
      const { digest, seed } = splitDigest(request.digest, this.#options.random);
      const loaded = await this.#load(context, request, { seed });
      const user = caller.name;
      const variables = { ...loaded.bundle.generated, ...request.variables };
      const follow: FollowTrial = (trial) => this.#trials.start(caller, send, trial, { via: "console", variables });
      const isOk = await applyRequest(context, {
        ...loaded,
        user,
        commit: await readKeptCommit(context.api, request),
        digest,
        send,
        follow,
        policy: request,
        pulls: request.pull,
      });
      const fields = {
        area: "deploy",
        user,
        namespace: loaded.bundle.namespace,
        name: loaded.bundle.project ?? loaded.bundle.name,
        isOk,
      };
      this.#options.log.info("applied a user's files", fields);
      return isOk;
    };
    return this.#runInBackground(caller, work, Math.max(0, parseGoDurationMs(request.releaseTimeout ?? "") ?? 0));
  }

  /** The stream ends without a conclusion if the server stops, and the client then repeats the request. */
  trial(caller: Caller, request: TrialRequest): Run {
    this.#trials.requireRoom(caller.name);
    return new Run(this.#options.clock, (send, isClientConnected) =>
      this.#trials.start(caller, send, request, { via: "cli", isClientConnected }).then(
        (conclusion) => send({ type: "conclusion", conclusion }),
        (error: unknown) => {
          if (!this.#options.signal.aborted) send(errorEventOf(error));
        },
      ),
    );
  }

  previewRemoval(caller: Caller, request: RemoveRequest): Promise<Preview> {
    return this.#reserveSlot(
      caller,
      previewTimeoutMs,
    )((context) =>
      previewRemoval(context, request).catch((error: unknown) => {
        // `previewRemoval` throws DeployError only for a missing permission. It reports all other problems in its
        // result.
        throw error instanceof DeployError ? new StatusError(403, "Forbidden", error.message) : error;
      }),
    );
  }

  remove(caller: Caller, request: RemoveRequest): Run {
    return this.#runInBackground(
      caller,
      async (context) => (await applyRemoval(context, request, { digest: request.digest })).isOk,
    );
  }

  stop(caller: Caller, request: ProjectRequest): Run {
    return this.#runInBackground(caller, (context) => stopProject(context, request).then(() => true));
  }

  start(caller: Caller, request: StartRequest): Run {
    return this.#runInBackground(caller, (context) => startProject(context, request));
  }

  releaseLog({ api }: Caller, { id, number }: ReleaseRequest): Promise<ReleaseLog> {
    return readLogs(api, id, number);
  }

  previewRollback(caller: Caller, request: ReleaseRollbackRequest): Promise<RollbackPreview> {
    const runInSlot = this.#reserveSlot(caller, previewTimeoutMs);
    return runInSlot(async (context) => {
      try {
        const plan = await this.#planRollback(context, request);
        return { preview: await previewManualRollback(context, plan), source: plan.source?.name };
      } catch (error) {
        if (!(error instanceof DeployError)) throw error;
        return { problem: error.message };
      }
    });
  }

  rollBack(caller: Caller, request: ReleaseRollbackRequest): Run {
    return this.#runInBackground(caller, async (context) => {
      const plan = await this.#planRollback(context, request);
      const manager = fieldManagerForUser(caller.name, "rollback");
      const origin = { via: "console", user: caller.name } as const;
      return (await runManualRollback({ ...context, manager }, plan, { origin })).isOk;
    });
  }

  async #planRollback(context: DeployContext, { id, prune, runJobs, byTag, ...rest }: ReleaseRollbackRequest) {
    const record = await readRecord(context.api, id);
    if (record === undefined) {
      // `readRecord` returns undefined both for a missing record and for 403 Forbidden. Repeat the read with
      // `findObject`, which throws on 403, so that the user sees the real cause.
      await findObject(context.api, recordPath(id));
      throw new DeployError(`the namespace ${id.namespace} has no app ${id.name}`);
    }
    return planManualRollback(context, {
      ...rest,
      record,
      findSource: this.#options.findSource,
      runsJobs: runJobs,
      usesTags: byTag,
      prunes: prune,
      isConsole: true,
      howToPrune: "select the option to remove the services that the release does not have",
    });
  }

  /**
   * Starts a background operation. Throws StatusError 429 if too many requests are in flight. Later failures are
   * reported as events.
   */
  #runInBackground(
    caller: Caller,
    work: (context: DeployContext, send: (event: ApplyEvent) => void) => Promise<boolean>,
    extraMs = 0,
  ): Run {
    const runInSlot = this.#reserveSlot(caller, applyTimeoutMs + extraMs);
    return new Run(this.#options.clock, async (send) => {
      const manager = fieldManagerForUser(caller.name, "console");
      const isOk = await runInSlot((context) => work({ ...context, manager, report: send }, send)).catch(
        (error: unknown) => {
          send({ ...errorEventOf(error), ...(error instanceof HazardError && { hazards: error.hazards }) });
          return false;
        },
      );
      send({ type: "done", isOk });
    });
  }

  #load(context: DeployContext, request: DeployRequest, options: Omit<LoadOptions, "read">) {
    return loadRequest(context, request, { ...options, read: this.#options.read ?? readInThisProcess });
  }

  /**
   * Reserves a request slot, and returns a function that runs the work and then releases the slot. That function must
   * be called exactly once.
   */
  #reserveSlot({ name, api }: Caller, timeoutMs: number) {
    const { clock, signal: stopSignal } = this.#options;
    const inFlightUsers = this.#inFlightUsers;
    if (
      inFlightUsers.length >= maxRequests ||
      inFlightUsers.filter((other) => other === name).length >= maxRequestsPerUser
    )
      throw new StatusError(429, "TooManyRequests", "too many deployments are in progress. Try again in a moment", {
        retryAfterSeconds: 5,
      });
    inFlightUsers.push(name);
    return async <T>(work: (context: DeployContext) => Promise<T>): Promise<T> => {
      const stop = new AbortController();
      const stopWith = (cause: string) => () =>
        stop.abort(new StatusError(504, "Timeout", `${cause}. Try again: applied objects are not changed twice`));
      const onServerStop = stopWith("the server is stopping");
      const startTimer = () =>
        clock.schedule(timeoutMs, stopWith(`the request did not finish within ${timeoutMs / 1000} s`));
      let timer = startTimer();
      stopSignal.addEventListener("abort", onServerStop);
      try {
        return await work({
          api: withEventLoopYield(api, clock, stop.signal),
          clock,
          report: () => undefined,
          signal: stop.signal,
          runUninterrupted: (slowWork) => {
            timer.cancel();
            return slowWork().finally(() => {
              timer = startTimer();
            });
          },
        });
      } finally {
        timer.cancel();
        stopSignal.removeEventListener("abort", onServerStop);
        inFlightUsers.splice(inFlightUsers.indexOf(name), 1);
      }
    };
  }
}

function inspectionOf(read: ReadResult): Inspection {
  const { problem, consoleProblem, project, variables, missingFiles, unusedFiles, isDockerfileApp, readsDotEnv } = read;
  const services = read.services?.map(({ name }) => name);
  return {
    problem,
    consoleProblem,
    project,
    variables,
    missingFiles,
    unusedFiles,
    isDockerfileApp,
    readsDotEnv,
    services,
  };
}
