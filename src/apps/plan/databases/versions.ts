/**
 * Compares the next image and mount of each PostgreSQL with what runs. See "Versions" in
 * apps/apply/databases/DESIGN.md. Pure.
 */

import { anyObject } from "../../../client/rest/object.ts";
import { builtImagePrefix } from "../../../wherry_api/deploy/built_images.ts";
import { isOfficialPostgres, lookUpImage } from "../../../wherry_api/deploy/database_table.ts";
import { hasContinuousBackupMark, withoutUpgradeSuffix } from "../../../wherry_api/deploy/databases.ts";
import { exactImageOf } from "../../../wherry_api/deploy/exact_images.ts";
import {
  bundledExtensions,
  extensionsText,
  timescale,
  timescaleByHand,
} from "../../../wherry_api/deploy/extensions.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { hasServerScript } from "../../../wherry_api/deploy/service_description.ts";
import { databaseArgumentOf, isAddedDatabase, serviceOfDatabase } from "../../compose/source_code/databases.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject, Manifest } from "../../model/objects/manifest.ts";
import { referencesObject } from "../../model/objects/usage.ts";
import { replicaCountsOf } from "../../model/objects/workload_status.ts";
import {
  containersOf,
  findByKindAndName,
  isKind,
  isTopLevelWorkload,
  targetKey,
} from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import {
  newVolumePath,
  oldVolumePath,
  postgresDataOf,
  sharedNetworksOf,
  volumePathOf,
} from "../../model/record/database_container.ts";
import type { RecordedMount, RecordedService } from "../../model/record/record.ts";
import { imageVolumeClaims, isSameBacking, mountsOfWorkload, overlapsData } from "../../model/record/services.ts";
import { hazard, type ServiceChange, serviceChanges } from "../facts/comparison.ts";
import { awaitingInspection } from "../facts/descriptions.ts";
import type { ClusterSnapshot, PlanOptions, Upgrade } from "../facts/plan.ts";
import { withBacking } from "../volumes/pod_mounts.ts";
import { describeBacking, withClaimName } from "../volumes/reuse_volumes.ts";
import { withArchiving } from "./continuous_backup.ts";
import { changesCollations, pinnedImage } from "./distribution.ts";

interface Outcome {
  readonly bundle?: Bundle;
  readonly problem?: string;
  readonly note?: Note;
  readonly hazard?: Hazard;
  readonly upgrade?: Upgrade;
  /** True if the service stays as it runs, although the bundle has a lower version. */
  readonly isKept?: boolean;
  /** The IDs of the hazards about its mounts that this outcome takes the place of. */
  readonly replaces?: readonly string[];
  /** The service, if its extensions matter. */
  readonly inspected?: string;
}

const claimKind = "PersistentVolumeClaim";

/** A script may start the server, so the image counts, whatever the command is. */
const hasPostgresImage = (service: RecordedService) =>
  service.description.engine === "postgres" || service.description.postgresImage !== undefined;
const versionOf = (service: RecordedService) => ({ ...service.description.postgresImage, ...service.description });

/** `given` mounts the existing data already. Only the workloads for which `isApplied` is true are compared. */
export function planVersions(
  observed: ClusterSnapshot,
  given: Bundle,
  options: PlanOptions,
  isApplied: (manifest: Manifest) => boolean,
) {
  const hasPostgres =
    given.project !== undefined && (given.replacedImages || observed.record?.services.some(hasPostgresImage));
  let bundle = given;
  const outcomes = (hasPostgres ? serviceChanges(observed, given) : []).flatMap((change): Outcome[] => {
    const database = isApplied(change.manifest) ? describe(observed, bundle, options, change) : undefined;
    const found = database ? [compare(database) ?? []].flat() : [];
    bundle = found.find((one) => one.bundle)?.bundle ?? bundle;
    return found;
  });
  return { bundle, outcomes };
}

