/**
 * A lock that prevents concurrent deploys of the same project or manifest set. It is a Lease that exists only while a
 * deploy runs.
 */

import { type ApiRequest, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject } from "../../../client/rest/object.ts";
import { rfc3339Micro, sleep } from "../../../env/clock.ts";
import { leaseKind } from "../../../kinds/coordination/lease.ts";
import { isAlreadyExists, isConflict, isForbidden, isNotFound } from "../../../kinds/meta/status_error.ts";
import { fieldOf } from "../../../lib/record.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { objectName } from "../../compose/project/names.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import { describeRbacDenial } from "../../model/api/failure_text.ts";
import { ignoreForbiddenOrNotFound } from "../../model/record/store.ts";

export interface LockId {
  readonly namespace: string;
  readonly name: string;
}

export interface LockOptions {
  /**
   * If true (the default), the lock is taken from an active holder after `takeoverMs`. If false, the holder is never
   * interrupted.
   */
  readonly takesOver?: boolean;
}

/** Another command has taken the lock, so the work was interrupted. */
export class LockLostError extends Error {
  override readonly name = "LockLostError";
}

/** The holder has stalled, and since then only the leader has had the lock. The work can be repeated. */
export class LockExpiredError extends LockLostError {}

/** The leader, while it starts the services of a deploy whose lock has expired (../execute/abandoned_stops.ts). */
export const resumeHolderIdentity = "resume";

/**
 * The Lease's `holderIdentity` while a stop command or a Git sync holds the lock. These values are used in messages
 * after a takeover:
 * - A command that loses the lock to a stop command says so.
 * - A command that takes the lock from a Git sync names the commit that was left partly applied.
 */
export const stopHolderIdentity = "stop";
export const gitSyncHolderIdentity = (source: string, shortCommit: string) => `source/${source}@${shortCommit}`;

/** The holder during `runUninterrupted`. A deploy that took over would undo an upgrade that has kept the app down. */
const pauseHolderIdentity = "pause";

const holderOf = (lease: AnyObject | undefined) => String(fieldOf(lease, "spec", "holderIdentity"));

/**
 * The lock's timing. Each process measures these times on its own clock.
 * - `renewMs`: how often the holder renews the Lease.
 * - `validMs`: how long after a renewal the holder may write to the cluster.
 * - `expiryMs`: how long without a renewal before a waiting deploy treats the Lease as expired.
 */
const renewMs = 2000;
const validMs = 5000;
const expiryMs = 8000;
/**
 * How long a deploy waits before it takes the lock from an active holder. Without this, a stuck deploy would block the
 * deploy that fixes the problem.
 */
const takeoverMs = 30_000;
const pollMs = 250;
const timeoutMs = 120_000;

const transitionsOf = (lease: AnyObject | undefined) => Number(fieldOf(lease, "spec", "leaseTransitions") ?? 0);

/**
 * Runs `work` while holding the lock. If another deploy takes the lock over, writes through the context fail and its
 * signal is aborted. `work` runs without a lock if `lockId` is undefined or the user may not use Leases.
 */
export async function withLock<T>(
  context: DeployContext,
  lockId: LockId | undefined,
  work: (context: DeployContext) => Promise<T>,
  { takesOver = true }: LockOptions = {},
): Promise<T> {
  const lock = lockId && new Lock(context, lockId);
  if (lock === undefined || !(await lock.acquire(takesOver))) return work(context);
  const done = new AbortController();
  const renewalLoop = lock.renewUntil(done.signal);
  try {
    await lock.waitForPreviousHolder();
    return await work(lock.guardedContext());
  } finally {
    done.abort();
    await renewalLoop;
    await lock.release();
  }
}

const leaseNameOf = ({ name }: LockId) => `wherry-deploy-${objectName(name)}`;

/**
 * Waits until the lock is free, or has expired because its holder was killed or has stalled. A holder's waits are
 * limited, so this ends with its deploy. Polls are counted instead of time, because a slow server delays renewals too.
 */
