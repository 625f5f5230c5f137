/** Saves an app's data for anyone who may deploy it. The server uses its own rights, and returns none of the data. */

import { z } from "zod";
import { type Authorizer, authorize } from "../../api/authorization.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { destinationAt } from "../../data/backup/schedule.ts";
import type { BuiltInKeeper } from "../../data/volumes/backup/built_in/keeper.ts";
import { findBuiltInState, findScheduleInUse } from "../../data/volumes/backup/schedule_objects.ts";
import { backUpForRelease, findAppData } from "../../data/volumes/releases/release_backup.ts";
import { Mutex } from "../../data/volumes/repository/restic_queue.ts";
import { sleep, withinTime } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { humanDuration } from "../../lib/duration.ts";
import {
  ReleaseBackupRequest,
  type ReleaseBackupResult,
  releaseBackupLimitMs,
  releaseBackupsPath,
} from "../../wherry_api/storage/release_backup_api.ts";
import type { Caller } from "../api/caller_routes.ts";
import { forkContext } from "../forks/context.ts";
import { eventStream } from "../forks/event_stream.ts";

export interface ReleaseBackupOptions {
  readonly env: Env;
  readonly authorizer: Authorizer;
  readonly serverApi: () => RestClient;
  readonly keeper: Pick<BuiltInKeeper, "pass">;
  /** False if the owner has turned them off, and so needs no note that a deploy has no backup. */
  readonly hasBuiltInBackups: boolean;
  readonly stopSignal: AbortSignal;
}

const firstPassLimitMs = 30 * 60_000;

export class ReleaseBackupService {
  readonly #options: ReleaseBackupOptions;
  /** The backups of a namespace take turns, and each starts in another second, because that is in its name. */
  readonly #turns = new Map<string, { readonly lock: Mutex; endedMs: number }>();

  constructor(options: ReleaseBackupOptions) {
    this.#options = options;
  }

  async serve(request: Request, { identity }: Caller): Promise<Response> {
    const { env, authorizer, stopSignal } = this.#options;
    if (request.method !== "POST")
      throw new StatusError(405, "MethodNotAllowed", `${releaseBackupsPath} takes only POST`);
    const body = await readJson(request, z.unknown().pipe(ReleaseBackupRequest));
    authorize(authorizer, {
      identity,
      verb: "patch",
      group: "apps",
      resource: "deployments",
      namespace: body.namespace,
    });
    const limitMs = body.isFirstPass ? firstPassLimitMs : releaseBackupLimitMs;
    // The stream's signal is aborted when it ends, which also stops a backup that has run out of time.
    return eventStream<ReleaseBackupResult>(request, env.clock, stopSignal, async (send, signal) => {
      const saving = this.#save(body, signal).catch((error: unknown) => ({ problem: describeError(error) }));
      send(
        (await withinTime(env.clock, limitMs, saving)) ?? { problem: `it took more than ${humanDuration(limitMs)}` },
      );
    });
  }

  async #save(request: ReleaseBackupRequest, signal: AbortSignal): Promise<ReleaseBackupResult> {
    const { env, serverApi, keeper, hasBuiltInBackups } = this.#options;
    const context = forkContext(serverApi(), env, signal);
    const items = await findAppData(context, request);
    if (items.length === 0) return {};
    const schedule = await findScheduleInUse(context.client);
    if (!hasBuiltInBackups && (schedule === undefined || schedule.builtIn)) return {};
    if (schedule === undefined || schedule.builtIn?.obstacle !== undefined) {
      const obstacle = schedule?.builtIn?.obstacle ?? (await findBuiltInState(context.client))?.obstacle;
      const cause = obstacle === undefined ? "" : `, and the built-in backups do not run: ${obstacle}`;
      return { problem: `no backups are scheduled${cause}` };
    }
    if (!schedule.volumes) return { problem: "the backup schedule saves no volumes" };
    // A bucket must stay usable after an abort, so that the unfinished backup can be removed.
    const destination = destinationAt(schedule.to, schedule.s3, env, this.#options.stopSignal);
    const result = await this.#inTurn(request.namespace, signal, () =>
      backUpForRelease({ ...context, destination }, schedule, request, items),
    );
    if (result.backup === undefined || schedule.builtIn === undefined) return result;
    // If the quarter is exceeded now, this backup gives way before any nightly one, and the deploy must not promise it.
    await keeper.pass(this.#options.stopSignal).catch(() => undefined);
    return (await destination.contains(result.backup))
      ? result
      : { problem: "the built-in backups have no room for it" };
  }

  #inTurn<T>(namespace: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    const { clock } = this.#options.env;
    const turn = this.#turns.get(namespace) ?? { lock: new Mutex(), endedMs: Number.NEGATIVE_INFINITY };
    this.#turns.set(namespace, turn);
    return turn.lock.run(signal, async () => {
      await sleep(clock, Math.max(0, turn.endedMs + 1000 - clock.monotonicMs()), signal);
      return work().finally(() => {
        turn.endedMs = clock.monotonicMs();
      });
    });
  }
}