function describe(observed: ClusterSnapshot, bundle: Bundle, options: PlanOptions, change: ServiceChange) {
  const { manifest, before, next } = change;
  const containerOf = (workload: LiveObject | undefined) =>
    containersOf(workload?.object ?? {}).find(({ name }) => name === next.name);
  const container = containerOf(manifest);
  if (before === undefined || container === undefined || !isKind(manifest, "Deployment")) return undefined;
  const replaced = bundle.replacedImages?.[next.name];
  const version = replaced?.image === before.image ? replaced.postgres : undefined;
  const from = { ...versionOf(before), ...version };
  const to = versionOf(next);
  const awaitsImage = to.major === undefined && awaitingInspection(bundle, manifest).includes(container);
  if (!(hasPostgresImage(before) || version) || !(hasPostgresImage(next) || awaitsImage)) return undefined;
  const live = findByKindAndName(observed.objects, "Deployment", before.namespace, before.workload);
  const oldImage = exactImageOf(live?.object, before.image);
  const newImage =
    manifest.exactImages?.find(({ image }) => image === next.image) ?? exactImageOf(live?.object, next.image);
  const old = postgresDataOf(before, containerOf(live) ?? container, from.major ?? 0, observed.objects).mount;
  if (old === undefined) return undefined;
  const isOwner = (one: RecordedService) =>
    one.name !== before.name &&
    one.description.isServer &&
    one.mounts.some(({ backing }) => isSameBacking(backing, old.backing));
  // A backup job mounts no data directory, or that of another service.
  const hasData = old.backing.type !== "imageVolume" || hasServerScript(container);
  const hasOwnData = old.isWritable && hasData && !observed.record?.services.some(isOwner);
  if (!to.isServer && !hasOwnData) return undefined;
  const data = postgresDataOf(next, container, to.major ?? 0, [...bundle.manifests, ...observed.objects]);
  const { namespace, name } = next;
  const idOf = (subject: string) => hazard("data", [name, subject], "", "").id;
  return {
    observed,
    bundle,
    options,
    manifest,
    before,
    next,
    live,
    name,
    from,
    to,
    old,
    data,
    idOf,
    awaitsImage,
    isSameImage: before.image === next.image && oldImage?.content === newImage?.content,
    isRelease: bundle.copyOf === "release",
    isUp: replicaCountsOf(live?.object ?? {}).available > 0,
    /** Whether the files mount the running version's data, at any path. */
    mountsOldData: next.mounts.some((one) => overlapsData({ ...one, namespace }, { ...old, namespace })),
    replaces: [old, ...(data.mount ? [data.mount] : [])].map(({ path }) => idOf(path)),
  };
}
type Database = NonNullable<ReturnType<typeof describe>>;

function compare(database: Database): Outcome | Outcome[] | undefined {
  const { options, name, before, next, isRelease, from, to, old, data, mountsOldData, replaces, idOf } = database;
  // Such as version 17 with the mount that 18 needs.
  const hasLeftMount = data.mount?.path !== old.path && (data.mount?.backing.type ?? "imageVolume") === "imageVolume";
  if (from.major !== undefined && from.major === to.major && mountsOldData && hasLeftMount) {
    const message = `${name} would start an empty database: ${titleOf(next)} keeps its data in ${data.directory}`;
    return { hazard: hazard("data", [name, old.path], message, `Mount its volume at ${old.path} again`), replaces };
  }
  if (database.isSameImage) return undefined;
  // The plan that follows the pull or the build knows the version, and with it the right mount.
  if (database.awaitsImage) {
    const note = noteOf`DatabaseImageUnchecked: the new image of ${name} has not been checked yet. If it has another major version of PostgreSQL, or another distribution, the deploy asks first`;
    return { replaces, note };
  }
  // A version before 0.6.0 did not record the version behind a tag such as "latest".
  const isUnknownRelease = isRelease && from.major !== undefined && to.major === undefined;
  const isEarlier = isUnknownRelease || (to.major ?? Number.POSITIVE_INFINITY) < (from.major ?? 0);
  const isLater = (to.major ?? 0) > (from.major ?? Number.POSITIVE_INFINITY);
  if ((isEarlier || isLater) && options.allow?.includes(idOf("as-is"))) return asItIs(database);
  if (isEarlier) return earlierMajor(database);
  // The lower version was only tried on this data, and has refused it.
  if (isLater && options.isAutomaticRollback && mountsOldData && !database.isUp) return { replaces };
  if (isLater) return laterMajor(database, from.major ?? 0, to.major ?? 0);
  // Without the variables, only the tags show that the version may differ.
  const series = [before, next].map(({ image }) => lookUpImage(image).series ?? "latest");
  const mayDiffer = !(from.major && to.major) && series[0] !== series[1] && !series.includes("latest");
  if (mayDiffer && mountsOldData && !isRelease) return asItIs(database);
  return [lostExtensions(database), otherCollations(database)].flatMap((one) => one ?? []);
}

