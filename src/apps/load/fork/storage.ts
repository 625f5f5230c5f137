/** Replaces a pod's storage outside its namespace with claims of the fork. Pure. */

import { createHash } from "node:crypto";
import { posix } from "node:path";
import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import type { ForkMount } from "../../../wherry_api/storage/fork.ts";
import { privateVolumeKeys } from "../../../wherry_api/storage/fork_rules.ts";
import { isSystemPath, isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { localPathClassName } from "../../../wherry_api/storage/local_path.ts";
import type { Mount } from "../../compose/service/mounts.ts";
import { withoutTrailingSlash } from "../../model/record/services.ts";
import type { HostOrigin } from "../../model/settings/definition.ts";

export type Fields = Record<string, unknown>;
export const recordsAt = (value: unknown, ...path: readonly string[]): Fields[] =>
  listAt(value, ...path).filter(isRecord);
export const allContainersOf = (spec: unknown): Fields[] =>
  ["initContainers", "containers"].flatMap((key) => recordsAt(spec, key));

export interface StorageInput {
  readonly namespace: string;
  readonly project: string | undefined;
  readonly forked: readonly ForkMount[];
  /** The files that the command line has read on a server, by path. */
  readonly hostFiles?: HostOrigin["mounts"] | undefined;
  /** What the Compose file says about a mount. */
  mountAt(container: string, path: string): Mount | undefined;
}

export interface StorageChanges {
  /** The claims and Secrets that the pod now needs. */
  readonly added: AnyObject[];
  /** The replaced mounts, each with its new description if the planner is to follow its identity. */
  readonly replaced: Map<Mount, Mount | undefined>;
  readonly notes: Note[];
}

export const defaultClaimSize = "10Gi";

/** `key` is a bind mount's source in the project, or else the path on the node. */
export function claimNameFor(project: string | undefined, key: string): string {
  const words =
    posix
      .basename(key)
      .toLowerCase()
      .slice(0, 40)
      .match(/[a-z0-9]+/g) ?? [];
  return [
    "host",
    ...words,
    createHash("sha256")
      .update(`${project ?? ""}:${key}`)
      .digest("hex")
      .slice(0, 8),
  ].join("-");
}

const metadataOf = (name: string, { namespace, project }: Pick<StorageInput, "namespace" | "project">) => ({
  name,
  namespace,
  ...(project !== undefined && { labels: { [composeProjectLabel]: project } }),
});

export const forkClaim = (
  name: string,
  size: string,
  owner: Pick<StorageInput, "namespace" | "project">,
): AnyObject => ({
  apiVersion: "v1",
  kind: "PersistentVolumeClaim",
  metadata: metadataOf(name, owner),
  spec: {
    accessModes: ["ReadWriteOnce"],
    resources: { requests: { storage: size } },
    storageClassName: localPathClassName,
  },
});

/** Every claim gets a new directory on one node, whatever storage the original has. */
export function makeLocal(claim: Fields): void {
  if (!isRecord(claim.spec)) return;
  for (const key of ["volumeName", "selector", "dataSource", "dataSourceRef", "volumeAttributesClassName"])
    delete claim.spec[key];
  Object.assign(claim.spec, { storageClassName: localPathClassName, accessModes: ["ReadWriteOnce"] });
}

/** The source in the project comes first, because it is the same in every checkout and on every host. */
function findForked({ forked, project }: StorageInput, path?: string, source?: string): ForkMount | undefined {
  const bySource = forked.find((one) => source !== undefined && one.source === source && one.project === project);
  if (bySource !== undefined || path === undefined) return bySource;
  const [outer] = forked.filter((one) => isWithin(path, one.path)).sort((a, b) => b.path.length - a.path.length);
  return outer && { ...outer, subPath: outer.subPath + path.slice(outer.path.length) };
}

function mountBelow(mounts: readonly Fields[], subPath: string): void {
  for (const mount of mounts) {
    const key = mount.subPathExpr ? "subPathExpr" : "subPath";
    mount[key] = posix.join(subPath, String(mount[key] ?? ""));
  }
}

/** Changes `spec` in place. Volumes keep their names, so that the same files give the same pod template. */
export function replaceSharedStorage(spec: Fields, input: StorageInput, changes: StorageChanges): void {
  if (!Array.isArray(spec.volumes)) return;
  const containers = allContainersOf(spec);
  spec.volumes = spec.volumes.flatMap((volume: unknown) => {
    if (!isRecord(volume)) return [volume];
    const uses = containers.flatMap((container) =>
      recordsAt(container, "volumeMounts")
        .filter(({ name }) => name === volume.name)
        .map((mount) => ({
          mount,
          described: input.mountAt(String(container.name), withoutTrailingSlash(mount.mountPath)),
        })),
    );
    const described = uses.flatMap((use) => use.described ?? []);
    const replacement = replacementOf(
      volume,
      uses.map(({ mount }) => mount),
      described,
      input,
      changes,
    );
    if (replacement === "same") return [volume];
    for (const mount of described) if (!changes.replaced.has(mount)) changes.replaced.set(mount, undefined);
    if (replacement !== "none") return [{ name: volume.name, ...replacement }];
    for (const container of containers.filter(({ volumeMounts }) => volumeMounts))
      container.volumeMounts = recordsAt(container, "volumeMounts").filter(({ name }) => name !== volume.name);
    return [];
  });
}

function replacementOf(
  volume: Fields,
  mounts: readonly Fields[],
  described: readonly Mount[],
  input: StorageInput,
  { added, replaced, notes }: StorageChanges,
): Fields | "same" | "none" {
  const [kind, shared] = Object.entries(volume).find(([key, value]) => value && !privateVolumeKeys.has(key)) ?? [];
  const { identity, digest } = described[0] ?? {};
  const source = identity?.type === "path" ? identity.source : undefined;
  const path = kind === "hostPath" ? withoutTrailingSlash(posix.normalize(String(fieldOf(shared, "path")))) : undefined;
  const type = String(fieldOf(shared, "type"));
  if (path !== undefined && (isSystemPath(path) || /Socket|Device/.test(type) || path.endsWith(".sock"))) {
    if (!/^\/(etc\/(localtime|timezone)|dev\/null)$/.test(path))
      notes.push(noteOf`ForkLacksMount: the fork does not mount the server's ${path}`);
    return "none";
  }
  const forked = findForked(input, path, source);
  const useClaim = (claimName: string, size: string) => {
    added.push(forkClaim(claimName, size, input));
    return { persistentVolumeClaim: { claimName } };
  };
  if (kind === undefined) {
    // On a laptop, the same bind mount becomes a claim of another name, or a read-only copy of the local files.
    if (!forked?.isWritable) return "same";
    for (const mount of mounts) {
      if (volume.persistentVolumeClaim === undefined) delete mount.readOnly;
      mount.subPath = forked.subPath;
    }
    return useClaim(forked.claim, forked.size);
  }
  const kept = Object.values(input.hostFiles ?? {}).find(({ keptAs }) => fieldOf(keptAs, "path") === path);
  const files = path === undefined || forked?.isWritable ? undefined : (kept ?? input.hostFiles?.[path]);
  if (files && Array.isArray(files.files) && files.files.length > 0 && (!forked || forked.digest !== digest)) {
    const name = claimNameFor(input.project, source ?? path ?? "");
    const data = Object.fromEntries(files.files.map(({ base64 = "" }, at) => [`f${at}`, base64]));
    added.push({ apiVersion: "v1", kind: "Secret", metadata: metadataOf(name, input), data });
    if (files.kind === "file") mountBelow(mounts, "file");
    const items = files.files.map((file, at) => ({
      key: `f${at}`,
      path: file.path || "file",
      mode: (file.mode & 0o777) | 0o444,
    }));
    return { secret: { secretName: name, items } };
  }
  if (forked !== undefined) {
    if (digest !== undefined && digest !== forked.digest)
      notes.push(
        noteOf`ForkKeepsFile: the fork keeps its own copy of ${source ?? path}, although the file on the server has changed`,
      );
    mountBelow(mounts, forked.subPath);
    return useClaim(forked.claim, forked.size);
  }
  if (type.startsWith("File") || mounts.length === 0) {
    if (mounts.length > 0)
      notes.push(noteOf`ForkLacksFile: the fork has no copy of the file ${source ?? path}, and does not mount it`);
    return "none";
  }
  const key =
    source ?? path ?? JSON.stringify([kind, fieldOf(shared, "server"), fieldOf(shared, "path") ?? volume.name]);
  const name = claimNameFor(input.project, key);
  // The planner has its own note for a new bind mount.
  if (source === undefined)
    notes.push(
      noteOf`ForkEmptyVolume: the fork has a volume of its own, which starts empty, in place of ${path ?? `the ${kind} volume at ${mounts[0]?.mountPath}`}`,
    );
  for (const mount of described) replaced.set(mount, { ...mount, backing: { type: "claim", name }, digest: undefined });
  return useClaim(name, defaultClaimSize);
}
