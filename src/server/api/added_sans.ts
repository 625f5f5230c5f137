/**
 * The extra names (SANs) that `wherry connect` has added to the API server's certificate. They are stored in a
 * ConfigMap. They are also cached in a file, because a starting server needs its certificate before it can read the
 * ConfigMap.
 */

import type { Client } from "../../client/client.ts";
import { Informer } from "../../client/informer.ts";
import type { Disk } from "../../env/disk.ts";
import type { Env } from "../../env/env.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { isValidSan, tlsSanConfigMap } from "../../wherry_api/cluster/tls_san.ts";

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
  const select = { namespace, fieldSelector: `metadata.name=${name}` };
  const informer = new Informer(configMapKind, { client, clock, random, log, select });
  const report = () => {
    const requestedNames = [...new Set(Object.values(informer.get(namespace, name)?.data ?? {}))].sort();
    const names = requestedNames.filter(isValidSan).slice(0, maxNames);
    if (names.length < requestedNames.length)
      log.warn(`some values are not added to the certificate: at most ${maxNames} DNS names or IPs are allowed`, {
        configMap: `${namespace}/${name}`,
        ignored: requestedNames.length - names.length,
      });
    onChange(names);
  };
  informer.on({ add: report, update: report, delete: report });
  void informer.synced.then(report, () => undefined);
  await informer.run(signal);
}
