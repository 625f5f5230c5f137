/** Tells the owner which devices must install the internal CA. */
import { readObject } from "../../client/rest/object.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { caDomainOf, caDomainsKey, parseCaDomains } from "../../wherry_api/networking/ca_domains.ts";
import { internalCaConfigMap } from "../../wherry_api/networking/tls_annotation.ts";
import type { Cli } from "../cli.ts";
import { showNotices, warningOf } from "./events.ts";

const trustHint =
  "To trust the certificate, install Wherry's CA in your browser or system. Print the CA with: wherry certificate authority";

/** Never fails, because the hosts are already served. */
export async function adviseTrustingCa(cli: Cli, hosts: readonly string[]): Promise<void> {
  await cli.warn(trustHint);
  const { namespace, name } = internalCaConfigMap;
  const found = await readObject((await cli.session()).api, configMapKind, namespace, name).catch(() => undefined);
  const permitted = parseCaDomains(found?.data?.[caDomainsKey])?.domains;
  if (permitted === undefined) return;
  // A host without an entry is about to get one.
  const added = hosts.flatMap((host) => {
    const { domain, addedAt } = caDomainOf(permitted, host) ?? { domain: host, addedAt: "now" };
    return addedAt === undefined ? [] : `${domain} (${addedAt})`;
  });
  if (added.length === 0) return;
  await showNotices(
    cli,
    warningOf`CaExtended: Wherry's CA is valid only for its own domains, and was extended to ${[...new Set(added)].join(", ")}. A device that installed the CA before that rejects the certificate. Replace the CA there with the current one`,
  );
}
