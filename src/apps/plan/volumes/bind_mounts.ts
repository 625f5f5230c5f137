/** Tells the owner what each bind mount becomes, and rejects one whose files cannot be deployed. */
import { fieldOf, listAt } from "../../../lib/record.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { builtImagePrefix } from "../../builds/image_name.ts";
import { podTemplateOf } from "../../model/objects/usage.ts";
import { findByKindAndName } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import type { RecordedMount } from "../../model/record/record.ts";
import type { Comparison } from "../facts/comparison.ts";

function bindMountsOf({ changes, observed, bundle }: Comparison) {
  return changes.flatMap(({ next, before }) =>
    next.mounts.flatMap((mount) => {
      const { identity, backing, path } = mount;
      if (bundle.project === undefined || identity?.type !== "path") return [];
      const old = before?.mounts.find((one) => one.path === path);
      const isNew =
        backing.type === "claim"
          ? findByKindAndName(observed.objects, "PersistentVolumeClaim", bundle.namespace, backing.name) === undefined
          : backing.type !== old?.backing.type;
      return { service: next.name, source: identity.source, mount, old, isNew };
    }),
  );
}

/** The mounts that would lack their files. Those that a version before 0.3.0 deployed so are left as they are. */
const tooLargeMounts = (comparison: Comparison) =>
  bindMountsOf(comparison).filter(({ mount, isNew }) => isNew && mount.omitsFiles && mount.backing.type !== "hostPath");

export function tooLargeProblems(comparison: Comparison): string[] {
  return tooLargeMounts(comparison).map(({ service, source, mount }) => {
    const image = comparison.changes.find(({ next }) => next.name === service)?.next.image ?? "";
    const from = image.startsWith(builtImagePrefix) ? "" : `    FROM ${image}\n`;
    const dockerfile = from === "" ? "add this line to its Dockerfile" : 'use "build: ." with this Dockerfile';
    return `services.${service}.volumes: ${source} is too large to copy to the cluster (over 150 kB or 500 files). If it is data, use a named volume, or deploy on the server that has it. Otherwise remove the mount, and ${dockerfile}:\n${from}    COPY ${source} ${mount.path}`;
  });
}

function describeKind({ backing, identity }: RecordedMount): string | undefined {
  if (backing.type === "claim" && identity?.type === "path" && identity.source.startsWith("/"))
    return "is not mounted from the server, because that needs an admin's deploy and a path that exists there: a volume that starts empty replaces it";
  if (backing.type === "claim")
    return "is not among the files, and is not mounted from the server: a volume that starts empty replaces it";
  if (backing.type === "copy") return "is deployed as a copy, which each deploy updates and a rollback restores";
  if (backing.type !== "hostPath") return undefined;
  return `is mounted in place on ${backing.node ?? "its server"}, and a rollback leaves it as it is`;
}

/** Names each mount that changes its kind or becomes an empty volume. The others behave as in Compose. */
export function bindMountNotes(comparison: Comparison): Note[] {
  const shown = bindMountsOf(comparison).filter(
    ({ mount: { backing, omitsFiles }, old, isNew }) =>
      isNew && (old !== undefined || backing.type === "claim") && (backing.type === "hostPath" || !omitsFiles),
  );
  return shown
    .filter(({ source }, at) => shown.findIndex((one) => one.source === source) === at)
    .map(
      ({ service, source, mount }) => noteOf`BindMount: services.${service}.volumes: ${source} ${describeKind(mount)}`,
    );
}

/** Versions before 0.3.0 copied files into ConfigMaps. The volume of an external config differs: it has no `items`. */
export function movedCopyNotes({ bundle, manifestsToApply, liveOf }: Comparison): Note[] {
  if (bundle.project === undefined) return [];
  return manifestsToApply.flatMap((manifest) => {
    const applied = lastApplied(liveOf(manifest)?.object ?? {});
    const oldVolumes = listAt(applied, "spec", "template", "spec", "volumes");
    const oldCopies = oldVolumes.filter((one) => fieldOf(one, "configMap", "items"));
    const isMoved = podTemplateOf(manifest.object)?.spec.volumes?.some(
      ({ name, secret }) => secret !== undefined && oldCopies.some((one) => fieldOf(one, "name") === name),
    );
    if (!isMoved) return [];
    return noteOf`CopiesMoved: ${manifest.name} restarts once, because this version of Wherry stores its mounted files as secrets`;
  });
}

/** A volume is filled from the image only once, so a new image's files at its path are never seen. */
export function hiddenCodeNotes({ changes, bundle }: Comparison): Note[] {
  return changes.flatMap(({ next, before }) =>
    (bundle.services.find(({ name }) => name === next.name)?.volumesOverCode ?? [])
      .filter((path) => before?.image !== next.image && before?.mounts.some((one) => one.path === path))
      .map(
        (path) =>
          noteOf`CodeInVolume: ${path} is a volume, so it keeps its old files, and those that the Dockerfile copies there are not updated. Copy them to a path outside the volume`,
      ),
  );
}
