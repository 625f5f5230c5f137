/** The flags for rehearsals and automatic updates that `wherry deploy` and the source commands share. */
import { Option } from "@commander-js/extra-typings";
import type { PolicyChange } from "../apps/deploy/route/protocol.ts";
import { checkPolicyValues } from "../apps/deploy/updates/policy.ts";
import { collect } from "./flags.ts";

/** Adds the flags to the command, whose type does not change (see `withSettingFlags`). */
export function withPolicyFlags<T extends { addOption(option: never): unknown }>(command: T): T {
  const options = [
    new Option(
      "--auto-update <schedule>",
      "Rehearse and deploy newer images of the app's tags on this cron schedule; for administrators",
    ),
    new Option("--no-auto-update", "Stop updating the app automatically"),
    new Option(
      "--allow-egress <destination>",
      'Let this and later rehearsals reach HOST[:PORT] or a range, or "" for none; repeatable',
    ).argParser(collect),
  ];
  // Safe cast: a command accepts any option, and `never` only keeps its type from being inferred.
  for (const option of options) command.addOption(option as never);
  return command;
}

/** Throws if a value is malformed. */
export function policyChangeOf(flags: object): PolicyChange {
  const { rehearse, skipRehearsal, autoUpdate, allowEgress }: PolicyChange = flags;
  const change = { rehearse, skipRehearsal, autoUpdate, allowEgress: allowEgress?.filter((one) => one !== "") };
  checkPolicyValues(change);
  return change;
}

export const hasPolicyFlags = ({ autoUpdate, allowEgress }: PolicyChange = {}): boolean =>
  (autoUpdate ?? allowEgress) !== undefined;
