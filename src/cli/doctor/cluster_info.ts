import { readList } from "../../client/rest/object.ts";
import { backupProblem } from "../../data/backup/backup_problem.ts";
import { readBackupObjects } from "../../data/volumes/backup/read_protection.ts";
import { clusterCaName, isRenewedAutomatically } from "../../health/diagnosis/findings/certificate_findings.ts";
import {
  type CertificateView,
  type ClusterSnapshot,
  mountFailureSelector,
} from "../../health/diagnosis/findings/cluster_findings.ts";
import { outsideForks } from "../../health/diagnosis/outside_forks.ts";
import { leaseKind } from "../../kinds/coordination/lease.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { clientOf, findBackupState, findBuiltInState } from "../backup/schedule.ts";
import type { Cli } from "../cli.ts";
import { readAgents } from "../status/agents.ts";
import { readMembers } from "../status/members.ts";
import { readLastKnownVolumes, readNodeStorage, readNonExpiringTrash } from "./volume_info.ts";

const emptySnapshot = {
  nodes: [],
  leases: [],
  pods: [],
  claims: [],
  services: [],
  backups: undefined,
  certificates: [],
};

/**
 * Reads the cluster state that `wherry doctor` checks. Omits objects that the user may not read. Throws if the API is
 * unreachable.
 */
export async function readClusterInfo(cli: Cli): Promise<ClusterSnapshot> {
  const { api } = await cli.session();
  await api.json({ method: "GET", path: "/version" });
  const servers = await readMembers(api).catch(() => undefined);
  const nowMs = cli.env.clock.now();
  // Skip the list requests if the cluster has no quorum. They would time out, because the server cannot confirm that
  // its data is current.
  if (servers?.hasQuorum === false)
    return { ...emptySnapshot, nowMs, servers, connections: servers.members, volumes: await readLastKnownVolumes(cli) };
  const emptyList = () => [];
  const [nodes, leases, pods, claims, volumes, events, services, backups, certificates] = await Promise.all([
    readList(api, nodeKind, undefined).catch(emptyList),
    readList(api, leaseKind, "kube-node-lease").catch(emptyList),
    readList(api, podKind, undefined).catch(emptyList),
    readList(api, persistentVolumeClaimKind, undefined).catch(emptyList),
    readList(api, persistentVolumeKind, undefined).catch(emptyList),
    readList(api, eventKind, undefined, { fieldSelector: mountFailureSelector }).catch(emptyList),
    readList(api, serviceKind, undefined).catch(emptyList),
    findBackupState(api).then(
      // "none" means that no backups are set up. Undefined means that the backup state could not be read.
      (state) => (state === undefined ? "none" : { problem: backupProblem(state, nowMs), state }),
      () => undefined,
    ),
    readTlsSecretCertificates(cli).catch(emptyList),
  ]);
  const [nodeStorage, keptData, backupObjects, agents] = await Promise.all([
    readNodeStorage(cli, nodes, volumes),
    readNonExpiringTrash(cli).catch(emptyList),
    readBackupObjects(clientOf(api)),
    readAgents(api),
  ]);
  const connections = [...(servers?.members ?? []), ...agents];
  const objects = { nodes, leases, pods, claims, volumes, events, services };
  const builtInBackups = backups === "none" ? await findBuiltInState(api).catch(() => undefined) : undefined;
  return {
    nowMs,
    servers,
    connections,
    ...objects,
    backups,
    builtInBackups,
    backupObjects,
    certificates,
    nodeStorage,
    keptData,
  };
}

/** The certificates in TLS Secrets. The list response includes the private keys, but they are not used. */
async function readTlsSecretCertificates(cli: Cli): Promise<CertificateView[]> {
  const { api } = await cli.session();
  const secrets = await readList(api, secretKind, undefined, { fieldSelector: "type=kubernetes.io/tls" });
  const read = async ({ metadata, data }: (typeof secrets)[number]): Promise<CertificateView[]> => {
    const { namespace, name } = metadata;
    const pem = Buffer.from(data?.["tls.crt"] ?? "", "base64").toString();
    const inspected = await cli.env.pki.inspect(pem).catch(() => undefined);
    if (inspected === undefined) return [];
    return [
      {
        name: `the certificate in the Secret ${namespace}/${name}`,
        notBeforeMs: inspected.notBefore,
        notAfterMs: inspected.notAfter,
        isRenewedAutomatically: isRenewedAutomatically(metadata),
        command: isRenewedAutomatically(metadata)
          ? `wherry describe ingress -n ${namespace}`
          : `wherry create secret tls ${name} --cert=FILE --key=FILE -n ${namespace} --dry-run=client -o yaml | wherry apply -f -`,
      },
    ];
  };
  const namespaces = await readList(api, namespaceKind, undefined).catch(() => []);
  return (await Promise.all(outsideForks(secrets, namespaces).map(read))).flat();
}

/** Reads the certificates of the node on this host. A running node renews them automatically. */
export async function nodeCertificates({ env }: Cli, dataDir: string): Promise<CertificateView[]> {
  const read = async ([file, name]: readonly [string, string]): Promise<CertificateView[]> => {
    try {
      const pem = new TextDecoder().decode(await env.disk.readFile(`${dataDir}/pki/${file}.crt`));
      const { notBefore, notAfter } = await env.pki.inspect(pem);
      return [{ name, notBeforeMs: notBefore, notAfterMs: notAfter, command: "systemctl restart wherry" }];
    } catch {
      // This host has no node, or the user may not read the node's files.
      return [];
    }
  };
  const files = [
    ["apiserver", "the API server's certificate"],
    ["ca", clusterCaName],
  ] as const;
  return (await Promise.all(files.map(read))).flat();
}
