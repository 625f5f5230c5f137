import type { Finding } from "../finding.ts";
import { expiringDataFindings, lostWriteFindings } from "./failovers.ts";
import { type NodeStorage, nodeStorageFindings } from "./node_storage_findings.ts";
import { type ReplicaInput, replicaFindings } from "./replica_problems.ts";
import { splitGroupFindings } from "./split_groups.ts";
import { volumeBackupFindings } from "./volume_backup_findings.ts";

/** Returns all findings about how volume data is protected: backups, replication, and the nodes' storage. */
export function protectionFindings(input: ReplicaInput & { readonly nodeStorage?: readonly NodeStorage[] }): Finding[] {
  return [
    ...replicaFindings(input),
    ...splitGroupFindings(input),
    ...lostWriteFindings(input),
    ...expiringDataFindings(input),
    ...nodeStorageFindings(input),
    ...volumeBackupFindings(input),
  ];
}
