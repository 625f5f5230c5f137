/** Compares the help of the stock kubectl with Wherry's commands. It needs no node. */
import { expect, test } from "bun:test";
import type { Option } from "@commander-js/extra-typings";
import { idleCli } from "../../scripts/reference_docs.ts";
import { stockTool } from "../../scripts/stock_kubectl.ts";
import type { CommandEntry } from "../../src/cli/command_entry.ts";
import { commandTable } from "../../src/cli/command_table/all.ts";
import { globalOptions } from "../../src/cli/global_flags.ts";
import {
  unsupportedKubectlCommands,
  unsupportedKubectlFlags,
  unsupportedKubectlGlobalFlags,
} from "../../src/cli/kubectl_exceptions.ts";
import { type KubectlCommand, kubectlCommands, kubectlGlobalFlags } from "./support/kubectl_help.ts";

const kubectl = stockTool("kubectl", "v35");

function entryAt(path: string): CommandEntry | undefined {
  let entry: CommandEntry | undefined = { name: "wherry", summary: "", subcommands: commandTable };
  for (const part of path.split(" ")) entry = entry?.subcommands?.find(({ name }) => name === part);
  return entry;
}

/** The flags that `options` lack under their long or their short name, in the format of the exception lists. */
function lacking(flags: KubectlCommand["flags"], options: readonly Pick<Option, "long" | "short">[]): string[] {
  return [...flags]
    .filter(
      ([long, short]) => !options.some((one) => one.long === long && (short === undefined || one.short === short)),
    )
    .map(([long, short]) => (short === undefined ? long : `${short},${long}`))
    .sort();
}

const listed = (flags: string) => flags.split(" ").filter(Boolean).sort();

test("Wherry lacks exactly the listed global flags", async () => {
  expect(lacking(await kubectlGlobalFlags(kubectl), globalOptions)).toEqual(listed(unsupportedKubectlGlobalFlags));
});

test("Wherry lacks exactly the listed commands and flags", async () => {
  // kubectl's help does not list `options` among the commands.
  const commands = ["options"];
  const flagsByCommand: Record<string, string[]> = {};
  for (const { path, flags } of await kubectlCommands(kubectl)) {
    const entry = entryAt(path);
    const options = (await entry?.load?.())?.define(idleCli).options;
    if (entry === undefined) commands.push(path);
    else if (options !== undefined || flags.size > 0)
      flagsByCommand[path] = lacking(flags, [...(options ?? []), ...globalOptions]);
  }
  expect(commands.sort()).toEqual([...unsupportedKubectlCommands]);
  expect(flagsByCommand).toEqual(
    Object.fromEntries(Object.entries(unsupportedKubectlFlags).map(([path, flags]) => [path, listed(flags)])),
  );
}, 60_000);
