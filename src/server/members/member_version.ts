/** Asks a member of 0.6.0 or earlier which version it runs. Later versions say that in the peer handshake. */
import { abortAfter } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { fieldOf } from "../../lib/record.ts";
import { wherryVersionFromKubeletVersion } from "../../lib/version.ts";
import { apiUrlOf, type ClusterStore, type Member } from "../../store/cluster.ts";
import { askWitnessVersion } from "../rpc/witness_link.ts";

const timeoutMs = 5000;

export async function askMemberVersion(
  { clock, disk, httpClient }: Pick<Env, "clock" | "disk" | "httpClient">,
  dataDir: string,
  store: Pick<ClusterStore, "callWitness">,
  member: Member,
): Promise<string | undefined> {
  const url = apiUrlOf(member);
  if (url === undefined) return askWitnessVersion(store, member.id, timeoutMs);
  const caPem = new TextDecoder().decode(await disk.readFile(`${dataDir}/pki/ca.crt`));
  const { signal, cancel } = abortAfter(clock, timeoutMs);
  try {
    const response = await httpClient.fetch(`${url}/version`, { tls: { caPem }, signal });
    return wherryVersionFromKubeletVersion(String(fieldOf(await response.json(), "gitVersion")));
  } finally {
    cancel();
  }
}
