/** The part of `wherry uninstall` that concerns a relay's host. */
import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import { privateRelayStateDir, relayStateDir, relayUnit } from "../../cluster/installation/relay_service.ts";
import { stopAndDisableUnit } from "../../env/real/host/installation.ts";

const directories = [privateRelayStateDir, relayStateDir];

/** Empty if this host is no relay. */
export function describeRelayRemoval(): string[] {
  if (!directories.some((path) => existsSync(path))) return [];
  return [`the relay's key in ${relayStateDir}, and ${relayUnit}, which is stopped and disabled`];
}

export async function removeRelayFromHost(print: (line: string) => Promise<void>): Promise<void> {
  if (describeRelayRemoval().length === 0) return;
  await stopAndDisableUnit(relayUnit);
  for (const path of directories) await rm(path, { recursive: true, force: true });
  await print(
    'Removed the relay. If its cluster still uses it, set up another one, or run "wherry relay remove" there.',
  );
}
