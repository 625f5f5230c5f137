/** Reviews what the flags of `wherry deploy` do to an app's domains. */

import { isServedInFork, unservedDomainError } from "../../apps/load/fork/fit_bundle.ts";
import { type NamedApp, withAutoHost } from "../../apps/model/settings/auto_host.ts";
import { hostsOf } from "../../apps/model/settings/domains.ts";
import type { ConversionSettings, SettingsChange } from "../../apps/model/settings/schema.ts";
import { autoHost } from "../../wherry_api/networking/apps_domain.ts";
import type { Fork } from "../../wherry_api/storage/fork.ts";
import type { Cli } from "../cli.ts";
import { type Notice, showNotices } from "../output/events.ts";
import type { RelayFlags } from "../relay/relay_flags.ts";
import { domainChangeNotes } from "../settings/domain_flags.ts";

/** Returns the notes to print. Throws if the change adds a domain that the fork would not serve. */
export function reviewDomainChange(
  namespace: string,
  fork: Fork | undefined,
  before: ConversionSettings,
  after: ConversionSettings,
  change: SettingsChange,
): Notice[] {
  if (fork === undefined) return domainChangeNotes(before, after, change);
  const added = hostsOf(after).filter((host) => !hostsOf(before).includes(host));
  const unserved = added.find((host) => !isServedInFork(fork, host));
  if (unserved !== undefined) throw unservedDomainError(namespace, fork, unserved);
  // The fork's own hostname takes the place of the saved domain in any case.
  return domainChangeNotes(before, after, { ...change, host: undefined });
}

/** Replaces the domain "auto" in the flags with the app's automatic name. */
export async function withNamedHost(
  cli: Cli,
  app: NamedApp,
  before: ConversionSettings | undefined,
  flags: SettingsChange,
  relay: RelayFlags | undefined,
): Promise<SettingsChange> {
  const isRelayed = relay?.addsHosts || relay?.add.domains.includes(autoHost);
  const { change, notes } = await withAutoHost((await cli.session()).api, { ...app, isRelayed }, before, flags);
  await showNotices(cli, ...notes);
  return change;
}
