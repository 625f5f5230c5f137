import { Command, Option } from "@commander-js/extra-typings";
import type { AnyObject } from "../../../client/rest/object.ts";
import { sleep } from "../../../env/clock.ts";
import { notFound } from "../../../kinds/meta/status_error.ts";
import type { Cli } from "../../cli.ts";
import { waitForObject } from "../../client/wait_for_object.ts";
import { ExitError, formatError } from "../../errors.ts";
import {
  allNamespacesOption,
  collect,
  fieldSelectorOption,
  kustomizeOption,
  outputOption,
  parseDurationMs,
  selectorOption,
} from "../../flags.ts";
import { type SelectedObject, type SelectionFlags, selectObjects } from "../../objects/selection.ts";
import { parseWaitCondition, type WaitCondition } from "../../objects/wait_condition.ts";
import { printChange } from "../../output/formats.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Wait until objects are created, are deleted, or meet a condition")
    .argument("[target...]", "TYPE NAME... or TYPE/NAME...")
    .requiredOption(
      "--for <condition>",
      "What to wait for: create, delete, condition=NAME[=VALUE] or jsonpath={PATH}[=VALUE]",
    )
    .addOption(
      new Option(
        "--timeout <duration>",
        "How long to wait for all objects; 0 checks once, and a negative value waits forever",
      )
        .argParser((text) => (text.startsWith("-") ? Number.POSITIVE_INFINITY : parseDurationMs(text)))
        .default(30_000, "30s"),
    )
    .option("-f, --filename <file>", "Select the objects listed in this file", collect)
    .addOption(kustomizeOption)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("--all", "Select all objects of this type in the namespace")
    .addOption(allNamespacesOption)
    .addOption(selectorOption)
    .addOption(fieldSelectorOption)
    .addOption(outputOption)
    .addHelpText("after", "\nExample:\n  wherry wait --for=condition=Ready pod/web --timeout=60s")
    .action(async (args, flags) => {
      const { clock } = cli.env;
      const condition = parseWaitCondition(flags.for);
      const deadlineMs = clock.monotonicMs() + flags.timeout;
      const remainingMs = () => Math.max(0, deadlineMs - clock.monotonicMs());
      const targets = await selectWithRetry(cli, args, flags, condition, remainingMs);
      let failed = false;
      for (const target of targets) {
        try {
          const object = await waitFor(
            cli,
            target,
            condition,
            flags.timeout === 0 ? 0 : remainingMs(),
            flags.timeout === 0,
          );
          if (object !== undefined) await printChange(cli, object, "condition met", { output: flags.output });
        } catch (error) {
          failed = true;
          await cli.warn(formatError(error));
        }
      }
      if (failed) throw new ExitError(1);
    });
}

/** Selects the objects. With --for=create, retries until an object matches the selector or the timeout expires. */
async function selectWithRetry(
  cli: Cli,
  args: readonly string[],
  flags: SelectionFlags,
  { type }: WaitCondition,
  remainingMs: () => number,
): Promise<readonly SelectedObject[]> {
  for (;;) {
    const targets = await selectObjects(cli, args, "wait", { ...flags, emptySelectorMatchesAll: true });
    if (targets.length > 0 || type === "delete") return targets;
    if (type !== "create") throw new Error("no matching resources found");
    if (remainingMs() === 0) throw new Error("timed out waiting for the condition");
    await sleep(cli.env.clock, Math.min(500, remainingMs()));
  }
}

/**
 * Waits for the condition, and returns the object's last observed state. With --for=delete, returns undefined if the
 * object was already gone.
 */
async function waitFor(
  cli: Cli,
  target: SelectedObject,
  condition: WaitCondition,
  timeoutMs: number,
  checkOnce: boolean,
): Promise<AnyObject | undefined> {
  const { kind, name } = target;
  let lastSeen: AnyObject | undefined;
  const isMet = (object: AnyObject | undefined): boolean => {
    const previous = lastSeen;
    lastSeen = object ?? lastSeen;
    if (condition.type === "create") return object !== undefined;
    if (condition.type === "delete")
      return object === undefined || (previous !== undefined && object.metadata?.uid !== previous.metadata?.uid);
    if (lastSeen === undefined) throw notFound(kind, name);
    return object !== undefined && condition.isMet(object);
  };
  const met = await waitForObject(cli, target, checkOnce ? Number.POSITIVE_INFINITY : timeoutMs, (object) => {
    const done = isMet(object);
    if (!done && checkOnce) throw new Error(`condition not met for ${kind.plural}/${name}`);
    return done;
  });
  if (!met) throw new Error(`timed out waiting for the condition on ${kind.plural}/${name}`);
  return lastSeen;
}
