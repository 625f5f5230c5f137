/** Records and removes the relay. */
import { markFormatInUse, releaseFormat } from "../../client/stored_formats.ts";
import type { Env } from "../../env/env.ts";
import { uuid } from "../../env/random.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { ipFamily } from "../../lib/ip.ts";
import { isValidSan } from "../../wherry_api/cluster/tls_san.ts";
import { type RelayEnrolment, type RelayInfo, relayProtocol } from "../../wherry_api/networking/relay.ts";
import type { ChangeResult } from "../../wherry_api/networking/relay_change.ts";
import { nothingPublished } from "../../wherry_api/networking/relay_config.ts";
import { deleteClusterKey, findClusterKey } from "./cluster_key.ts";
import { type ConfirmationContext, withConfirmation } from "./confirmation.ts";
import { nextListRevision, updateRelay } from "./record.ts";
import { nextRoster, type RosterEntries } from "./roster.ts";

export interface RelayContext extends ConfirmationContext, Pick<Env, "random"> {
  readonly entries: RosterEntries;
}

/** The base64 of an Ed25519 key's SubjectPublicKeyInfo, or of a longer one. */
const isPublicKey = (text: string) => /^[A-Za-z0-9+/]{58,1000}={0,2}$/.test(text);

function problemOf({ address, ips, identity }: RelayEnrolment): string | undefined {
  if (!isValidSan(address) || address.startsWith("*"))
    return `the relay's address "${address}" is neither a host name nor an IP address`;
  if (ips.length === 0 || ips.length > 16) return `a relay needs 1 to 16 IP addresses, and this one has ${ips.length}`;
  const invalidIp = ips.find((ip) => ipFamily(ip) === undefined);
  if (invalidIp !== undefined) return `"${invalidIp}" is not an IP address`;
  if (!isPublicKey(identity.publicKey)) return "the relay's public key is not a key in base64";
  if (!identity.protocols.includes(relayProtocol))
    return `the relay runs Wherry ${identity.version}, which does not speak version ${relayProtocol} of the link. Install the cluster's version on it with: wherry setup USER@HOST --role relay`;
  return undefined;
}

/** The same relay keeps its claim, and stays paused if it was. The list stays in any case. */
export async function enrolRelay(context: RelayContext, given: RelayEnrolment): Promise<RelayInfo> {
  const { client, clock, random, entries } = context;
  const enrolment = { ...given, address: given.address.toLowerCase() };
  const { address, ips, identity, replaces } = enrolment;
  const problem = problemOf(enrolment);
  if (problem !== undefined) throw new StatusError(422, "Invalid", problem);
  if (identity.clusterKey !== undefined && identity.clusterKey !== (await findClusterKey(client)))
    throw new StatusError(422, "Invalid", `the relay at ${address} trusts the key of another cluster`);
  if ((await findClusterKey(client)) === undefined)
    throw new StatusError(422, "Invalid", "the cluster has no key for a relay. Run wherry setup again");
  await markFormatInUse(client, "relay");
  return updateRelay(context, (stored) => {
    const { publicKey, protocols, version } = identity;
    const same = stored.relay?.publicKey === publicKey ? stored.relay : undefined;
    if (stored.relay !== undefined && same === undefined && !replaces)
      throw new StatusError(
        409,
        "HasRelay",
        `the cluster already has a relay, at ${stored.relay.address}. To replace it, run wherry setup again and confirm that`,
      );
    return {
      relay: { address, ips, publicKey, protocols, version, claim: same?.claim ?? uuid(random) },
      isActive: same === undefined || stored.isActive,
      published: stored.published,
      // The relay may remember a later list than the store has.
      listRevision: nextListRevision(stored, clock.now()),
      roster: nextRoster(stored.roster, entries.all(), clock.now()),
    };
  });
}

/** Safe to repeat. */
export async function removeRelay(context: RelayContext): Promise<ChangeResult> {
  const { client } = context;
  // A stopped server keeps its link, so the relay must get an empty list before the other servers leave it.
  const emptied = await updateRelay(context, (stored) => ({ ...stored, published: nothingPublished }));
  const { unconfirmedServers } = await withConfirmation(context, emptied);
  const info = await updateRelay(context, (stored) => ({ ...stored, relay: undefined }));
  await deleteClusterKey(client);
  await releaseFormat(client, "relay");
  return { ...info, unconfirmedServers };
}
