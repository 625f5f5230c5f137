/**
 * Keeps a node's name when its host is renamed, because volumes and pods are tied to that name. The hostname is the
 * default only until the node belongs to a cluster.
 */
import { z } from "zod";
import { readText } from "../../cluster/installation/files.ts";
import { readInstallationRecord, updateInstallationRecord } from "../../cluster/installation/record.ts";
import { containsNode } from "../../cluster/installation/service_setup.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { readMembersFile } from "../../store/membership/members_file.ts";
import { agentStatePath } from "../agent/agent_files.ts";

/** Returns the name of the node in `dataDir`, or `hostNodeName` if there is none yet. Never throws. */
export async function keptNodeName(env: Pick<Env, "disk" | "pki">, dataDir: string, hostNodeName: string) {
  const read = async () => {
    if (!(await containsNode(env.disk, dataDir))) return undefined;
    const agentState = await readText(env.disk, agentStatePath(dataDir));
    if (agentState !== undefined) return z.object({ nodeName: z.string() }).parse(JSON.parse(agentState)).nodeName;
    const members = (await readMembersFile(env.disk, `${dataDir}/witness`))?.members;
    if (members !== undefined) {
      const key = (await readCertificate(env, dataDir, "peer"))?.publicKeySha256;
      return members.find(({ publicKey }) => publicKey === key)?.name;
    }
    const record = await readInstallationRecord(env.disk, dataDir);
    return record?.nodeName ?? (await nameInApiCertificate(env, dataDir, hostNodeName));
  };
  // The start reports damaged files, with the remedy.
  return (await read().catch(() => undefined)) ?? hostNodeName;
}

async function readCertificate({ disk, pki }: Pick<Env, "disk" | "pki">, dataDir: string, name: string) {
  const pem = await readText(disk, `${dataDir}/pki/${name}.crt`);
  return pem === undefined ? undefined : pki.inspect(pem);
}

/** Versions before 0.3.0 did not record a server's name, but they put it in the API's certificate. */
async function nameInApiCertificate(env: Pick<Env, "disk" | "pki">, dataDir: string, hostNodeName: string) {
  const dnsNames = (await readCertificate(env, dataDir, "apiserver"))?.dnsNames;
  // A certificate that has the hostname was not issued again when the server took that name.
  if (dnsNames === undefined || dnsNames.includes(hostNodeName)) return undefined;
  // The names are "localhost", the node's name and "kubernetes", without duplicates.
  return dnsNames[1] === "kubernetes" ? dnsNames[0] : dnsNames[1];
}

/** Call this once the cluster has accepted the name. Never throws, because a node with a full disk must still start. */
export async function saveNodeName({ disk, log }: Pick<Env, "disk" | "log">, dataDir: string, nodeName: string) {
  await updateInstallationRecord(disk, dataDir, (record) => ({ ...record, nodeName })).catch((error: unknown) =>
    log.warn("cannot record the node's name", { error: describeError(error) }),
  );
}
