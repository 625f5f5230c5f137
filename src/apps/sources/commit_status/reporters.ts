/**
 * Reports deploy results to Git providers as commit statuses. Runs on the leader, with one loop for each Git source
 * that has this enabled. The loops are separate from deploying, so a slow or failing provider cannot affect a deploy.
 */
import { rfc3339 } from "../../../env/clock.ts";
import type { HttpClient } from "../../../env/http.ts";
import { describeError } from "../../../env/log.ts";
import { type Secret, secretKind } from "../../../kinds/core/secret.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { backoffDelayMs } from "../../../lib/backoff.ts";
import type { StatusReports, StatusTarget } from "../definition/commit_status.ts";
import type { SourceContext } from "../definition/context.ts";
import { secretOfSource } from "../definition/source_secrets.ts";
import { encodeValue, parseStoredSource, type StoredSource } from "../definition/stored_source.ts";
import { SourceError } from "../git/source_error.ts";
import { PollTrigger } from "../webhooks/poll_trigger.ts";
import { sendStatus } from "./send_status.ts";
import { currentStatuses, planStatuses } from "./status_plan.ts";

interface ReporterContext extends Pick<SourceContext, "client" | "clock" | "log" | "signingKey"> {
  readonly httpClient: HttpClient;
}

const firstRetryMs = 5000;
const longestWaitMs = 15 * 60_000;

export class StatusReporters {
  readonly #context: ReporterContext;
  readonly #signal: AbortSignal;
  /** The running reporters, by `StatusTarget.id`. */
  readonly #reporters = new Map<string, Reporter>();

  constructor(context: ReporterContext, signal: AbortSignal) {
    this.#context = context;
    this.#signal = signal;
  }

  /** Starts, updates and stops reporters to match the stored sources. */
  update(secrets: readonly Observed<Secret>[]): void {
    const obsolete = new Map(this.#reporters);
    for (const secret of secrets) {
      const source = secret.data?.statusTarget === undefined ? undefined : parseStoredSource(secret);
      if (source?.statusTarget === undefined || !source.hasValidSignature(this.#context.signingKey)) continue;
      const { id } = source.statusTarget;
      if (obsolete.delete(id)) this.#reporters.get(id)?.observe(source);
      else if (!this.#reporters.has(id))
        this.#reporters.set(id, new Reporter(this.#context, source, source.statusTarget, this.#signal));
    }
    for (const [id, reporter] of obsolete) {
      reporter.abortController.abort();
      this.#reporters.delete(id);
    }
  }

  /** Resolves after the signal is aborted and every reporter has stopped. */
  async stopped(): Promise<void> {
    await Promise.all([...this.#reporters.values()].map(({ stopped }) => stopped));
  }
}

class Reporter {
  readonly abortController: AbortController;
  readonly stopped: Promise<void>;
  readonly #context: ReporterContext;
  readonly #target: StatusTarget;
  readonly #changeTrigger = new PollTrigger();
  #source: StoredSource;
  #statuses: StatusReports["statuses"];
  #error: string | undefined;
  #lastStoredReports: string | undefined;

  constructor(context: ReporterContext, source: StoredSource, target: StatusTarget, signal: AbortSignal) {
    const stored = source.statusReports?.targetId === target.id ? source.statusReports : undefined;
    this.#context = context;
    this.#target = target;
    this.#source = source;
    this.#statuses = stored?.statuses ?? [];
    this.#error = stored?.error;
    this.#lastStoredReports = stored && encodeValue(stored);
    this.observe(source);
    this.abortController = childAbortController(signal);
    this.stopped = this.#run(this.abortController.signal);
  }

  observe(source: StoredSource): void {
    const { url } = source.definition.spec;
    const before = this.#statuses;
    if (url === this.#target.sourceUrl) this.#statuses = planStatuses(source, before);
    if (url !== this.#source.definition.spec.url || this.#statuses.some((status) => !before.includes(status)))
      this.#changeTrigger.fire();
    this.#source = source;
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#context;
    for (let failures = 0; !signal.aborted;) {
      const seenChanges = this.#changeTrigger.count;
      const error = await this.#report(signal).then(() => this.#error, describeError);
      if (error !== undefined && failures === 0 && !signal.aborted)
        log.warn("cannot report a commit status; retrying", { source: this.#source.name, error });
      failures = error === undefined ? 0 : failures + 1;
      const waitMs = failures === 0 ? longestWaitMs : backoffDelayMs(failures - 1, firstRetryMs, longestWaitMs);
      await this.#changeTrigger.sleep(clock, waitMs, seenChanges, signal);
    }
  }

  async #report(signal: AbortSignal): Promise<void> {
    // Store the statuses before sending them. If the leader fails, the next leader then knows every commit that may be
    // shown as "pending", and can send its final status.
    await this.#store();
    this.#error =
      this.#source.definition.spec.url === this.#target.sourceUrl
        ? await this.#sendUnsent(signal)
        : "the source's URL has changed, so the token is no longer used. Give a token for the new URL";
    if (!signal.aborted) await this.#store();
  }

  /** Sends the statuses that have not been sent yet. Returns the last error, if any. */
  async #sendUnsent(signal: AbortSignal): Promise<string | undefined> {
    const { httpClient, clock } = this.#context;
    const { ref } = this.#source.definition.spec;
    const notFound: StatusReports["statuses"] = [];
    let lastError: string | undefined;
    for (const status of this.#statuses.filter(({ sentAt }) => sentAt === undefined)) {
      if (signal.aborted || !this.#statuses.includes(status)) continue;
      try {
        const pipelineId = await sendStatus(httpClient, this.#target, { ...status, ref }, signal);
        const sent = { ...status, sentAt: rfc3339(clock.now()) };
        // Mark `status` as sent. If a newer status for the same commit replaced it during the request, leave the newer
        // status unsent. In both cases, store the GitLab pipeline ID, so that the commit's next status goes to the same
        // pipeline.
        this.#statuses = this.#statuses.map((one) =>
          one.commit === status.commit ? { ...(one === status ? sent : one), pipelineId } : one,
        );
      } catch (error) {
        if (!(error instanceof SourceError)) throw error;
        const isCurrent = currentStatuses(this.#source, this.#statuses).some(({ commit }) => commit === status.commit);
        if (error.reason === "NotFound" && !isCurrent) notFound.push(status);
        else lastError = error.message;
      }
    }
    // Forget old commits that the provider could not find, because a force push has probably removed them. Keep them if
    // there were other errors, because "not found" may then mean that the token lacks access.
    if (lastError === undefined) this.#statuses = this.#statuses.filter((one) => !notFound.includes(one));
    return lastError;
  }

  async #store(): Promise<void> {
    const { name, uid } = this.#source;
    const statusReports = encodeValue({ targetId: this.#target.id, statuses: this.#statuses, error: this.#error });
    if (statusReports === this.#lastStoredReports) return;
    // The UID prevents writing to a new source of the same name.
    const patch = { metadata: { uid }, data: { statusReports } };
    await this.#context.client.patch(secretKind, secretOfSource(name), "application/merge-patch+json", patch);
    this.#lastStoredReports = statusReports;
  }
}
