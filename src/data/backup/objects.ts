/** The Kubernetes objects in a backup, decrypted. */

import { encryptedValueVersion, ValueCipher } from "../../api/registry/storage/encryption.ts";
import { keyFromStoreName } from "../../api/registry/storage/keys.ts";
import { decodeStored } from "../../api/registry/storage/stored_value.ts";
import type { Random } from "../../env/random.ts";
import { keyVersionsAt } from "../../store/recovery/new_cluster.ts";
import type { Backup } from "./archive.ts";
import { BackupError } from "./backup_error.ts";

export interface BackedUpObject {
  /** The resource name, such as "deployments". */
  readonly plural: string;
  /** The object in its storage version. */
  readonly object: Readonly<Record<string, unknown>>;
}

export interface BackedUpNamespace {
  /** The objects in the namespace. The Namespace object itself comes first. */
  readonly objects: readonly BackedUpObject[];
  /** All PersistentVolumes of the cluster. */
  readonly volumes: readonly BackedUpObject[];
}

/**
 * Returns a namespace's objects as of `revision` (default: the newest). Throws BackupError if the namespace did not
 * exist at that revision.
 */
export function readNamespaceFromBackup(
  { manifest, snapshot, credentials }: Backup,
  namespace: string,
  revision: number | undefined,
  random: Random,
): BackedUpNamespace {
  const targetRevision = resolveRevision(manifest, revision);
  const encryptionKeys = new TextDecoder().decode(credentials["encryption.keys"]).trim().split("\n");
  const cipher = new ValueCipher(
    random,
    encryptionKeys.map((key) => new Uint8Array(Buffer.from(key, "base64"))),
    [],
  );
  const namespaceObjects: BackedUpObject[] = [];
  const volumes: BackedUpObject[] = [];
  const namespaceNames = new Set<string>();
  for (const keyValue of keyVersionsAt(snapshot, targetRevision)) {
    const key = keyFromStoreName(keyValue.name);
    // A key is /registry/GROUP/PLURAL/NAMESPACE/NAME, or /registry/GROUP/PLURAL/NAME for a cluster-scoped object.
    const [, root, group, plural = "", namespaceOrName, nameInNamespace] = key.split("/");
    if (root !== "registry") continue;
    const isNamespace = group === "core" && plural === "namespaces" && nameInNamespace === undefined;
    if (isNamespace && namespaceOrName !== undefined) namespaceNames.add(namespaceOrName);
    const isVolume = group === "core" && plural === "persistentvolumes";
    if (!isVolume && (namespaceOrName !== namespace || (nameInNamespace === undefined && !isNamespace))) continue;
    const plaintext =
      keyValue.value[0] === encryptedValueVersion ? cipher.decrypt(key, keyValue.value) : keyValue.value;
    const entry = { plural, object: { ...decodeStored(key, plaintext, keyValue.modRevision) } };
    if (isVolume) volumes.push(entry);
    else if (isNamespace) namespaceObjects.unshift(entry);
    else namespaceObjects.push(entry);
  }
  if (!namespaceNames.has(namespace))
    throw new BackupError(
      `Namespace "${namespace}" did not exist at revision ${targetRevision}. The namespaces were: ${[...namespaceNames].sort().join(", ")}`,
    );
  return { objects: namespaceObjects, volumes };
}

/** The names of the nodes or namespaces as of `revision` (default: the newest). */
export function objectNamesInBackup(backup: Backup, plural: "nodes" | "namespaces", revision?: number): string[] {
  return namesUnder(backup, `/registry/core/${plural}/`, revision);
}

/**
 * Returns the names of the agents (worker nodes) that had joined the cluster as of `revision`, whether or not they had
 * a Node object.
 */
export function agentsIn(backup: Backup, revision?: number): string[] {
  return namesUnder(backup, "/wherry/agents/members/", revision);
}

function namesUnder({ manifest, snapshot }: Backup, prefix: string, revision: number | undefined): string[] {
  const keyValues = keyVersionsAt(snapshot, resolveRevision(manifest, revision));
  return keyValues.flatMap(({ name }) => (name.startsWith(prefix) ? [name.slice(prefix.length)] : []));
}

function resolveRevision(manifest: Backup["manifest"], revision: number | undefined): number {
  const targetRevision = revision ?? manifest.revision;
  if (targetRevision < manifest.oldestRevision || targetRevision > manifest.revision)
    throw new BackupError(
      `--revision ${targetRevision} is not in this backup, which has revisions ${manifest.oldestRevision} to ${manifest.revision}`,
    );
  return targetRevision;
}
