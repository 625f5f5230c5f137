/** Names under sslip.io contain an address, so no DNS record can move them to another relay. */
import { addressInHost, isRelayName, relayDomainOf } from "./apps_domain.ts";
import type { Owner, Published } from "./relay.ts";
import { mainRelayIp } from "./relay_check.ts";

/** Whether the name always resolves to an address that is not one of the relay's. */
export function bypassesRelay(domain: string, relayIps: readonly string[]): boolean {
  const address = addressInHost(domain);
  return address !== undefined && !relayIps.includes(address);
}

function stepFor(domain: string, owner: Owner | undefined, relayDomain: string): string {
  if (owner === undefined)
    return `To move the console, run: wherry console --host console.${relayDomain} && wherry relay publish console`;
  const { app, namespace } = owner;
  const isAutomatic = isRelayName(domain) && [app, `${app}-${namespace}`].includes(domain.split(".")[0] ?? "");
  if (!isAutomatic) return `Publish a name under ${relayDomain} instead, and run: wherry relay withdraw ${domain}`;
  const deploy = `wherry deploy --name ${app}${namespace === app ? "" : ` -n ${namespace}`} --saved-files`;
  const relayFlags = `--relay auto --relay ${domain}-`;
  return `To move it, run "${deploy} --host auto ${relayFlags}". For an app from Git, run "wherry source set ${app} --host auto" and then "${deploy} ${relayFlags}"`;
}

/** The published names that lead to a former relay, each with the step that replaces it. */
export function outdatedDomains({ domains }: Pick<Published, "domains">, relayIps: readonly string[]) {
  const relayDomain = relayDomainOf(mainRelayIp(relayIps) ?? "");
  return domains
    .filter(({ domain }) => bypassesRelay(domain, relayIps))
    .map(({ domain, owner }) => ({ domain, step: stepFor(domain, owner, relayDomain) }));
}

export const describeOutdated = ({ domain, step }: { readonly domain: string; readonly step: string }): string =>
  `${domain} always resolves to ${addressInHost(domain)}, which is no longer the relay's address. ${step}`;
