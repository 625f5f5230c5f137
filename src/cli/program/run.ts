import { CommanderError, type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { DeployError } from "../../apps/model/api/context.ts";
import { BrokenPipe } from "../../env/terminal.ts";
import { allKinds } from "../../kinds/all.ts";
import { isForbidden } from "../../kinds/meta/status_error.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import type { Cli, CliEnv, GlobalFlags, Session } from "../cli.ts";
import { openSession } from "../client/session.ts";
import type { CommandEntry } from "../command_entry.ts";
import { commandTable } from "../command_table/all.ts";
import { objectsCommands } from "../command_table/objects.ts";
import { ExitError, formatError, UsageError } from "../errors.ts";
import { kustomizationAsFilename, normaliseFlags } from "../flags.ts";
import { globalOptions, globalValueFlags, readGlobalFlags } from "../global_flags.ts";
import { commandPage, commandsOutsideTable, parentCommandPage, rootPage } from "../help/pages.ts";
import { type HelpPage, renderHelp } from "../help/render.ts";
import { pageForClient, rejectServerOnly } from "../help/server_only.ts";
import { kubectlOnlyCommandError, kubectlOnlyFlagError } from "../kubectl_exceptions.ts";
import { UnknownKindError } from "../objects/resource_args.ts";
import type { EventStream } from "../output/event_stream.ts";
import { eventsOptions } from "../output/events.ts";
import { textWidth } from "../output/word_wrap.ts";
import { suggestionsFor } from "../suggestions.ts";

/**
 * Commands that import the command table, and therefore cannot be listed in it. `__complete` is called by the shell
 * completion scripts.
 */
const metaCommands = [
  { name: "__complete", summary: "", load: () => import("../command_table/complete.ts") },
  { name: "manual", summary: "", load: () => import("../commands/admin/manual.ts") },
];

/** The command that was found, its path (such as ["rollout", "status"]), and the remaining arguments. */
interface ResolvedCommand {
  readonly path: readonly string[];
  readonly entry: CommandEntry;
  readonly rest: readonly string[];
}

/**
 * Runs one command line, and resolves to the exit code: 0 for success, 1 for failure and 2 for incorrect usage.
 * Commands such as `exec` pass on the container's exit code.
 */
export async function runCommandLine(argv: readonly string[], env: CliEnv): Promise<number> {
  let commandName = "wherry";
  const output: Output = {};
  try {
    if (argv.length === 0 || (argv.length === 1 && ["help", "--help", "-h"].includes(argv[0] ?? ""))) {
      await printHelp(env, [], rootPage());
      return 0;
    }
    const args =
      argv[0] === "help" ? [...argv.slice(1), "--help"] : argv[0] === "--version" ? ["version", "--client"] : argv;
    // main.ts runs the commands that start a node, so the table lacks them.
    if (env.isClient) rejectServerOnly(args.slice(0, 1));
    const resolved = resolveCommand(args);
    const flagNames = resolved.rest.map((arg) => arg.replace(/=.*/s, ""));
    if (env.isClient) rejectServerOnly(resolved.path, flagNames);
    commandName = ["wherry", ...resolved.path].join(" ");
    if (resolved.entry.load === undefined) {
      await printHelp(env, resolved.path, parentCommandPage(commandName, resolved.entry));
      return resolved.rest.some((arg) => arg === "--help" || arg === "-h") ? 0 : 2;
    }
    const { define } = await resolved.entry.load();
    const kinds = new KindRegistry(allKinds);
    try {
      await execute(commandName, define, resolved, env, kinds, output);
    } catch (error) {
      // Run the command again, now that custom resources have been discovered. This is safe, because commands resolve
      // their resource types before they change anything.
      if (!(error instanceof CustomKindsDiscovered)) throw error;
      await execute(commandName, define, resolved, env, kinds, output);
    }
    await output.events?.end();
    return 0;
  } catch (error) {
    await (output.events?.end({ error }) ?? printError(error, commandName, env));
    return exitCodeOf(error);
  }
}

function printHelp({ terminal, isClient }: CliEnv, path: readonly string[], page: HelpPage): Promise<void> {
  return terminal.write(renderHelp(isClient ? pageForClient(path, page) : page, textWidth(terminal)));
}

/** `execute` sets `events` as soon as it knows that the command prints them. */
interface Output {
  events?: EventStream | undefined;
}

async function execute(
  commandName: string,
  define: (cli: Cli) => CommandUnknownOpts,
  resolved: ResolvedCommand,
  env: CliEnv,
  kinds: KindRegistry,
  output: Output,
): Promise<void> {
  const dashIndex = resolved.rest.indexOf("--");
  let session: Promise<Session> | undefined;
  let flags: GlobalFlags = {};
  const pendingWarningWrites: Promise<void>[] = [];
  const cli: Cli = {
    get env() {
      return output.events?.env ?? env;
    },
    get events() {
      return output.events;
    },
    get flags() {
      return flags;
    },
    afterDash: dashIndex < 0 ? undefined : resolved.rest.slice(dashIndex + 1),
    kinds,
    runCommandLine,
    session: () => {
      session ??= openSession(cli.env, flags, (text) =>
        pendingWarningWrites.push(
          cli.events?.emit({ type: "warning", code: "ServerWarning", text }) ?? cli.warn(`Warning: ${text}`),
        ),
      );
      return session;
    },
    print: (line) => cli.env.terminal.write(`${line}\n`),
    warn: (line) => cli.env.terminal.writeError(`${line}\n`),
  };
  const command = define(cli).name(commandName).exitOverride().showSuggestionAfterError();
  const commandFlags = new Set(command.options.flatMap(({ long, short }) => [long, short ?? long]));
  for (const option of globalOptions.filter(({ long }) => !commandFlags.has(long)))
    command.addOption(commandFlags.has(option.short) ? new Option(`${option.long} <value>`).hideHelp() : option);
  const eventsOption = command.options.map((option) => eventsOptions.get(option)).find(Boolean);
  if (eventsOption !== undefined) {
    const { asksForEvents, EventStream } = await import("../output/event_stream.ts");
    if (asksForEvents(command, resolved.rest, eventsOption))
      output.events ??= new EventStream(env, command, eventsOption);
  }
  // Silence Commander's own output. Help is rendered below, and errors are printed by printError().
  command.configureOutput({ writeOut: () => undefined, writeErr: () => undefined });
  command.hook("preAction", (current) => {
    const isDryRun = ![undefined, false, "none"].some((value) => value === current.getOptionValue("dryRun"));
    flags = {
      ...readGlobalFlags(current.opts()),
      asksAboutHazards: commandFlags.has("--allow") && !isDryRun,
      isKustomization: kustomizationAsFilename(current),
    };
  });
  try {
    // Commander's own error gives only the number of excess arguments, so report their values instead.
    command.allowExcessArguments().hook("preAction", ({ args, registeredArguments }) => {
      const excessArgs = args.slice(registeredArguments.length);
      if (excessArgs.length > 0 && registeredArguments.at(-1)?.variadic !== true)
        throw new UsageError(`unexpected argument "${excessArgs.join(" ")}"\nSee ${commandName} --help.`);
    });
    await command.parseAsync(normaliseFlags(resolved.rest, command, resolved.entry.stopsFlagsAtFirstArg), {
      from: "user",
    });
  } catch (error) {
    if (error instanceof CommanderError && error.code === "commander.helpDisplayed")
      return await printHelp(env, resolved.path, commandPage(commandName, resolved.entry, command));
    // If the user passed a flag that only kubectl supports, report that flag instead of Commander's error. Commander
    // leaves unknown flags in `command.args`. Look there after any parsing error, because a "missing required flag"
    // error can hide an unknown flag.
    if (error instanceof CommanderError)
      for (const arg of command.args.filter((argument) => !cli.afterDash?.includes(argument))) {
        const kubectlOnlyError = kubectlOnlyFlagError(resolved.path, /^(--[^=]+|-\w)/.exec(arg)?.[0] ?? "");
        if (kubectlOnlyError !== undefined) throw kubectlOnlyError;
      }
    if (isForbidden(error) && !objectsCommands.some(({ name }) => name === resolved.path[0])) {
      const { withOwnRole } = await import("../access/own_role.ts");
      throw await withOwnRole(error, session, resolved.path.join(" "));
    }
    // An unknown kind may be a custom resource, so run discovery and retry. If `generation` is above 1, discovery has
    // already run.
    if (!(error instanceof UnknownKindError) || kinds.generation > 1) throw error;
    const { discoverCustomKinds } = await import("../client/custom_kinds.ts");
    await discoverCustomKinds(cli);
    throw new CustomKindsDiscovered();
  } finally {
    await Promise.all(pendingWarningWrites);
  }
}

/** Thrown to make `runCommandLine` run the command again with the discovered custom resource types. */
class CustomKindsDiscovered extends Error {}

/** Finds the command in the arguments. Global flags may precede it. */
function resolveCommand(argv: readonly string[]): ResolvedCommand {
  const meta = metaCommands.find(({ name }) => name === argv[0]);
  if (meta !== undefined) return { path: [meta.name], entry: meta, rest: argv.slice(1) };
  const path: string[] = [];
  const remainingArgs: string[] = [];
  let entry: CommandEntry | undefined;
  let table: readonly CommandEntry[] = commandTable;
  for (let position = 0; position < argv.length; position++) {
    const arg = argv[position] ?? "";
    if (arg === "--") return toResolvedCommand(entry, path, [...remainingArgs, ...argv.slice(position)]);
    const [, flag = "", value] = /^(--[^=]+|-[a-z])=?(.+)?$/s.exec(arg) ?? [];
    // `leadingFlags` may precede a subcommand, as in `compose -f FILE up`. They are passed on under their long names.
    const longFlag = entry?.leadingFlags?.[flag];
    if (longFlag !== undefined)
      remainingArgs.push(longFlag, ...(value === undefined ? argv.slice(++position, position + 1) : [value]));
    else if (globalValueFlags.includes(arg)) {
      remainingArgs.push(arg, ...argv.slice(position + 1, position + 2));
      position++;
    } else if (arg.startsWith("-")) {
      remainingArgs.push(arg);
      // This flag belongs to the command. The next argument may be its value, so stop looking for subcommands.
      if (entry !== undefined && entry.leadingFlags === undefined)
        return toResolvedCommand(entry, path, [...remainingArgs, ...argv.slice(position + 1)]);
    } else {
      const found = table.find(({ name, aliases }) => name === arg || aliases?.includes(arg) === true);
      if (entry?.unsupportedSubcommands !== undefined && Object.hasOwn(entry.unsupportedSubcommands, arg))
        throw new UsageError(
          `wherry ${path.join(" ")} has no "${arg}" command. Instead, use: ${entry.unsupportedSubcommands[arg]}`,
        );
      if (found === undefined && entry?.takesArguments)
        return toResolvedCommand(entry, path, [...remainingArgs, ...argv.slice(position)]);
      // Detect commands that only kubectl has. If the Wherry command has no subcommands, include the next argument in
      // the check, because it may be a kubectl subcommand, as in `apply view-last-applied`.
      const wordsToCheck =
        found === undefined ? [arg] : found.subcommands ? [] : [found.name, argv[position + 1] ?? ""];
      const kubectlOnlyError = kubectlOnlyCommandError([...path, ...wordsToCheck]);
      if (kubectlOnlyError !== undefined) throw kubectlOnlyError;
      // `arg` is not a command, but it may be the value of a preceding kubectl-only flag. If so, report that flag
      // instead.
      if (found === undefined)
        throw kubectlOnlyFlagError([], argv[position - 1] ?? "") ?? unknownCommandError(arg, path, table);
      entry = found;
      path.push(found.name);
      if (found.subcommands === undefined)
        return toResolvedCommand(entry, path, [...remainingArgs, ...argv.slice(position + 1)]);
      table = found.subcommands;
      for (const [index, earlierArg] of remainingArgs.entries())
        remainingArgs[index] = found.leadingFlags?.[earlierArg] ?? earlierArg;
    }
  }
  return toResolvedCommand(entry, path, remainingArgs);
}

function toResolvedCommand(
  entry: ResolvedCommand["entry"] | undefined,
  path: readonly string[],
  remainingArgs: readonly string[],
): ResolvedCommand {
  if (entry !== undefined) return { entry, path, rest: remainingArgs };
  const flag = remainingArgs.find((arg) => arg.startsWith("-")) ?? "";
  throw new UsageError(`no command given${flag === "" ? "" : ` with ${flag}`}: see wherry --help`);
}

function unknownCommandError(
  arg: string,
  path: readonly string[],
  table: readonly { readonly name: string }[],
): UsageError {
  const names = table
    .map(({ name }) => name)
    .concat(path.length === 0 ? commandsOutsideTable.map(({ name }) => name) : []);
  const suggestions = suggestionsFor(arg, names);
  const hint =
    suggestions.length === 0 ? "" : `\n\nDid you mean this?\n${suggestions.map((name) => `\t${name}`).join("\n")}\n`;
  const commandPath = ["wherry", ...path].join(" ");
  return new UsageError(`unknown command "${arg}" for "${commandPath}"${hint}\nSee ${commandPath} --help.`);
}

async function printError(error: unknown, commandName: string, env: CliEnv): Promise<void> {
  if (error instanceof BrokenPipe || error instanceof ExitError || exitCodeOf(error) === 0) return;
  const text = error instanceof CommanderError ? `${error.message}\nSee ${commandName} --help.` : formatError(error);
  await env.terminal.writeError(`${text}\n`).catch(() => undefined);
}

function exitCodeOf(error: unknown): number {
  if (error instanceof ExitError) return error.code;
  if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
  return error instanceof UsageError || error instanceof DeployError ? 2 : 1;
}