/** How the owner of the service chooses an image. */
const choiceOf = ({ next, options }: Database, image: string) =>
  isAddedDatabase(next.name, next.interpolated)
    ? `${options.isConsole ? "the database" : "--with"} ${databaseArgumentOf(image)}`
    : image.startsWith(builtImagePrefix)
      ? "the previous Dockerfile"
      : image;

const titleOf = ({ image }: RecordedService) => (image.startsWith(builtImagePrefix) ? "the built image" : image);

function currentText(database: Database): string {
  const { bundle, before, old, data } = database;
  const mount = bundle.isDockerfileApp || data.mount?.path === old.path ? "" : ` with its volume at ${old.path}`;
  return `${choiceOf(database, before.image)}${mount}`;
}

function otherCollations(database: Database): Outcome | undefined {
  const { options, name, before, next, from, to } = database;
  if (options.isAutomaticRollback || !changesCollations(from, to)) return undefined;
  // Until the next image is pulled, only its tag is known, and a tag is compared with a tag.
  if (before.image !== next.image && before.image.endsWith(`-${to.distribution}`)) return undefined;
  const pinned = pinnedImage(next.image, from);
  const kept =
    pinned === undefined && before.image === next.image
      ? `an image that is built on ${from.distribution}`
      : choiceOf(database, pinned ?? before.image);
  const message = `${titleOf(next)} is built on ${to.distribution}, but the data of ${name} was written on ${from.distribution}. Text may sort differently there, so indexes could miss rows and admit duplicates`;
  const remedy = `To keep the collations, use ${kept}. Otherwise run REINDEX DATABASE in each database right after the deploy`;
  return { hazard: hazard("data", [name, "collation"], message, remedy) };
}

/** Only the official image's extensions are known without running it. */
function lostExtensions(database: Database): Outcome | undefined {
  const { options, name, before, next, mountsOldData, isUp } = database;
  if (!isOfficialPostgres(next.image) || isOfficialPostgres(before.image)) return undefined;
  // An image that does not run is the reason for such a rollback, which changes no data.
  if (!mountsOldData || options.replacesData || (options.isAutomaticRollback && !isUp)) return undefined;
  if (options.extensions === undefined) return { inspected: name };
  const lost = options.extensions.get(name)?.filter((one) => !bundledExtensions.includes(one.name));
  if (lost?.length === 0) return undefined;
  const cause = lost
    ? `${next.image} lacks ${extensionsText(lost)}`
    : `${name} has not said which extensions it uses, and ${next.image} lacks those that ${titleOf(before)} adds`;
  const kept = options.isAutomaticRollback ? asItRuns(database) : undefined;
  if (kept !== undefined)
    return { bundle: kept, note: noteOf`DatabaseStays: ${name} stays on ${titleOf(before)}, because ${cause}` };
  const message = `${cause}. What uses such an extension could no longer be read, written or dumped`;
  const remedy = `To keep it, use ${currentText(database)}. If it is not needed, first run DROP EXTENSION in wherry db shell`;
  return { hazard: hazard("data", [name, "extension"], message, remedy) };
}

