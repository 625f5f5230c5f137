/**
 * Runs console jobs: backups, restores and undeletes that continue after their HTTP request. These are not Kubernetes
 * Jobs. Their progress and result are recorded in the store. See DESIGN.md.
 */

import { rfc3339, sleep } from "../../../env/clock.ts";
import type { Env } from "../../../env/env.ts";
import { describeError } from "../../../env/log.ts";
import { uuid } from "../../../env/random.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { keyBytes } from "../../../store/bytes.ts";
import type { Store } from "../../../store/store.ts";
import type { DataJob } from "../../../wherry_api/storage/data_api.ts";

export interface JobsOptions extends Pick<Env, "clock" | "random" | "log"> {
  readonly store: Pick<Store, "range" | "txn">;
  readonly nodeName: string;
  /** Returns the store's cluster ID, which changes when the cluster is restored from a backup. */
  readonly clusterId: () => string;
  readonly stopSignal: AbortSignal;
}

export interface JobOutput {
  print(line: string): Promise<void>;
  warn(line: string): Promise<void>;
  showProgress(progress: DataJob["progress"]): void;
}

/** The function that performs a job. It returns true if the job succeeded completely, and false if it is incomplete. */
export type JobWork = (output: JobOutput) => Promise<boolean>;

type Kind = DataJob["kind"];

const kinds: readonly Kind[] = ["backup", "restore", "undelete"];
const saveEveryMs = 5000;
const staleMs = 60_000;
const maxLines = 100;
const maxLineLength = 1000;

/** The store holds one record per kind of job, so each job replaces the previous job of its kind. */
const keyOf = (kind: Kind) => keyBytes(`/wherry/data-jobs/${kind}`);

export class Jobs {
  readonly #options: JobsOptions;
  /** This process's jobs by ID, until their results are stored. These copies are newer than the stored records. */
  readonly #localJobs = new Map<string, DataJob>();

  constructor(options: JobsOptions) {
    this.#options = options;
  }

