import { templateFileOf } from "../../apps/compose/project/header.ts";
import { parseDomainText } from "../../apps/compose/syntax/domain_text.ts";
import type { AppDefinition } from "../../apps/model/settings/definition.ts";
import { domainLoginOf, loginOf, loginUrlOf } from "../../apps/templates/login.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";

/** Returns false if the app has no generated login. */
export async function showLogin(
  cli: Cli,
  { files, settings }: AppDefinition,
  generated: Readonly<Record<string, string>>,
): Promise<boolean> {
  const { text = "" } = templateFileOf(files) ?? {};
  const rows = [
    ...domainLoginOf(generated, settings.passwords),
    ...loginOf(text, { ...generated, ...settings.variables }),
  ];
  if (rows.length === 0) return false;
  const url = loginUrlOf(text, parseDomainText(settings.host ?? "").host, settings.httpsRedirect, settings.passwords);
  const lines = [...(url ? [["Log in at", url]] : []), ...rows].map(([label, value]) =>
    printable(`${label}: ${value}`),
  );
  await (cli.events?.emit({ type: "login", url, values: Object.fromEntries(rows) }) ?? cli.print(lines.join("\n")));
  return true;
}
