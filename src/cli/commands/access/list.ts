import { Command, Option } from "@commander-js/extra-typings";
import { z } from "zod";
import { ageOf } from "../../../lib/duration.ts";
import { accountsPath, loginsPathOf } from "../../../wherry_api/access/routes.ts";
import { accessText, Summary } from "../../access/account_text.ts";
import { explainUnknownName } from "../../access/unknown_name.ts";
import type { Cli } from "../../cli.ts";
import { alignTabs, kubectlDescribeTabStops } from "../../output/tab_writer.ts";
import { printable } from "../../output/table.ts";

export function define(cli: Cli) {
  return new Command()
    .description("List the people, jobs and computers that have access, or the logins of one of them")
    .argument("[name]", "List this name's logins: browsers, command lines, secrets and unused links")
    .addOption(new Option("-o, --output <format>", "Output format").choices(["json"]))
    .addHelpText("after", "\nExamples:\n  wherry access list\n  wherry access list ada")
    .action((name, { output }) =>
      name === undefined ? listAccounts(cli, output === "json") : listLogins(cli, name, output === "json"),
    );
}

async function listAccounts(cli: Cli, isJson: boolean): Promise<void> {
  const { api } = await cli.session();
  const { items } = z.object({ items: z.array(Summary) }).parse(await api.json({ method: "GET", path: accountsPath }));
  if (isJson) return cli.print(JSON.stringify({ items }, null, 2));
  if (items.length === 0) return cli.warn("Nobody is invited. Try: wherry invite NAME --app APP --role view");
  const rows = items.map((account) => {
    const { name, isJob, isOwner, lastUsedAt } = account;
    const type = isOwner ? "computer" : isJob ? "job" : "person";
    return [name, type, accessText(account), ago(cli, lastUsedAt) ?? "never", stateOf(account)];
  });
  await printTable(cli, [["NAME", "TYPE", "MAY", "LAST USED", "STATE"], ...rows]);
}

const Login = z.looseObject({
  id: z.string(),
  kind: z.string(),
  device: z.string().optional(),
  createdAt: z.string().optional(),
  lastUsedAt: z.string().optional(),
  isCurrent: z.boolean().optional(),
});

async function listLogins(cli: Cli, name: string, isJson: boolean): Promise<void> {
  const { api } = await cli.session();
  const response = await api
    .json({ method: "GET", path: loginsPathOf(name) })
    .catch((error: unknown) => explainUnknownName(api, name, error));
  const { items } = z.object({ items: z.array(Login) }).parse(response);
  if (isJson) return cli.print(JSON.stringify({ items }, null, 2));
  if (items.length === 0) return cli.warn(printable(`${name} has no login, and no unused link.`));
  const rows = items.map(({ id, kind, device = "-", createdAt, lastUsedAt, isCurrent }) => [
    id,
    kind,
    isCurrent ? `${device} (this one)` : device,
    ago(cli, createdAt) ?? "-",
    ago(cli, lastUsedAt) ?? "-",
  ]);
  await printTable(cli, [["LOGIN", "TYPE", "DEVICE", "CREATED", "LAST USED"], ...rows]);
  await cli.warn(printable(`To end one, run: wherry access revoke ${name} --login LOGIN`));
}

const ago = ({ env }: Cli, time: string | undefined) => time && `${ageOf(time, env.clock.now())} ago`;

function printTable(cli: Cli, rows: readonly (readonly string[])[]): Promise<void> {
  const lines = rows.map((row) => row.map((cell) => printable(cell.replace(/\s/g, " "))).join("\t"));
  return cli.print(alignTabs(lines.join("\n"), kubectlDescribeTabStops));
}

function stateOf({ isOwner, passkeys, tokens, linkExpiresAt }: z.infer<typeof Summary>): string {
  if (passkeys + tokens > 0) return linkExpiresAt === undefined ? "active" : "active, with an unused link";
  if (isOwner) return "signed out";
  return linkExpiresAt === undefined ? "expired" : "invited";
}