/** Only the owner knows if the data has another version than the image that ran, or was converted by hand. */
function asItIs(database: Database): Outcome {
  const { name, next, from, mountsOldData, replaces } = database;
  const message = mountsOldData
    ? `${titleOf(next)} cannot read the data of ${name}, if ${from.major ? `PostgreSQL ${from.major}` : "another major version"} has written it`
    : `${name} would start ${titleOf(next)} on other storage, without a copy of its data`;
  return {
    hazard: hazard("data", [name, "as-is"], message, `To keep the version, use ${currentText(database)}`),
    replaces,
  };
}

function laterMajor(database: Database, from: number, to: number): Outcome {
  const { observed, options, manifest, before, next, live, name, old, data, replaces } = database;
  const { mount } = data;
  const extensions = options.extensions?.get(name) ?? [];
  const obstacle = extensions.some((one) => one.name === timescale)
    ? `it has TimescaleDB, whose data Wherry cannot copy safely. To upgrade by hand, stop the app's other services, and save "wherry db dump". Deploy the new image, with the same version of TimescaleDB and a new volume, with --allow ${database.idOf("as-is")}. Then ${timescaleByHand}`
    : obstacleToUpgrade(database, to);
  if (obstacle !== undefined || mount === undefined || live === undefined)
    return { problem: `${name} cannot be upgraded from PostgreSQL ${from} to ${to}: ${obstacle}`, inspected: name };
  const claimOf = ({ backing }: RecordedMount) => (backing.type === "claim" ? backing.name : undefined);
  const exists = (claim: string) => findByKindAndName(observed.objects, claimKind, next.namespace, claim) !== undefined;
  let newClaim = claimOf(mount);
  const base = `${withoutUpgradeSuffix(newClaim ?? "")}-pg${to}`;
  const needsClaim = database.mountsOldData;
  for (let count = 1; needsClaim && exists(newClaim ?? ""); count++) newClaim = count === 1 ? base : `${base}-${count}`;
  const imageVolume = imageVolumeClaims(observed.objects, next.namespace, database.bundle.project).find(
    (one) => one.workload === before.workload && one.path === old.path,
  );
  const oldClaim = old.backing.type === "imageVolume" ? imageVolume?.claim : claimOf(old);
  const isOwn = old.backing.type === "imageVolume" || (old.backing.type === "claim" && !old.backing.isExternal);
  const networks = sharedNetworksOf(manifest.object);
  const message = [
    `${name} would be upgraded from PostgreSQL ${from} to ${to}. The app stops while its data is copied to new storage`,
    isOwn ? "The old volume then goes to the trash" : `The old data stays in ${describeBacking(old.backing)}`,
    ...(networks.length === 0
      ? []
      : [`Other apps on the network ${networks.join(", ")} are not stopped, so stop them first`]),
    ...(/:\d+$/.test(next.image) && isOfficialPostgres(next.image)
      ? [`The tag ${to} moves on to each new Debian release, where text may sort differently, so prefer ${to}-trixie`]
      : []),
    ...(database.from.distribution === "trixie" || /^(alpine|bookworm|bullseye)$/.test(database.to.distribution ?? "")
      ? []
      : ["Images on Debian 13 (trixie) lack old names of time zones, such as US/Eastern, so queries with them fail"]),
  ].join(". ");
  return {
    bundle: needsClaim && newClaim ? withClaim(database, mount, newClaim) : database.bundle,
    hazard: hazard("data", [name, "version"], message, `To keep the version, use ${currentText(database)}`),
    replaces,
    inspected: name,
    upgrade: {
      service: name,
      workload: manifest.name,
      from,
      to,
      directory: data.directory,
      oldPath: old.path,
      descriptions: [{ ...database.from, engine: "postgres" }, database.to],
      oldClaim,
      deletesOldClaim: isOwn,
      storage: describeBacking(mount.backing),
      extensions,
      newClaim: newClaim === undefined || exists(newClaim) ? undefined : newClaim,
    },
  };
}