export async function waitUntilUnlocked(
  { api, clock, signal }: DeployContext,
  id: LockId,
): Promise<"free" | "expired"> {
  const path = resourcePath(leaseKind, id.namespace, leaseNameOf(id));
  for (let last = { version: "", polls: 0 }; ; await sleep(clock, pollMs, signal)) {
    signal?.throwIfAborted();
    const version = (await findObject(api, path).catch(ignoreForbiddenOrNotFound))?.metadata?.resourceVersion;
    if (version !== last.version) last = { version: version ?? "", polls: 0 };
    if (version === undefined) return "free";
    if (last.polls++ * pollMs >= expiryMs) return "expired";
  }
}

class Lock {
  readonly #context: DeployContext;
  readonly #id: LockId;
  readonly #leaseName: string;
  readonly #path: string;
  readonly #lost = new AbortController();
  #lease: AnyObject | undefined;
  #renewedAtMs = 0;
  #renewal: Promise<void> | undefined;
  /** The monotonic time until which the previous holder may still write. */
  #previousHolderDeadlineMs = 0;
  #isUninterrupted = false;

  constructor(context: DeployContext, lockId: LockId) {
    this.#context = context;
    this.#id = lockId;
    this.#leaseName = leaseNameOf(lockId);
    this.#path = resourcePath(leaseKind, lockId.namespace, this.#leaseName);
  }

  /** Acquires the lock. Returns false if the caller may not use Leases, or if the namespace does not exist. */
  async acquire(takesOver: boolean): Promise<boolean> {
    const { api, clock, signal, holder } = this.#context;
    const startMs = clock.monotonicMs();
    let lastObserved: { readonly version: string | undefined; readonly atMs: number } | undefined;
    while (clock.monotonicMs() - startMs < timeoutMs) {
      signal?.throwIfAborted();
      let currentLease: AnyObject | undefined;
      try {
        currentLease = await findObject(api, this.#path);
        if (currentLease === undefined) return await this.#take(undefined);
        if (lastObserved === undefined)
          await this.#context.report({ type: "progress", text: `waiting for another deploy of ${this.#id.name}` });
        const version = currentLease.metadata?.resourceVersion;
        const nowMs = clock.monotonicMs();
        if (lastObserved === undefined || lastObserved.version !== version) lastObserved = { version, atMs: nowMs };
        const isExpired = nowMs - lastObserved.atMs >= expiryMs;
        const mayInterrupt = holderOf(currentLease) !== pauseHolderIdentity || holder === stopHolderIdentity;
        if (isExpired || (takesOver && mayInterrupt && nowMs - startMs >= takeoverMs)) {
          await this.#take(currentLease);
          if (!isExpired) this.#previousHolderDeadlineMs = clock.monotonicMs() + expiryMs;
          if (takesOver) await this.#reportInterruptedGitSync(currentLease);
          return true;
        }
      } catch (error) {
        const denialMessage = isForbidden(error) ? describeRbacDenial(error) : undefined;
        if (denialMessage !== undefined)
          await this.#context.report(noteOf`NoLock: simultaneous deploys are not detected, because ${denialMessage}`);
        if (isForbidden(error) || (isNotFound(error) && currentLease === undefined)) return false;
        if (!isConflict(error) && !isAlreadyExists(error) && !isNotFound(error)) throw error;
      }
      await sleep(clock, pollMs, signal);
    }
    throw new DeployError(
      {
        because: `${this.#id.name} is still being deployed after ${timeoutMs / 60_000} minutes. Try again when that deploy has finished`,
      },
      "Conflict",
    );
  }

  async #reportInterruptedGitSync(lease: AnyObject): Promise<void> {
    const [, source, commit] = /^source\/([a-z0-9-]+)@([0-9a-f]+)$/.exec(holderOf(lease)) ?? [];
    if (source === undefined) return;
    const text = `the commit ${commit} of the source ${source} is not completely applied. To apply it, which starts its services, run: wherry source sync ${source}`;
    await this.#context.report({ type: "note", code: "CommitNotApplied", text });
  }

  async waitForPreviousHolder(): Promise<void> {
    const { clock, signal } = this.#context;
    const remainingMs = this.#previousHolderDeadlineMs - clock.monotonicMs();
    if (remainingMs <= 0) return;
    await this.#context.report({ type: "progress", text: `stopping the other deploy of ${this.#id.name}` });
    await sleep(clock, remainingMs, signal);
  }

