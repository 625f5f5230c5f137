/** How a command states its facts, so that they become text, or the events of `-o json`. */
import { Option } from "@commander-js/extra-typings";
import { type Note, noteOf } from "../../wherry_api/deploy/note.ts";
import type { Cli } from "../cli.ts";
import type { CommandEvent, ResultEvent } from "../event_schema.ts";
import { printable } from "./table.ts";

export interface EventsOption {
  /** The outcome of a success, unless the command sets another. */
  readonly outcome: ResultEvent["outcome"];
  /** For a command whose `-o json` has another meaning with some arguments. */
  readonly appliesTo?: (operands: readonly string[], flags: Readonly<Record<string, unknown>>) => boolean;
}

export const eventsOptions = new WeakMap<object, EventsOption>();

/** The `-o json` of a command that prints events. */
export function eventsOption(outcome: EventsOption["outcome"], appliesTo?: EventsOption["appliesTo"]) {
  const option = new Option("-o, --output <format>", "Print JSON for programs, and never prompt").choices([
    "json",
  ] as const);
  eventsOptions.set(option, { outcome, ...(appliesTo && { appliesTo }) });
  return option;
}

export type Notice = Pick<Note, "code" | "text"> & { readonly type: "note" | "warning" };

/** Takes a template as `noteOf` does. */
export const warningOf = (...template: Parameters<typeof noteOf>): Notice => ({
  ...noteOf(...template),
  type: "warning",
});

export async function showNotices(cli: Cli, ...notices: readonly Notice[]): Promise<void> {
  for (const { type, code, text } of notices)
    await (cli.events?.emit({ type, code, text }) ??
      cli.warn(`${type}: ${text}`.split("\n").map(printable).join("\n")));
}

/** Shows what the app's own code has printed. `text` is ready for a terminal. */
export async function showOutput(cli: Cli, source: OutputSource, text: string): Promise<void> {
  if (cli.events === undefined) return cli.warn(text);
  for (const line of text.split("\n")) await cli.events.emit({ type: "output", source, text: line });
}

type OutputSource = Extract<CommandEvent, { type: "output" }>["source"];
