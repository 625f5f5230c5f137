import type { RestClient } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import { endQuarantineCommand, quarantineLabel, quarantineScopeOf } from "../../wherry_api/storage/quarantine.ts";

/** Describes the namespace's quarantines. Empty if there is none, or if they cannot be read. */
export async function quarantineLines(api: RestClient, namespace: string): Promise<string[]> {
  const labelSelector = quarantineLabel;
  const policies = await readList(api, networkPolicyKind, namespace, { labelSelector }).catch(() => []);
  return policies.map((policy) => {
    const isCopy = quarantineScopeOf(policy) === "copy";
    const cause = isCopy ? "this is a restored copy" : "this cluster was restored for practice";
    const command = endQuarantineCommand(isCopy ? namespace : undefined);
    return `no outside services, schedules or alerts, because ${cause}. To end that, run: ${command}`;
  });
}
