/** Turns the relay's flags of `wherry deploy` into a change of the list, and makes it. See server/relay/DESIGN.md. */

import { objectName } from "../../apps/compose/project/names.ts";
import { parseDomainText } from "../../apps/compose/syntax/domain_text.ts";
import { HazardError } from "../../apps/model/api/context.ts";
import type { Bundle } from "../../apps/model/bundle.ts";
import { domainsOf } from "../../apps/model/objects/exposure.ts";
import { hazardText } from "../../apps/model/objects/hazard.ts";
import { type NamedApp, withAutoHost } from "../../apps/model/settings/auto_host.ts";
import { hostsOf } from "../../apps/model/settings/domains.ts";
import type { ConversionSettings, SettingsChange } from "../../apps/model/settings/schema.ts";
import type { RelayPlanInput } from "../../apps/plan/facts/plan.ts";
import { reviewRelayChange } from "../../apps/plan/hazards/relay.ts";
import type { AnyObject } from "../../client/rest/object.ts";
import { readRelayReport } from "../../client/rest/relay_checks.ts";
import { relayFindings } from "../../health/diagnosis/findings/relay_findings.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { addressInHost, autoHost } from "../../wherry_api/networking/apps_domain.ts";
import { type RelayInfo, relayPath } from "../../wherry_api/networking/relay.ts";
import { entriesOwnedBy } from "../../wherry_api/networking/relay_change.ts";
import { bypassesRelay } from "../../wherry_api/networking/relay_names.ts";
import type { Cli } from "../cli.ts";
import { unconfirmedHazards } from "../compose/hazards.ts";
import { UsageError, withFailure } from "../errors.ts";
import { showNotices, warningOf } from "../output/events.ts";
import { acceptsHazards } from "../settings/hazard_prompt.ts";
import { noteLocalDns } from "./local_dns.ts";
import {
  callRelayApi,
  changePublished,
  describeEntries,
  isEmpty,
  pausedNotice,
  requireRelay,
  without,
} from "./relay_api.ts";
import type { RelayFlags } from "./relay_flags.ts";
import { readLiveObjects } from "./standing.ts";

/** The flags, and the relay as it was when the command started. */
export interface RelayRequest extends RelayInfo {
  readonly flags: RelayFlags;
}

/** Fails without a relay, unless the flags only withdraw. */
export const readRelayFor = (cli: Cli, { addsHosts, add }: RelayFlags): Promise<RelayInfo> =>
  addsHosts || !isEmpty(add) ? requireRelay(cli) : callRelayApi(cli, "GET", relayPath);

interface Request {
  readonly relay?: RelayRequest | undefined;
  readonly change: SettingsChange;
  readonly allow?: readonly string[] | undefined;
  readonly isDryRun?: boolean | undefined;
}

interface App extends Required<NamedApp> {
  readonly namespace: string;
  /** The settings and the objects that the app will have. */
  readonly settings: ConversionSettings | undefined;
  readonly objects: readonly AnyObject[];
}

/** The domains that the command's --host flags name, or else the app's main domain. */
function defaultDomains({ name, settings, objects }: App, { host, domains }: SettingsChange): string[] {
  const added = Object.entries(domains ?? {}).flatMap(([domain, backend]) => (backend === null ? [] : domain));
  const given = [...(host ? [parseDomainText(host).host] : []), ...added];
  if (given.length > 0) return given;
  const main = hostsOf(settings ?? {})[0] ?? objects.flatMap(domainsOf)[0];
  if (main !== undefined) return [main];
  throw new UsageError(`--relay needs a domain, and ${name} has none. Add --host DOMAIN, or name a port: --relay PORT`);
}

async function resolveChange(cli: Cli, app: App, relay: RelayRequest, change: SettingsChange): Promise<RelayPlanInput> {
  const { flags, published } = relay;
  const { api } = await cli.session();
  const named = async (domains: readonly string[]) => {
    if (!domains.includes(autoHost)) return [...new Set(domains)];
    const { host } = (await withAutoHost(api, app, app.settings, { host: autoHost })).change;
    return [...new Set(domains.map((domain) => (domain === autoHost ? host : domain)))];
  };
  const owner = { namespace: app.namespace, app: objectName(app.name) };
  const own = entriesOwnedBy(published, owner);
  const asked = { domains: await named(flags.withdraw.domains), ports: flags.withdraw.ports };
  const hosts = flags.addsHosts ? defaultDomains(app, change) : [];
  const add = without({ domains: await named([...hosts, ...flags.add.domains]), ports: flags.add.ports }, asked);
  const bypassing = add.domains.find((domain) => bypassesRelay(domain, relay.relay?.ips ?? []));
  if (bypassing !== undefined)
    throw new UsageError(
      `${bypassing} cannot pass the relay, because it always resolves to ${addressInHost(bypassing)}. For a name at the relay's address, use: --host auto --relay`,
    );
  const unknown = without(asked, own);
  if (!isEmpty(unknown))
    await showNotices(
      cli,
      noteOf`NothingToRemove: ${app.name} has not published ${describeEntries(unknown)} through the relay. To see the list, run: wherry relay status`,
    );
  const withdraw = flags.withdrawsAll ? without(own, add) : without(asked, unknown);
  return { published, change: { owner, add, withdraw } };
}