/** Returns what the owner must change, so that the new version gets empty storage of its own. */
function obstacleToUpgrade(database: Database, major: number) {
  const { bundle, manifest, before, next, live, old, data, mountsOldData, idOf } = database;
  const orAsIs = `If you have converted the data yourself, add --allow ${idOf("as-is")}`;
  const { mount, isDefault, directory } = data;
  if (!database.to.isServer)
    return `its command or entrypoint does not start postgres directly. Deploy the new image once without them. Or upgrade by hand: stop the app's other services, save the output of pg_dumpall, deploy the new image and a new volume with --allow ${idOf("as-is")}, and load the dump with psql`;
  if (live?.name !== manifest.name || before.name !== next.name)
    return `the upgrade needs the current version. Deploy ${next.name} with ${currentText(database)} first. ${orAsIs}`;
  if (next.isScaled || [live, manifest].some(({ object }) => containersOf(object).length > 1))
    return "it has several replicas, or shares its network with another service. Run one, in a network of its own";
  const andSource = mountsOldData && old.backing.type === "hostPath" ? ", and its source to a new directory" : "";
  if (major >= 18 && isDefault && next.mounts.some(({ path }) => path === oldVolumePath))
    return `its image refuses a mount at ${oldVolumePath}. In the Compose file, change that path to ${newVolumePath}${andSource}`;
  const path = mount?.path ?? (isDefault ? volumePathOf(major) : directory);
  if (mount === undefined || mount.backing.type === "imageVolume")
    return `its data would be in no volume of the Compose file. Mount a named volume at ${path}`;
  if (!mountsOldData) return undefined;
  const { backing } = mount;
  const isOwn =
    backing.type === "claim" && findByKindAndName(bundle.manifests, claimKind, next.namespace, backing.name);
  const uses = bundle.manifests.filter(isTopLevelWorkload).flatMap(mountsOfWorkload);
  if (!isOwn || !isSameBacking(backing, old.backing))
    return `the new version needs empty storage. In the Compose file, mount another directory or a named volume at ${path}, in place of the current data, which is then copied there. ${orAsIs}`;
  return uses.filter((one) => isSameBacking(one.backing, backing)).length > 1
    ? `its volume is mounted elsewhere too. Mount a new named volume at ${path}, to which the data is then copied`
    : undefined;
}

/** Gives the volume another claim, with the same class and size. The record then keeps that for its identity. */
function withClaim({ bundle, manifest, name: service }: Database, mount: RecordedMount, name: string): Bundle {
  const backing = { type: "claim", name } as const;
  const isCurrent = (one: Manifest) =>
    isKind(one, claimKind) && isSameBacking({ type: "claim", name: one.name }, mount.backing);
  return {
    ...bundle,
    manifests: bundle.manifests.map((one) =>
      one === manifest
        ? withBacking(one, service, mount.path, backing)
        : isCurrent(one)
          ? withClaimName(one, name)
          : one,
    ),
    services: bundle.services.map((one) =>
      one.name === service
        ? { ...one, mounts: one.mounts.map((each) => (each.path === mount.path ? { ...each, backing } : each)) }
        : one,
    ),
  };
}

