/** Prints a command's events for `-o json`, and makes sure that exactly one result ends them. */
import { Command, CommanderError, type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { failureCodeOf } from "../../apps/model/api/failure_text.ts";
import { ConnectionFailed, RequestTimedOut } from "../../client/rest/errors.ts";
import { BrokenPipe } from "../../env/terminal.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { CliEnv, EventSink } from "../cli.ts";
import { ExitError, failureFactsOf, formatError, UsageError } from "../errors.ts";
import type { CommandEvent, ErrorCode, Failure, ResultEvent } from "../event_schema.ts";
import type { EventsOption } from "./events.ts";

const maxLogLines = 100;

/** Reads the arguments without checking their values, because a usage error must be an event too. */
export function asksForEvents(command: CommandUnknownOpts, args: readonly string[], { appliesTo }: EventsOption) {
  const lenient: CommandUnknownOpts = new Command().exitOverride().configureOutput({ writeErr: () => undefined });
  for (const { flags } of command.options) lenient.addOption(new Option(flags));
  // The added "--" is the value of a last flag that lacks one.
  const { operands, unknown } = lenient.parseOptions([...args.map(splitShortFlag), "--"].flat());
  const flags = lenient.opts();
  const isHelp = unknown.includes("--help") || unknown.includes("-h");
  const given = operands.filter((one) => one !== "--");
  return flags.output === "json" && !isHelp && (appliesTo?.(given, flags) ?? true);
}

const splitShortFlag = (arg: string) => (arg === "-o=json" ? ["-o", "json"] : arg);

export class EventStream implements EventSink {
  /** The command's environment. It has no terminal to ask on, and whatever is written becomes progress. */
  readonly env: CliEnv;
  readonly #outer: CliEnv;
  readonly #flags: ReadonlySet<string | undefined>;
  readonly #failedSteps: { readonly code: string; readonly text: string }[] = [];
  readonly #interruptions = new Map<() => readonly string[], (() => Promise<unknown>) | undefined>();
  readonly #stopListening: (() => void) | undefined;
  #result: ResultEvent;
  #hasEnded = false;

  constructor(env: CliEnv, command: CommandUnknownOpts, { outcome }: EventsOption) {
    this.#outer = env;
    this.#flags = new Set(command.options.map(({ long }) => long));
    this.#result = { type: "result", outcome };
    this.#stopListening = env.onInterrupt?.(
      () => [],
      () => this.#interrupt(),
    );
    const write = async (data: string | Uint8Array) => {
      const text = (typeof data === "string" ? data : new TextDecoder().decode(data)).trim();
      if (text !== "") await this.emit({ type: "progress", text });
    };
    this.env = {
      ...env,
      terminal: {
        write,
        writeError: write,
        inputIsTerminal: false,
        outputIsTerminal: false,
        errorIsTerminal: false,
        input: () => env.terminal.input(),
        size: () => undefined,
        onResize: () => () => {},
        setRaw: () => {},
      },
      onInterrupt: (notes, finish) => {
        this.#interruptions.set(notes, finish);
        return () => void this.#interruptions.delete(notes);
      },
    };
  }

  async emit(event: CommandEvent): Promise<void> {
    if (this.#hasEnded) return;
    this.#hasEnded = event.type === "result";
    await this.#outer.terminal.write(`${JSON.stringify(event)}\n`).catch((error: unknown) => {
      // A reader that has gone must not leave a change half made.
      if (!(error instanceof BrokenPipe)) throw error;
    });
  }

  setResult(facts: Partial<ResultEvent>): void {
    this.#result = { ...this.#result, ...facts };
  }

  fail(code: string, text: string): Promise<void> {
    this.#failedSteps.push({ code, text });
    return this.emit({ type: "warning", code, text });
  }

  /** Prints the result. `failure` is what the command has thrown. */
  async end(failure?: { readonly error: unknown }): Promise<void> {
    await (failure === undefined ? this.emit(this.#result) : this.#endWith(this.#failureOf(failure.error)));
    this.#stopListening?.();
  }

  #endWith(error: Failure): Promise<void> {
    const { app, namespace, release, rolledBackTo } = this.#result;
    return this.emit({ type: "result", outcome: "failed", app, namespace, release, rolledBackTo, error });
  }

  async #interrupt(): Promise<void> {
    await Promise.all([...this.#interruptions.values()].map((finish) => finish?.()));
    const notes = [...this.#interruptions.keys()].flatMap((notesOf) => notesOf());
    await this.#endWith({ code: "Interrupted", cause: ["the command was interrupted", ...notes].join("\n"), logs: [] });
  }

  #failureOf(error: unknown): Failure {
    const steps = error instanceof ExitError ? this.#failedSteps : [];
    const {
      code = steps[0]?.code ?? codeOf(error),
      cause = steps.map(({ text }) => text).join("\n") || formatError(error).replace(/^error: /, ""),
      logs = [],
      flags = [],
    } = failureFactsOf(error);
    // Several commands share a refusal, but not all have the flag that overrides it.
    const [flag] = flags;
    const isOffered = flag !== undefined && (!flag.startsWith("-") || this.#flags.has(flag));
    return { code, cause, logs: logs.slice(-maxLogLines), ...(isOffered && { flags: [...flags] }) };
  }
}

function codeOf(error: unknown): ErrorCode {
  if (error instanceof UsageError || error instanceof CommanderError) return "Usage";
  if (error instanceof ConnectionFailed) return error instanceof RequestTimedOut ? "TimedOut" : "Unreachable";
  if (error instanceof StatusError && (error.code === 401 || error.reason === "AccessEnded")) return "Unauthorized";
  if (error instanceof StatusError && error.code === 404) return "NotFound";
  const code = failureCodeOf(error, "Unknown");
  return code === "Unknown" ? "Failed" : code;
}