  async list(): Promise<DataJob[]> {
    return (await Promise.all(kinds.map((kind) => this.#load(kind)))).flatMap(({ job }) => job ?? []);
  }

  /** Starts a job, and returns once it is recorded in the store. Throws 409 if a job of the same kind is running. */
  async start(jobInfo: Pick<DataJob, "kind" | "subject" | "user">, work: JobWork): Promise<DataJob> {
    const { clock, random, nodeName: server } = this.#options;
    const conflictError = (jobDescription: string) =>
      new StatusError(409, "Conflict", `${jobDescription} is running. Wait until it has finished`);
    const { job: lastJob, revision } = await this.#load(jobInfo.kind);
    if (lastJob?.state === "running")
      throw conflictError(`another ${lastJob.kind} (${lastJob.subject}, started by ${lastJob.user})`);
    const startedAt = rfc3339(clock.now());
    const times = { startedAt, updatedAt: startedAt };
    const job: DataJob = {
      ...jobInfo,
      ...times,
      id: uuid(random),
      server,
      state: "running",
      lines: [],
      omittedLines: 0,
    };
    this.#localJobs.set(job.id, job);
    try {
      if (!(await this.#save(job, revision))) throw conflictError(`another ${jobInfo.kind}`);
    } catch (error) {
      this.#localJobs.delete(job.id);
      throw error;
    }
    void this.#run(job, work);
    return job;
  }

  async #run(initialJob: DataJob, work: JobWork): Promise<void> {
    const { clock, log, stopSignal } = this.#options;
    let job = initialJob;
    const updateLocalJob = (changes: Partial<DataJob>) => {
      job = { ...job, ...changes, updatedAt: rfc3339(clock.now()) };
      this.#localJobs.set(job.id, job);
    };
    const lineAppender = (isWarning: boolean) => async (text: string) =>
      updateLocalJob(withLine(job, { text: text.slice(0, maxLineLength), isWarning }));
    const stopSaving = childAbortController(stopSignal);
    const periodicSave = (async () => {
      for (;;) {
        await sleep(clock, saveEveryMs, stopSaving.signal);
        if (stopSaving.signal.aborted) return;
        // Refresh `updatedAt` as a heartbeat, so that other servers do not consider the job interrupted.
        updateLocalJob({});
        await this.#saveUnlessReplaced(job);
      }
    })();
    try {
      const output = {
        print: lineAppender(false),
        warn: lineAppender(true),
        showProgress: (progress) => updateLocalJob({ progress }),
      } satisfies JobOutput;
      updateLocalJob({ state: (await work(output)) ? "succeeded" : "incomplete", progress: undefined });
    } catch (error) {
      if (stopSignal.aborted) return;
      updateLocalJob({ state: "failed", progress: undefined, error: describeError(error).slice(0, 4 * maxLineLength) });
    } finally {
      stopSaving.abort();
    }
    await periodicSave;
    const { kind, subject, user, state } = job;
    log.info("an operation from the console has finished", { kind, subject, user, state });
    while (!stopSignal.aborted && !(await this.#saveUnlessReplaced(job))) await sleep(clock, saveEveryMs, stopSignal);
    this.#localJobs.delete(job.id);
  }

  /**
   * Saves the job, unless a later job has replaced its record. Resolves to false if the save failed and should be
   * retried.
   */
  async #saveUnlessReplaced(job: DataJob): Promise<boolean> {
    try {
      const { job: stored, revision } = await this.#load(job.kind);
      return stored?.id !== job.id || (await this.#save(job, revision));
    } catch {
      return false;
    }
  }

  async #load(kind: Kind): Promise<{ readonly job: DataJob | undefined; readonly revision: number }> {
    const { store, clock, nodeName, clusterId } = this.#options;
    // Copy `#localJobs` before reading the store. A job that finishes during the read is removed from `#localJobs`,
    // while the read may still return its "running" record. Without the copy, that job would be reported as
    // interrupted.
    const localJobsBeforeRead = new Map(this.#localJobs);
    const [stored] = (await store.range({ key: keyOf(kind) })).kvs;
    if (stored === undefined) return { job: undefined, revision: 0 };
    const revision = stored.modRevision;
    // Safe cast: only #save writes this key.
    const record = JSON.parse(new TextDecoder().decode(stored.value)) as { clusterId: string; job: DataJob };
    const { job } = record;
    if (record.clusterId !== clusterId()) return { job: undefined, revision };
    const localJob = this.#localJobs.get(job.id) ?? localJobsBeforeRead.get(job.id);
    if (localJob !== undefined || job.state !== "running") return { job: localJob ?? job, revision };
    // The record says "running", but the job is not running in this process. If the record names this server, a restart
    // has interrupted the job. If it names another server, the job counts as interrupted once the record is stale.
    const isInterrupted = job.server === nodeName || clock.now() - Date.parse(job.updatedAt) > staleMs;
    return { job: isInterrupted ? { ...job, state: "interrupted", progress: undefined } : job, revision };
  }

  async #save(job: DataJob, revision: number): Promise<boolean> {
    const { store, clusterId } = this.#options;
    const key = keyOf(job.kind);
    const value = new TextEncoder().encode(JSON.stringify({ clusterId: clusterId(), job }));
    const { succeeded } = await store.txn({
      compare: [{ key, target: "mod", result: "=", operand: revision }],
      success: [{ type: "put", key, value }],
      failure: [],
    });
    return succeeded;
  }
}

/**
 * Appends a line to the job's output. If the output is full, drops the oldest line that is not a warning. If all lines
 * are warnings, drops the oldest warning.
 */
function withLine({ lines, omittedLines }: DataJob, line: DataJob["lines"][number]): Partial<DataJob> {
  const all = [...lines, line];
  if (all.length <= maxLines) return { lines: all };
  const oldest = Math.max(
    0,
    all.findIndex(({ isWarning }) => !isWarning),
  );
  return { lines: all.toSpliced(oldest, 1), omittedLines: omittedLines + 1 };
}