function earlierMajor(database: Database): Outcome | undefined {
  const { bundle, options, before, next, name, from, old, data, mountsOldData, replaces, idOf } = database;
  const { isRelease, isUp } = database;
  const given = Object.entries(options.settingsChange?.databases ?? {});
  const isNamed = bundle.isDockerfileApp
    ? given.some(([key, version]) => serviceOfDatabase(key) === name && version)
    : !isRelease && !bundle.isSaved;
  // With other storage, it is an ordinary change of a mount.
  if (isNamed && !mountsOldData) return undefined;
  // An upgrade would have moved the data. So the later version was only tried on it, and has refused it.
  const isMoved = !mountsOldData || (old.backing.type === "claim" && old.backing.name.includes(`-pg${from.major}`));
  if (isRelease && !isMoved && !isUp) return { replaces };
  const earlier = isRelease && !options.isAutomaticRollback ? earlierStorage(database) : undefined;
  const loss = earlier && `${describeBacking(earlier)}, which lacks every write since the upgrade`;
  if (earlier !== undefined && data.mount !== undefined && options.allow?.includes(idOf("version")))
    return {
      bundle: earlier.type === "claim" ? withClaim(database, data.mount, earlier.name) : bundle,
      hazard: hazard(
        "data",
        [name, "version"],
        `${name} would return to ${loss}`,
        "To keep those writes, omit --allow",
      ),
      note: noteOf`DatabaseReturns: ${name} returns to ${loss}. Those stay in ${describeBacking(old.backing)}`,
      replaces,
    };
  const kept = isNamed ? undefined : asItRuns(database);
  if (kept === undefined) return asItIs(database);
  const offer = loss ? `. To return to ${loss}, add --allow ${idOf("version")}` : "";
  const advice = isRelease
    ? offer
    : `, because the saved ${next.image} cannot read it. To change ${name}, name its version`;
  return {
    bundle: kept,
    isKept: true,
    note: noteOf`DatabaseStays: ${name} stays on ${titleOf(before)} with its current data${advice}`,
  };
}

/** The storage of the release's version, if it was left in place, or an undelete or a restore has brought it back. */
function earlierStorage({ observed, next, to, old, data }: Database): RecordedMount["backing"] | undefined {
  const backing = data.mount?.backing;
  if (backing?.type !== "claim") return backing && !isSameBacking(backing, old.backing) ? backing : undefined;
  const base = withoutUpgradeSuffix(backing.name);
  const [claim] = observed.objects
    .filter(
      (one) => isKind(one, claimKind) && one.namespace === next.namespace && !one.object.metadata?.deletionTimestamp,
    )
    .map(({ name }) => ({ type: "claim", name }) as const)
    .filter((one) => one.name === base || `${one.name}-`.startsWith(`${base}-pg${to.major}-`))
    .filter((one) => !isSameBacking(one, old.backing))
    .sort((a, b) => (a.name < b.name ? 1 : -1));
  return claim;
}

/** Replaces the service, and the claims that only it needs, with what was last applied. */
function asItRuns({ observed, bundle, manifest, before, live, from }: Database): Bundle | undefined {
  const appliedOf = (one: LiveObject | undefined): Manifest[] => {
    const original = one && lastApplied(one.object);
    if (one === undefined || original === undefined) return [];
    return [{ ...one, source: "the cluster", object: anyObject(original), originalObject: anyObject(original) }];
  };
  const [running] = appliedOf(live?.name === manifest.name ? live : undefined);
  if (running === undefined) return undefined;
  const kept = withArchiving(
    { ...running, originalObject: manifest.originalObject },
    before.name,
    hasContinuousBackupMark(manifest.object),
  );
  const manifests = bundle.manifests.map((one) => (one === manifest ? kept : one));
  const isDropped = (one: Manifest) =>
    isKind(one, claimKind) &&
    referencesObject(manifest.object, one.object) &&
    !manifests.some(({ object }) => referencesObject(object, one.object));
  const keys = manifests.map(targetKey);
  const needed = observed.objects.filter(
    (one) => referencesObject(kept.object, one.object) && !keys.includes(targetKey(one)),
  );
  const imageVolumes = before.imageVolumes ?? [volumePathOf(from.major ?? 0)];
  return {
    ...bundle,
    manifests: [...needed.flatMap(appliedOf), ...manifests.filter((one) => !isDropped(one))],
    services: bundle.services.map((one) =>
      one.name === before.name ? { ...one, mounts: before.mounts, imageVolumes } : one,
    ),
  };
}
