/** Runs the tool calls of one session, and carries to the next result what could not be said in its own. */
import { abortAfter, sleep } from "../../env/clock.ts";
import { selfSubjectAccessReviewKind } from "../../kinds/authorization/self_subject_access_review.ts";
import { submitReview } from "../auth/review.ts";
import type { Cli, CliEnv, Session } from "../cli.ts";
import { openSession } from "../client/session.ts";
import { formatError } from "../errors.ts";
import { type OutputLine, runCaptured } from "./captured_command.ts";
import { KnownValues } from "./known_values.ts";
import { cleanLine, eventOf, maxResultLength, resultLines } from "./result.ts";
import type { Call, Tool } from "./tools.ts";

const readLimitMinutes = 2;
const changeLimitMinutes = 60;
/** Clients give up on a call that stays silent, and a build step can. */
const heartbeatMs = 10_000;
/** Codex stops waiting after this time by default, and does not say so. */
const clientPatienceMs = 300_000;

const adminWarning =
  "warning: wherry mcp runs as an admin, so this agent can reach every app, and delete backups from a shell. Tell the person to give it an invitation of its own: wherry manual coding-agents";

export interface GivenFlags {
  /** The global flags of `wherry mcp`, which every command gets. */
  readonly all: readonly string[];
  /** Those that may be shown. */
  readonly forPerson: readonly string[];
}

export interface ToolResult {
  readonly text: string;
  readonly isError: boolean;
}

interface RunningChange {
  /** Such as "wherry deploy of shop". */
  readonly label: string;
  readonly startedAtMs: number;
  /** True once another result has said that it is running. */
  isAnnounced: boolean;
}

export class ToolCalls {
  readonly #cli: Cli;
  readonly #flags: GivenFlags;
  readonly #values = new KnownValues();
  readonly #running = new Map<Promise<unknown>, AbortSignal>();
  readonly #changes = new Set<RunningChange>();
  readonly #ended = new AbortController();
  readonly #notices: string[] = [];
  #hasWarned = false;

  constructor(cli: Cli, flags: GivenFlags) {
    this.#cli = cli;
    this.#flags = flags;
  }

  /** Each call reads the kubeconfig again, so that a later `wherry login` needs no restart. */
  #cliWith(env: CliEnv): Cli {
    let session: Promise<Session> | undefined;
    return { ...this.#cli, env, session: () => (session ??= openSession(env, this.#cli.flags, () => {})) };
  }

