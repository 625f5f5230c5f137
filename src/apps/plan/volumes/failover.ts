/** What a deploy needs for failover and for a changed class: the volumes to convert, and the obstacles in the files. */

import { failoverAfterAnnotation } from "../../../kinds/storage/replicated.ts";
import { fieldOf } from "../../../lib/record.ts";
import { type ClaimToConvert, hasFailoverMark } from "../../../wherry_api/deploy/failover.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { either, worded } from "../../../wherry_api/deploy/wording.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { builtInFailoverAfter, failoverClassName } from "../../../wherry_api/storage/replicated_classes.ts";
import { containerPortsOf, volumeMountsOf } from "../../model/objects/fields.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { podTemplateOf, referencesObject } from "../../model/objects/usage.ts";
import { containersOf, findByKindAndName, hostnameLabel, isKind, projectOf } from "../../model/objects/workloads.ts";
import { imageVolumeClaims } from "../../model/record/services.ts";
import { isFailoverOn } from "../../model/settings/failover_mark.ts";
import type { Comparison, ServiceChange } from "../facts/comparison.ts";
import { isLocalClaim } from "./claim_settings.ts";
import { planSyncWrites } from "./sync_writes.ts";

const claimKind = "PersistentVolumeClaim";

/** `changedClasses` are the local claims to which the files or the setting give another class. */
export function planFailover(comparison: Comparison, changedClasses: readonly ClaimToConvert[]) {
  const { observed, bundle, manifestsToApply, changes, liveOf } = comparison;
  const isOn = manifestsToApply.some(({ object }) => hasFailoverMark(object));
  const wasOn = isFailoverOn(observed.objects.filter((one) => projectOf(one) === bundle.project));
  const isListed = (claims: typeof manifestsToApply, name: string) =>
    findByKindAndName(claims, claimKind, bundle.namespace, name) !== undefined;
  // An external volume, or one that began as an image's VOLUME, is only mounted.
  const onlyMounted = observed.objects.filter(
    (one) =>
      isKind(one, claimKind) &&
      one.namespace === bundle.namespace &&
      !isListed(bundle.manifests, one.name) &&
      changes.some(({ manifest }) => referencesObject(manifest.object, one.object)),
  );
  // A pod that does not name its claim would get a new, empty volume after the conversion.
  const names = (user: Pick<LiveObject, "object"> | undefined, name: string) =>
    referencesObject(user?.object ?? {}, { kind: claimKind, metadata: { name } });
  const isNewlyMounted = ({ object, name }: LiveObject) =>
    imageVolumeOf(object) !== undefined &&
    changes.some(({ manifest }) => names(manifest, name) && !names(liveOf(manifest), name));
  const local = onlyMounted.filter(
    (one) => isOn && isLocalClaim(one) && changes.some(({ manifest }) => names(manifest, one.name)),
  );
  const toFailover = ({ name }: LiveObject) => ({ claim: name, className: failoverClassName });
  const laterConversions = local.filter(isNewlyMounted).map(toFailover);
  const conversions = [
    ...changedClasses.filter(({ claim }) => isListed(manifestsToApply, claim)),
    ...local.filter((one) => !isNewlyMounted(one)).map(toFailover),
  ];
  const isTurnedOn = isOn && !wasOn;
  const sync = planSyncWrites(comparison);
  const obstacles = isOn
    ? [...new Set([...changes.flatMap((change) => obstaclesOf(comparison, change)), ...sync.obstacles])]
    : [];
  const hasVolumes = changes.some(({ next }) => next.mounts.some(({ backing }) => backing.type === "claim"));
  // A rollback must work whatever the restored release was like.
  const isCopy = bundle.copyOf !== undefined;
  return {
    failover:
      isTurnedOn || sync.isTurnedOn || conversions.length + laterConversions.length > 0
        ? { conversions, laterConversions, isTurnedOn, turnsSyncWritesOn: sync.isTurnedOn }
        : undefined,
    problems: isCopy ? [] : obstacles,
    notes: [
      ...(isTurnedOn && hasVolumes ? [costNote(sync.isOn)] : []),
      ...(hasVolumes ? sync.notes : []),
      ...(isCopy ? obstacles : []).map((obstacle) => noteOf`FailoverObstacle: ${obstacle}`),
      ...(isOn ? stillOffNotes(onlyMounted) : stillOnNotes(comparison, onlyMounted)),
    ],
  };
}

