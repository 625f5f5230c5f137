import { Command, Option } from "@commander-js/extra-typings";
import { z } from "zod";
import { isNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import { humanDuration } from "../../../lib/duration.ts";
import {
  accessRoles,
  accountsPath,
  allowCommandReason,
  changesRoleReason,
  closesReason,
  type InviteRequest,
  needsForceReason,
} from "../../../wherry_api/access/routes.ts";
import { abilityText, Summary } from "../../access/account_text.ts";
import { findApp } from "../../apps/find_app.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { commaSeparated, ttlSecondsOf } from "../../flags.ts";
import { printable } from "../../output/table.ts";

const Invitation = z.object({
  account: Summary,
  link: z.string().optional(),
  secret: z.string().optional(),
  expiresAt: z.string().optional(),
  notes: z.array(z.string()),
});

export function define(cli: Cli) {
  return new Command()
    .description("Give a person or a job access, and print a link that works once")
    .argument("<name>", "Name of the person or the job, as releases and the audit log will show it")
    .addOption(
      new Option("--role <role>", "view reads an app's logs, deploy also changes it, and admin does everything")
        .choices(accessRoles)
        .makeOptionMandatory(),
    )
    .option("--app <app>", "App that view or deploy applies to; repeatable", commaSeparated)
    .option("--ci", "Print a secret for a job's WHERRY_ACCESS instead of a link")
    .option(
      "--force",
      "Invite although that lowers a role, makes an existing name an admin, gives away more than the app, or closes connections",
    )
    .option(
      "--ttl <duration>",
      "How long the link or the secret works (default: 3d for a link; a secret until revoked)",
    )
    .option("--address <host>", "Public address of a server, as HOST or HOST:PORT (default: those that it knows)")
    .addHelpText(
      "after",
      "\nInviting a name again adds the app or changes its role, and replaces a link that was not used.\n\nExamples:\n  wherry invite ada --app shop --role deploy\n  wherry invite github --app shop --role deploy --ci\n  wherry invite grace --role admin",
    )
    .action(async (name, { role, app: apps, ci, force, ttl, address }) => {
      if (role !== "admin" && apps === undefined) throw new UsageError(`--role ${role} needs --app`);
      const ttlSeconds = ttl === undefined ? undefined : ttlSecondsOf(ttl, "second");
      const body: InviteRequest = { name, role, apps, namespace: cli.flags.namespace, ci, force, ttlSeconds, address };
      const { api } = await cli.session();
      const response = await api.json({ method: "POST", path: accountsPath, body }).catch(async (error: unknown) => {
        // This error has the nearest names.
        if (isNotFound(error)) for (const app of apps ?? []) await findApp(cli, app);
        throw explained(error, name);
      });
      const { account, link, secret, expiresAt, notes } = Invitation.parse(response);
      await cli.print(link ?? secret ?? "");
      // Rounded, because the server's clock differs a little.
      const leftMs =
        ttlSeconds === undefined
          ? Math.round((Date.parse(expiresAt ?? "") - cli.env.clock.now()) / 3.6e6) * 3.6e6
          : ttlSeconds * 1000;
      const expiry = expiresAt === undefined ? "" : ` It expires in ${humanDuration(leftMs)}.`;
      await cli.warn(
        `\n${account.name} may ${abilityText(account)}. ` +
          (ci
            ? `Store this secret as the job's variable WHERRY_ACCESS; it is not shown again.${expiry}`
            : `Send them this link. It works once, in a browser or with "wherry login LINK".${expiry}`),
      );
      for (const note of notes) await cli.warn(printable(`note: ${note}`));
    });
}

function explained(error: unknown, name: string): unknown {
  if (!(error instanceof StatusError)) return error;
  if (error.code === 400) return new UsageError(printable(error.message.replace(/^The request body is invalid: /, "")));
  if (error.reason !== needsForceReason) return error;
  const section = (heading: string, reason: string | undefined, end: string) => {
    const causes = (error.details?.causes ?? []).filter((cause) => cause.reason === reason);
    return causes.length === 0 ? [] : [heading, ...causes.map(({ message = "" }) => `  ${printable(message)}${end}`)];
  };
  const roleChanges = section(`${name} was not invited, because:`, changesRoleReason, ".");
  const givenAway = section(roleChanges.length > 0 ? "Also:" : `${name} was not invited, because:`, undefined, ".");
  const intro = roleChanges.length + givenAway.length > 0 ? "Also," : `${name} was not invited, because`;
  const closed = section(
    `${intro} the app would get limits that close its connections to other apps:`,
    closesReason,
    ".",
  );
  const commands = section("To keep them open, run this first:", allowCommandReason, "");
  const effects = [
    roleChanges.length > 0 && "change the role",
    givenAway.length > 0 && "give that away",
    closed.length > 0 && "close what is not allowed",
  ];
  const advice = `To ${effects.filter(Boolean).join(" and ")}, add --force`;
  return new Error([...roleChanges, ...givenAway, ...closed, ...commands, advice].join("\n"));
}
