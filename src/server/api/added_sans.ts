/**
 * The extra names (SANs) of the API server's certificate: those that `wherry connect` has added, and the relay's while
 * the API is published. They are stored in ConfigMaps. They are also cached in a file, because a starting server needs
 * its certificate before it can read those.
 */

import type { Client } from "../../client/client.ts";
import { Informer } from "../../client/informer.ts";
import type { Disk } from "../../env/disk.ts";
import type { Env } from "../../env/env.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { isValidSan, tlsSanConfigMap } from "../../wherry_api/cluster/tls_san.ts";
import { relayConfigMap } from "../../wherry_api/networking/relay.ts";
import { readRelay } from "../../wherry_api/networking/relay_config.ts";
import { selecting } from "../relay/watch.ts";

/** The maximum number of added names. There is a limit because clients reject very large certificates. */
const maxNames = 100;
const pathOf = (dataDir: string) => `${dataDir}/pki/added-names`;

export async function readAddedSans(disk: Disk, dataDir: string): Promise<string[]> {
  if (!(await disk.exists(pathOf(dataDir)))) return [];
  return new TextDecoder()
    .decode(await disk.readFile(pathOf(dataDir)))
    .split("\n")
    .filter(isValidSan);
}

export async function saveAddedSans(disk: Disk, dataDir: string, names: readonly string[]): Promise<void> {
  if ((await readAddedSans(disk, dataDir)).join() === names.join()) return;
  await disk.writeFileAtomic(pathOf(dataDir), new TextEncoder().encode(names.join("\n")), { mode: 0o600 });
}

/** Calls `onChange` with the initial names, and again after each change, until `signal` is aborted. */
export async function watchAddedSans(
  client: Client,
  { clock, random, log }: Env,
  onChange: (names: readonly string[]) => void,
  signal: AbortSignal,
): Promise<void> {
  const { namespace, name } = tlsSanConfigMap;
  const added = new Informer(configMapKind, { client, clock, random, log, select: selecting(tlsSanConfigMap) });
  const relayRecord = new Informer(configMapKind, { client, clock, random, log, select: selecting(relayConfigMap) });
  const informers = [added, relayRecord];
  const report = () => {
    if (!informers.every(({ hasSynced }) => hasSynced)) return;
    const { relay, published } = readRelay(relayRecord.list()[0]);
    const relayNames = relay !== undefined && published.isApiPublished ? [relay.address, ...relay.ips] : [];
    const requestedNames = [
      ...new Set([...Object.values(added.get(namespace, name)?.data ?? {}), ...relayNames]),
    ].sort();
    const names = requestedNames.filter(isValidSan).slice(0, maxNames);
    if (names.length < requestedNames.length)
      log.warn(`some values are not added to the certificate: at most ${maxNames} DNS names or IPs are allowed`, {
        configMap: `${namespace}/${name}`,
        ignored: requestedNames.length - names.length,
      });
    onChange(names);
  };
  for (const informer of informers) {
    informer.on({ add: report, update: report, delete: report });
    void informer.synced.then(report, () => undefined);
  }
  await Promise.all(informers.map((informer) => informer.run(signal)));
}