const lossText = worded`The volumes are copied to a second server every 10 s, so a failover loses the writes since the last copy: usually up to 10 s of them, and at most 75 s. To lose no confirmed write, ${either("add --sync-writes", "let requests wait for the second server")}. `;
const costNote = (syncsWrites: boolean) =>
  noteOf`FailoverCost: failover has a cost. A database's commits become slower, because its volume is on btrfs. ${syncsWrites ? "" : lossText}A volume's size, by default 10 GiB, becomes a limit`;

function failsOver({ object }: Pick<LiveObject, "object">): boolean {
  const isOnByClass = fieldOf(object, "spec", "storageClassName") === failoverClassName;
  return (object.metadata?.annotations?.[failoverAfterAnnotation] ?? (isOnByClass ? "" : "never")) !== "never";
}

const stillOffNotes = (onlyMounted: readonly LiveObject[]): Note[] =>
  onlyMounted
    .filter(({ object }) => object.metadata?.annotations?.[failoverAfterAnnotation] === "never")
    .map(
      ({ name, namespace }) =>
        noteOf`FailoverStillOff: the volume ${name} does not fail over, because of its annotation. Run this, and restart its service: wherry annotate pvc ${name} -n ${namespace} --overwrite ${failoverAfterAnnotation}=${builtInFailoverAfter}`,
    );

function stillOnNotes({ options, manifestsToApply }: Comparison, onlyMounted: readonly LiveObject[]): Note[] {
  if (options.settingsChange?.failover !== null) return [];
  const listed = manifestsToApply.filter(failsOver);
  return [
    ...listed.map(
      ({ name }) =>
        noteOf`FailoverStillOn: the volume ${name} still fails over, because its driver_opts in the Compose file say so`,
    ),
    ...onlyMounted
      .filter(failsOver)
      .map(
        ({ name, namespace }) =>
          noteOf`FailoverStillOn: the volume ${name} still fails over, because the app only mounts it. To turn that off, run: wherry annotate pvc ${name} -n ${namespace} --overwrite ${failoverAfterAnnotation}=never`,
      ),
  ];
}

function obstaclesOf({ observed, bundle }: Comparison, { manifest, next }: ServiceChange): string[] {
  if (isKind(manifest, "DaemonSet")) return [];
  const cannot = (cause: string, remedy: string) => `${next.name} cannot fail over: ${cause}. ${remedy}`;
  const bindMounts = next.mounts.flatMap(({ backing, isWritable, identity, path }) => {
    if (backing.type !== "hostPath") return [];
    const source = identity?.type === "path" ? identity.source : backing.path;
    const remedy = isWritable
      ? `Copy its files into a named volume while ${next.name} is stopped, and mount that at ${path}`
      : "Put the files into the image, or list them under configs";
    return cannot(`its bind mount ${source} exists only on ${backing.node ?? "one server"}`, remedy);
  });
  const node = podTemplateOf(manifest.object)?.spec.nodeSelector?.[hostnameLabel];
  const containers = containersOf(manifest.object);
  const [hostPort] = containers.flatMap(containerPortsOf).filter((port) => port.hostIP);
  const pin =
    hostPort === undefined
      ? cannot(`its placement or its devices tie it to ${node}`, "Remove that setting")
      : cannot(
          `its port ${hostPort.hostIP}:${hostPort.hostPort} ties it to ${node}`,
          "Publish the port without a host IP, or not at all",
        );
  const isTiedByMount = bundle.services.some(
    ({ workload, mounts }) => workload === next.workload && mounts.some(({ backing }) => backing.type === "hostPath"),
  );
  const ties = [...bindMounts, ...(node === undefined || isTiedByMount ? [] : [pin])];
  if (!isKind(manifest, "Deployment")) return ties;

  const mounts = volumeMountsOf(containers.find(({ name }) => name === next.name));
  const isMounted = (path: string) => mounts.some((one) => `${one.mountPath}`.replace(/\/$/, "") === path);
  const claims = imageVolumeClaims(observed.objects, bundle.namespace, bundle.project).filter(
    ({ workload, service }) => workload === next.workload && service === next.name,
  );
  const unlisted = [...new Set([...(next.imageVolumes ?? []), ...claims.map(({ path }) => path)])].filter(
    (path) => !isMounted(path),
  );
  return [
    ...ties,
    ...unlisted.map((path) => {
      const own = claims.filter((one) => one.path === path).map(({ claim }) => claim);
      const how = bundle.isDockerfileApp ? `Add --volume ${path}` : `Add "- ${path}" to the service's volumes`;
      return cannot(
        `its image keeps data in ${path}, which is not one of the app's volumes`,
        own.length > 1 ? `Run one replica, and delete the unused ones of its claims ${own.join(", ")}` : how,
      );
    }),
  ];
}