  async #notify(text: string): Promise<void> {
    this.#notices.push(text);
    await this.#cli.warn(text).catch(() => undefined);
  }

  /** Warns once. If the server does not answer, the next call asks again. */
  async warnIfAdmin(cli = this.#cliWith(this.#cli.env)): Promise<void> {
    if (this.#hasWarned) return;
    const spec = { resourceAttributes: { verb: "*", group: "*", resource: "*" } };
    const review = await submitReview(cli, selfSubjectAccessReviewKind, { spec }).catch(() => undefined);
    if (this.#hasWarned || review?.status?.allowed !== true) return;
    this.#hasWarned = true;
    await this.#notify(adminWarning);
  }

  /** Interrupts the calls that still run, and waits until they have ended. */
  async end(): Promise<void> {
    this.#ended.abort();
    await Promise.allSettled(this.#running.keys());
  }

  async call(tool: Tool, call: Call, signal: AbortSignal, onProgress: (text: string) => void): Promise<ToolResult> {
    // A cancelled deploy finishes its writes first, and this result must tell about it.
    await Promise.allSettled([...this.#running].flatMap(([other, { aborted }]) => (aborted ? other : [])));
    const { clock } = this.#cli.env;
    const label = `wherry ${call.argv[0]} of ${call.app}`;
    const change: RunningChange = { label, startedAtMs: clock.monotonicMs(), isAnnounced: false };
    const isChange = tool.output === "change" && !call.argv.includes("--dry-run");
    if (isChange) this.#changes.add(change);
    const running = this.#run(tool, call, AbortSignal.any([signal, this.#ended.signal]), onProgress);
    this.#running.set(running, signal);
    const { text, isError, state } = await running.finally(() => {
      this.#running.delete(running);
      this.#changes.delete(change);
    });
    const notices = signal.aborted ? [] : [...this.#notices.splice(0), ...this.#announceChanges()];
    const mayBeUnread = change.isAnnounced || clock.monotonicMs() - change.startedAtMs >= clientPatienceMs;
    if (isChange && mayBeUnread && !signal.aborted)
      this.#notices.push(`note: ${label} has ${isError ? "failed" : "ended"}: ${state}`);
    return { text: [...notices, text].join("\n\n").slice(0, maxResultLength), isError };
  }

  /** A client may abandon a call without cancelling it, and then believes that the change has stopped. */
  #announceChanges(): string[] {
    for (const change of this.#changes) change.isAnnounced = true;
    return [...this.#changes].map(
      ({ label }) =>
        `note: ${label} is still running, even if you have stopped waiting for it. Do not repeat it: a later result reports its outcome`,
    );
  }

  /** `state` says in one line how a change has ended. */
  async #run(
    tool: Tool,
    call: Call,
    cancelled: AbortSignal,
    onProgress: (text: string) => void,
  ): Promise<ToolResult & { readonly state: string }> {
    const { app, argv, variables = {} } = call;
    const isChange = tool.output === "change";
    const limitMinutes = isChange ? changeLimitMinutes : readLimitMinutes;
    const limit = abortAfter(this.#cli.env.clock, limitMinutes * 60_000);
    const captured: OutputLine[] = [];
    const onLine = (line: OutputLine) => {
      captured.push(line);
      const event = isChange ? eventOf(line) : undefined;
      if (event?.type === "progress") onProgress(cleanLine(this.#values.masker(), event.text));
    };
    const command = async (env: CliEnv) => {
      const cli = this.#cliWith(env);
      // The loop ends with the command's clock.
      void (async () => {
        for (;;) await sleep(env.clock, heartbeatMs).then(() => onProgress("still working"));
      })();
      if (tool.output !== "page") await Promise.all([this.warnIfAdmin(cli), app && this.#values.read(cli, app)]);
      this.#values.rejectMasks(variables);
      this.#values.add(Object.entries(variables));
      const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
      const args = [...argv, ...assignments, ...(isChange ? ["--output=json"] : []), ...this.#flags.all];
      const code = await cli.runCommandLine(args, env);
      // The outcome of a change must be told even if the server has gone since.
      if (isChange && app) await this.#values.read(cli, app).catch(() => undefined);
      return code;
    };
    const exitCode = await runCaptured(this.#cli.env, AbortSignal.any([cancelled, limit.signal]), onLine, command)
      .catch((error: unknown) => {
        for (const text of formatError(error).split("\n")) captured.push({ stream: "stderr", text });
        return 1;
      })
      .finally(limit.cancel);
    const masker = this.#values.masker();
    const lines = resultLines(tool, call, captured, masker, this.#flags.forPerson);
    // An interrupted command's last event says what goes on.
    const result = isChange ? captured.map(eventOf).findLast((event) => event?.type === "result") : undefined;
    const outcome = result?.error?.cause ?? (result ? `its outcome is ${result.outcome}` : "it had not begun");
    const state = cleanLine(masker, outcome.replaceAll("\n", "; "));
    if (cancelled.aborted && isChange) await this.#notify(`note: wherry ${argv[0]} of ${app} was cancelled: ${state}`);
    if (limit.signal.aborted) lines.push(`error: the call was interrupted after ${limitMinutes} minutes`);
    // `status` exits with 1 for an unhealthy app, but has answered the question.
    const hasReported =
      tool.output === "report" && exitCode === 1 && captured.some(({ stream }) => stream === "stdout");
    return { text: lines.join("\n"), isError: exitCode !== 0 && !hasReported, state };
  }
}
