import { Argument, Command } from "@commander-js/extra-typings";
import { HazardError } from "../../../apps/model/api/context.ts";
import { type Hazard, hazardText } from "../../../apps/model/objects/hazard.ts";
import { query } from "../../../client/rest/api_connection.ts";
import { readList } from "../../../client/rest/object.ts";
import { ingressKind } from "../../../kinds/networking/ingress.ts";
import { consoleHosts, consoleIngressRef } from "../../../wherry_api/networking/console_ingress.ts";
import { entriesOwnedBy } from "../../../wherry_api/networking/relay_change.ts";
import { CaaCheck, relayCaaPath } from "../../../wherry_api/networking/relay_check.ts";
import { relayApiPort } from "../../../wherry_api/networking/relay_ports.ts";
import type { Cli } from "../../cli.ts";
import { allowOption, unconfirmedHazards, withAllowFlagHints } from "../../compose/hazards.ts";
import { printable } from "../../output/table.ts";
import { changePublished, pausedNotice, type RelayInUse, requireRelay } from "../../relay/relay_api.ts";
import { acceptsHazards } from "../../settings/hazard_prompt.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Publish the cluster's API or the web console through the relay. For an app, use wherry deploy --relay",
    )
    .addArgument(new Argument("<what>", "What to publish").choices(["api", "console"]))
    .addOption(allowOption)
    .addHelpText("after", "\nExamples:\n  wherry relay publish api\n  wherry relay publish console")
    .action(async (what, { allow }) => {
      const info = await requireRelay(cli);
      await (what === "api" ? publishApi(cli, info) : withAllowFlagHints(publishConsole(cli, info, allow)));
      if (!info.isActive) await cli.warn(`warning: ${pausedNotice}`);
    });
}

async function publishApi(cli: Cli, { relay }: RelayInUse): Promise<void> {
  await changePublished(cli, { isApiPublished: true });
  const url = `https://${relay.address.includes(":") ? `[${relay.address}]` : relay.address}:${relayApiPort}`;
  await cli.print(`Published the API at ${url}. The relay's firewall must admit port ${relayApiPort}`);
  await cli.print(`To use it on this computer, run: wherry connect USER@SERVER --server ${url}`);
}

async function publishConsole(cli: Cli, { relay, published }: RelayInUse, allow: string[] | undefined): Promise<void> {
  const { api } = await cli.session();
  const domains = (await readList(api, ingressKind, consoleIngressRef.namespace)).flatMap(consoleHosts);
  if (domains.length === 0)
    throw new Error("nothing was changed, because the console has no domain. First run: wherry console --host DOMAIN");
  const listed = entriesOwnedBy(published, undefined).domains;
  const hazards = await Promise.all(
    domains.filter((one) => !listed.includes(one)).map((one) => findImpersonation(cli, one)),
  );
  const open = unconfirmedHazards(hazards.flat(), allow);
  const questions = open.map((one) => ({ id: one.id, text: hazardText(one) }));
  if (open.length > 0 && !(await acceptsHazards(cli, questions)))
    throw new HazardError(`nothing was changed:\n  ${open.map(hazardText).join("\n  ")}`, open);
  await changePublished(cli, { add: { domains, ports: [] } });
  for (const domain of domains)
    await cli.print(`Published the console at https://${domain}. The name must resolve to ${relay.ips.join(" and ")}`);
}

/** The relay receives the domain's HTTP challenges, so only a CAA record keeps it from getting a certificate. */
async function findImpersonation(cli: Cli, domain: string): Promise<Hazard[]> {
  const { api } = await cli.session();
  const answer = await api.json({ method: "POST", path: relayCaaPath, query: query({ domain }) });
  const { isRestricted, problem, record } = CaaCheck.parse(answer);
  if (isRestricted) return [];
  const message = `anyone who controls the relay could get a certificate for ${domain}, and take over the cluster when an administrator signs in, because ${problem}`;
  const remedy =
    record === undefined
      ? "To stay safe, use the console only on your own network"
      : `To prevent that, add this DNS record, and try again: ${record}`;
  return [{ id: `relay:${domain}`, kind: "relay", message: printable(message), remedy: printable(remedy) }];
}
