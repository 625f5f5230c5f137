/** Tells the owner how a deployed app stands with the relay. An app that has never used the relay gets no line. */
import { objectName } from "../../apps/compose/project/names.ts";
import type { DeployResult } from "../../apps/deploy/deploy_app.ts";
import { urlsOf } from "../../apps/model/urls.ts";
import { allowListHazards } from "../../apps/plan/hazards/relay.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import { describeOutdated } from "../../wherry_api/networking/relay_names.ts";
import type { Cli } from "../cli.ts";
import { showNotices, warningOf } from "../output/events.ts";
import { describeEntries, isEmpty } from "./relay_api.ts";
import { readRelayStanding, relayFlagsFor } from "./standing.ts";

/** `changedDomains` are those whose Ingress this deploy has created or changed. */
export async function reportRelayStanding(
  cli: Cli,
  { bundle, preview }: DeployResult,
  changedDomains: readonly string[],
): Promise<void> {
  const { namespace, project, projectName: name = project } = bundle;
  if (name === undefined) return;
  const standing = await readRelayStanding(cli, { namespace, app: objectName(name) }, urlsOf(bundle));
  if (standing === undefined) return;
  const { listed, unheld, outdated, publicAddresses, privateDomains, objects } = standing;
  if (!isEmpty(unheld))
    await showNotices(
      cli,
      warningOf`NoLongerPublic: the internet cannot reach ${describeEntries(unheld)} through the relay, because ${name} no longer serves that. If you mean it, deploy with: ${relayFlagsFor(unheld, "-").join(" ")}`,
    );
  for (const one of outdated) await showNotices(cli, warningOf`RelayNameOutdated: ${describeOutdated(one)}`);
  if (privateDomains.length > 0)
    await showNotices(
      cli,
      noteOf`NotThroughRelay: the relay does not pass ${privateDomains.join(", ")}. To publish, deploy with: ${relayFlagsFor({ domains: [...privateDomains], ports: [] }).join(" ")}`,
    );
  // The plan asks only as a domain is published, and an allow-list can come later.
  const changed = listed.domains.filter((domain) => changedDomains.includes(domain));
  for (const { id, message, remedy } of allowListHazards(changed, objects))
    if (!preview.hazards.some((asked) => asked.id === id))
      await showNotices(cli, warningOf`RelayCanClaimAddress: ${message}. ${remedy}`);
  if (publicAddresses.length > 0) await cli.warn(`Public through the relay: ${publicAddresses.join(", ")}`);
}
