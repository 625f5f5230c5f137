import { Command } from "@commander-js/extra-typings";
import { z } from "zod";
import {
  accountsPath,
  describeEndedCommands,
  describeEndedRun,
  describeUnknownRun,
  loginsPathOf,
} from "../../../wherry_api/access/routes.ts";
import { EndedCommands, Summary } from "../../access/account_text.ts";
import { explainUnknownName } from "../../access/unknown_name.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { printable } from "../../output/table.ts";

const Runs = z.array(z.object({ name: z.string(), namespace: z.string(), app: z.string().optional() })).default([]);
const Revocation = Summary.extend({ endedRuns: Runs, unknownRuns: Runs, endedCommands: EndedCommands });

export function define(cli: Cli) {
  return new Command()
    .description(
      "End all access of a person, a job or a computer: links, passkeys, sessions, secrets, open streams, and their commands in containers",
    )
    .argument("<name>", "Name, as shown by wherry access list")
    .option("--login <id>", "End only this login, as shown by wherry access list NAME")
    .addHelpText("after", "\nExamples:\n  wherry access revoke ada\n  wherry access revoke ada --login 3f9c01b7a2")
    .action((name, { login }) => (login === undefined ? revokeAccount(cli, name) : endLogin(cli, name, login)));
}

async function revokeAccount(cli: Cli, name: string): Promise<void> {
  const response = await sendDelete(cli, name, `${accountsPath}/${encodeURIComponent(name)}`);
  const { name: revoked, access, lastUsedAt, endedRuns, unknownRuns, endedCommands } = Revocation.parse(response);
  await cli.print(`${revoked} no longer has access.`);
  for (const run of endedRuns) await cli.print(printable(`note: ${describeEndedRun(revoked, run)}`));
  for (const run of unknownRuns) await cli.warn(printable(`note: ${describeUnknownRun(revoked, run)}`));
  for (const note of describeEndedCommands(revoked, endedCommands)) await cli.warn(printable(`note: ${note}`));
  if (lastUsedAt === undefined) return;
  const deployed = access.flatMap(({ role, app }) => (role === "deploy" ? app : []));
  if (deployed.length > 0)
    await cli.warn(
      printable(
        `note: ${revoked} could read the variables of ${deployed.join(", ")}. Change its passwords if that matters`,
      ),
    );
  if (access.some(({ role }) => role === "admin"))
    await cli.warn(
      `note: an admin can copy the cluster's keys, which this does not replace. Git sources that ${revoked} added have stopped`,
    );
}

async function endLogin(cli: Cli, name: string, id: string): Promise<void> {
  if (!/^[0-9a-f]+$/.test(id))
    throw new UsageError(
      printable(`--login "${id}" is not a login's ID. To list them, run: wherry access list ${name}`),
    );
  const response = await sendDelete(cli, name, `${loginsPathOf(name)}/${id}`);
  const { endedCommands } = z.object({ endedCommands: EndedCommands }).parse(response);
  await cli.print(printable(`The login ${id} of ${name} has ended.`));
  for (const note of describeEndedCommands(name, endedCommands)) await cli.warn(printable(`note: ${note}`));
}

async function sendDelete(cli: Cli, name: string, path: string): Promise<unknown> {
  const { api } = await cli.session();
  return api.json({ method: "DELETE", path }).catch((error: unknown) => explainUnknownName(api, name, error));
}