  async renewUntil(done: AbortSignal): Promise<void> {
    for (;;) {
      await sleep(this.#context.clock, renewMs, done);
      if (done.aborted || this.#lost.signal.aborted) return;
      // Ignore a failed renewal. Once `validMs` has passed, `guardedContext` renews before each write, and that write
      // reports any failure.
      await this.#renew().catch(() => undefined);
    }
  }

  /** Returns a context whose writes fail after the lock is lost. */
  guardedContext(): DeployContext {
    const { api, clock, signal } = this.#context;
    const lost = this.#lost.signal;
    const json = async (request: ApiRequest, requestSignal?: AbortSignal) => {
      if (request.method !== "GET") {
        if (clock.monotonicMs() - this.#renewedAtMs >= validMs) await this.#renew();
        lost.throwIfAborted();
      }
      return api.json(request, requestSignal);
    };
    const runUninterrupted = async <T>(work: () => Promise<T>) => {
      this.#isUninterrupted = true;
      try {
        await this.#renew();
        return await (this.#context.runUninterrupted?.(work) ?? work());
      } finally {
        this.#isUninterrupted = false;
      }
    };
    return {
      ...this.#context,
      runUninterrupted,
      api: { server: api.server, json, stream: (request, requestSignal) => api.stream(request, requestSignal) },
      signal: signal === undefined ? lost : AbortSignal.any([signal, lost]),
    };
  }

  /** Deletes the Lease. A failure is ignored, because the Lease then expires. */
  async release(): Promise<void> {
    if (this.#lost.signal.aborted) return;
    // The Lease stays, so that a stalled deploy can tell that no other command has run.
    if (holderOf(this.#lease) === resumeHolderIdentity && transitionsOf(this.#lease) > 0) return;
    const { uid, resourceVersion } = this.#lease?.metadata ?? {};
    const body = { preconditions: { uid, resourceVersion } };
    await this.#context.api.json({ method: "DELETE", path: this.#path, body }).catch(() => undefined);
  }

  async #take(currentLease: AnyObject | undefined): Promise<true> {
    const isResumedAgain = [holderOf(currentLease), this.#context.holder].every((one) => one === resumeHolderIdentity);
    await this.#write(
      currentLease,
      transitionsOf(currentLease) + (currentLease === undefined || isResumedAgain ? 0 : 1),
    );
    return true;
  }

  #renew(): Promise<void> {
    const renew = async () => {
      const currentLease = await findObject(this.#context.api, this.#path);
      const isSameLease = currentLease !== undefined && currentLease.metadata?.uid === this.#lease?.metadata?.uid;
      if (isSameLease && transitionsOf(currentLease) === transitionsOf(this.#lease))
        return this.#write(currentLease, transitionsOf(currentLease));
      const isNext = isSameLease && transitionsOf(currentLease) === transitionsOf(this.#lease) + 1;
      if (isNext && holderOf(currentLease) === resumeHolderIdentity)
        return this.#lost.abort(
          new LockExpiredError("this command has stalled, so the server has started the previous version again"),
        );
      const successor = holderOf(currentLease) === stopHolderIdentity ? "a stop" : "a newer deploy";
      this.#lost.abort(new LockLostError(`stopped, because ${successor} of ${this.#id.name} has taken over`));
    };
    this.#renewal ??= renew().finally(() => {
      this.#renewal = undefined;
    });
    return this.#renewal;
  }

  async #write(currentLease: AnyObject | undefined, leaseTransitions: number): Promise<void> {
    const { api, clock, manager = "wherry", holder = manager } = this.#context;
    const startMs = clock.monotonicMs();
    const renewTime = rfc3339Micro(clock.now());
    const holderIdentity = this.#isUninterrupted ? pauseHolderIdentity : holder;
    const spec = { holderIdentity, leaseDurationSeconds: expiryMs / 1000, leaseTransitions, renewTime };
    const metadata = currentLease?.metadata ?? { name: this.#leaseName };
    const body = { apiVersion: leaseKind.apiVersion, kind: leaseKind.kind, metadata, spec };
    const request: ApiRequest =
      currentLease === undefined
        ? { method: "POST", path: resourcePath(leaseKind, this.#id.namespace), body }
        : { method: "PUT", path: this.#path, body };
    this.#lease = anyObject(await api.json(request));
    this.#renewedAtMs = startMs;
  }
}