/** Returns the planner's option, or undefined without the flags. */
export async function relayChangeOf(cli: Cli, bundle: Bundle, request: Request): Promise<RelayPlanInput | undefined> {
  const { namespace, project, projectName: name = project, definition, manifests } = bundle;
  if (request.relay === undefined || name === undefined) return undefined;
  const app = { name, namespace, settings: definition?.settings, objects: manifests.map(({ object }) => object) };
  return resolveChange(cli, app, request.relay, request.change);
}

export async function printRelayDryRun(cli: Cli, input: RelayPlanInput | undefined): Promise<void> {
  if (input === undefined) return;
  const { owner, add, withdraw } = input.change;
  const added = without(add, entriesOwnedBy(input.published, owner));
  if (!isEmpty(added))
    await showNotices(cli, noteOf`WouldPublish: the relay would let the internet reach ${describeEntries(added)}`);
  if (!isEmpty(withdraw))
    await showNotices(cli, noteOf`WouldWithdraw: the relay would stop passing ${describeEntries(withdraw)}`);
}

export async function withdrawFromRelay(cli: Cli, { change: { owner, withdraw } }: RelayPlanInput): Promise<void> {
  if (isEmpty(withdraw)) return;
  await changePublished(cli, { owner, withdraw });
  await cli.warn(`Withdrawn from the relay: ${describeEntries(withdraw)}`);
}

/** Returns why no visitor passes the relay. Call this before a change, which needs a moment to reach the relay. */
async function readOutage(cli: Cli): Promise<string | undefined> {
  const report = await readRelayReport((await cli.session()).api, true).catch(() => undefined);
  const findings = relayFindings(report && { ...report, isInUse: true, domains: [] });
  return findings.find(({ severity }) => severity === "high")?.finding;
}

export async function publishAtRelay(cli: Cli, { published, change }: RelayPlanInput): Promise<void> {
  const { owner, add } = change;
  if (isEmpty(add)) return;
  const outage = await readOutage(cli);
  const { relay, isActive } = await changePublished(cli, { owner, add });
  await cli.warn(`Published through the relay at ${relay?.address}: ${describeEntries(add)}`);
  await noteLocalDns(cli, owner.namespace, without(add, entriesOwnedBy(published, owner)).domains);
  if (!isActive) await showNotices(cli, warningOf`RelayPaused: ${pausedNotice}`);
  if (outage !== undefined)
    await showNotices(cli, warningOf`RelayFails: visitors cannot get through yet, because ${outage}`);
}

/** Whether the flags publish something of an app that has neither a Service nor an Ingress. */
export async function publishesRemovedApp(
  cli: Cli,
  { name, namespace }: Pick<App, "name" | "namespace">,
  { flags }: RelayRequest,
): Promise<boolean> {
  if (!flags.addsHosts && isEmpty(flags.add)) return false;
  return (await readLiveObjects(cli, { namespace, app: objectName(name) })).length === 0;
}

/** Changes the list without a deploy, so that it also works for a Git source's app, or a broken one. */
export async function changeRelayOfRunningApp(
  cli: Cli,
  { name, namespace, settings }: Omit<App, "objects">,
  { change, allow, isDryRun }: Request,
  relay: RelayRequest,
): Promise<void> {
  const objects = await readLiveObjects(cli, { namespace, app: objectName(name) });
  const input = await resolveChange(cli, { name, namespace, settings, objects }, relay, change);
  const { problems, hazards } = reviewRelayChange(input, objects);
  const refusal = (causes: readonly string[]) => `nothing was changed:\n  ${causes.join("\n  ")}`;
  if (problems.length > 0) throw withFailure(new Error(refusal(problems)), { code: "Invalid" });
  const open = unconfirmedHazards(hazards, allow);
  const questions = open.map((one) => ({ id: one.id, text: hazardText(one) }));
  if (open.length > 0 && !(await acceptsHazards(cli, questions)))
    throw new HazardError(refusal(open.map(hazardText)), open);
  cli.events?.setResult({ outcome: isDryRun ? "dry-run" : "configured" });
  if (isDryRun) return printRelayDryRun(cli, input);
  await withdrawFromRelay(cli, input);
  await publishAtRelay(cli, input);
  if (isEmpty(input.change.add) && isEmpty(input.change.withdraw)) await cli.warn(`${name} is up to date`);
}
