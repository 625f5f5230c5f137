/** The mark, the arguments and the refusals of `--continuous-backup`. See apps/apply/databases/DESIGN.md. Pure. */

import { equalJson } from "../../../lib/json/fields.ts";
import { lookUpImage } from "../../../wherry_api/deploy/database_table.ts";
import {
  archiveArgs,
  continuousBackupAnnotation,
  hasContinuousBackupMark,
} from "../../../wherry_api/deploy/databases.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { serverCommandOf } from "../../../wherry_api/deploy/service_description.ts";
import { backupAnnotation } from "../../../wherry_api/storage/volume_backup.ts";
import { objectName } from "../../compose/project/names.ts";
import { escapeVariableReferences } from "../../compose/service/environment.ts";
import { isAddedDatabase } from "../../compose/source_code/databases.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { type Container, containersOf, findByKindAndName, isKind, projectOf } from "../../model/objects/workloads.ts";
import { isPostgres, postgresDataOf } from "../../model/record/database_container.ts";
import { savedSettingsSecretName } from "../../model/record/secret_names.ts";
import { withAnnotation } from "../../model/settings/failover_mark.ts";
import { parseSettingsSecret } from "../../model/settings/saved.ts";
import { type Comparison, type ServiceChange, serviceChanges } from "../facts/comparison.ts";
import { awaitingInspection } from "../facts/descriptions.ts";
import type { ClusterSnapshot, PlanOptions } from "../facts/plan.ts";

const liveOf = ({ objects }: ClusterSnapshot, { namespace, name }: Manifest) =>
  findByKindAndName(objects, "Deployment", namespace, name);

/** The services that run PostgreSQL, or that did with the setting. */
function databasesAmong(observed: ClusterSnapshot, changes: readonly ServiceChange[]) {
  return changes.flatMap((change) => {
    const { manifest, next } = change;
    const container = containersOf(manifest.object).find((one) => one.name === next.name && isPostgres(next));
    const live = liveOf(observed, manifest);
    const wasOn = hasContinuousBackupMark(live?.object);
    const isServer = container !== undefined && (wasOn || next.description.isServer);
    return isKind(manifest, "Deployment") && isServer ? [{ ...change, container, live, wasOn }] : [];
  });
}
type Database = ReturnType<typeof databasesAmong>[number];

/** Without the setting, a database stays as it runs, and one of `--with` that must start anyway gets it. */
export function withContinuousBackup(
  observed: ClusterSnapshot,
  bundle: Bundle,
  { settingsChange }: PlanOptions,
): Bundle {
  if (bundle.project === undefined) return bundle;
  const setting = bundle.definition?.settings.continuousBackup;
  const databases = databasesAmong(observed, serviceChanges(observed, bundle));
  const wasSet = observed.objects.some(
    (one) => projectOf(one) === bundle.project && hasContinuousBackupMark(one.object),
  );
  const manifests = bundle.manifests.map((manifest) => {
    const database = databases.find((one) => one.manifest === manifest);
    if (database === undefined) return manifest;
    const { next, live, wasOn } = database;
    const isDefault = setting === undefined && live === undefined && isAddedDatabase(next.name, next.interpolated);
    const isPossible = obstacleOf(observed, database) === undefined;
    // Versions before 0.6.0 knew a database only by its name, so the saved setting may not have been meant for this
    // one.
    const isUnasked = !wasOn && !lookUpImage(next.image).engine && settingsChange?.continuousBackup !== "on";
    const isLeftOut = isUnasked && (live === undefined ? !isPossible && databases.length > 1 : wasSet);
    const isWanted = setting === undefined ? wasOn : setting === "on" && !isLeftOut;
    // A rollback must work whatever the restored release was like.
    const isOn = isWanted ? isPossible || bundle.copyOf !== "release" : isDefault && isPossible;
    return withArchiving(manifest, next.name, isOn, imageCommandOf(database));
  });
  return { ...bundle, manifests };
}

/** A stored release may have the arguments already. */
const ownArgsOf = ({ args = [] }: Container) =>
  equalJson(args.slice(-archiveArgs.length), archiveArgs) ? args.slice(0, -archiveArgs.length) : args;

export function withArchiving(
  manifest: Manifest,
  service: string,
  isOn: boolean,
  imageCommand = ["postgres"],
): Manifest {
  if (hasContinuousBackupMark(manifest.object) === isOn) return manifest;
  const object = withAnnotation(
    structuredClone(manifest.object),
    continuousBackupAnnotation,
    isOn ? "true" : undefined,
  );
  const container = containersOf(object).find(({ name }) => name === service);
  if (container !== undefined) {
    const own = ownArgsOf(container);
    const implied = container.command?.length ? ["postgres"] : imageCommand.map(escapeVariableReferences);
    const program = own.length === 0 && !container.command?.includes("postgres") ? implied : [];
    Object.assign(container, { args: isOn ? [...program, ...own, ...archiveArgs] : own });
  }
  return { ...manifest, object };
}

const officialTag = /(^|\/)postgres(:(latest|\d+(\.\d+|beta\d|rc\d)?)?-?(alpine[\d.]*|[a-z]+)?)?(@|$)/;

/** The arguments take the place of the image's CMD, so they repeat it. Undefined if it is not known. */
function imageCommandOf({ next, live, wasOn }: Database): string[] | undefined {
  const { command, isEntrypoint } = next.description.postgresImage ?? {};
  const plain = officialTag.test(next.image) ? ["postgres"] : undefined;
  // Versions before 0.6.0 went by the tag alone, and what runs must not restart.
  const isKept = plain && wasOn && containersOf(live?.object ?? {}).some((one) => equalJson(ownArgsOf(one), plain));
  return command?.length && !isEntrypoint && !isKept ? command : plain;
}

function obstacleOf({ objects }: ClusterSnapshot, database: Database): string | undefined {
  const { manifest, next, container } = database;
  const { major = 0 } = next.description;
  const postgresImage = { command: imageCommandOf(database) };
  const command = serverCommandOf({ ...container, args: ownArgsOf(container) }, { engine: "postgres", postgresImage });
  if (command === undefined) return "its command or entrypoint does not start postgres";
  const given = containersOf(manifest.originalObject).find(({ name }) => name === next.name);
  if ((given?.args ?? given?.command) === undefined && postgresImage.command === undefined)
    return `${next.image} may have a command of its own, which the service must then repeat as "command"`;
  const conflict = command.find((word) =>
    /^(-c|--)?(wal[_-]level=minimal$|archive[_-](mode|command|library)=)/i.test(word),
  );
  if (conflict !== undefined) return `its command sets ${conflict.replace(/^(-c|--)|(?<=command|library)=.*/gs, "")}`;
  if (major >= 9 && major < 12) return `it runs PostgreSQL ${major}, and they need 12 or later`;
  const backing = postgresDataOf(next, container, major, objects).mount?.backing;
  const claim =
    backing?.type === "claim"
      ? findByKindAndName(objects, "PersistentVolumeClaim", next.namespace, backing.name)
      : undefined;
  return claim?.object.metadata?.annotations?.[backupAnnotation] === "false"
    ? `backups leave out its volume ${claim.name}`
    : undefined;
}

export const continuousBackupRefusal = (service: string, cause: string): string =>
  `${service} cannot have continuous backups, because ${cause}. Change that, or deploy with --no-continuous-backup`;

/** Whether a service writes to PostgreSQL's data directory, without a command that is known to start the server. */
function mayRunInScript({ next }: ServiceChange): boolean {
  const { postgresImage, isServer, isOneShot } = next.description;
  const hasData = next.mounts.some(
    ({ path, isWritable, backing }) =>
      isWritable && backing.type !== "imageVolume" && /^\/var\/lib\/postgresql(\/|$)/.test(path),
  );
  return postgresImage !== undefined && hasData && !isServer && !isOneShot;
}

/** A saved setting stays if the databases are removed, so that one that returns has its continuous backups again. */
function outlastsDatabases(observed: ClusterSnapshot, bundle: Bundle, changes: readonly ServiceChange[]): boolean {
  const name = savedSettingsSecretName(objectName(bundle.project ?? ""));
  const saved = parseSettingsSecret(findByKindAndName(observed.objects, "Secret", bundle.namespace, name)?.object);
  const staysWithoutThem = ({ manifest }: ServiceChange) => hasContinuousBackupMark(liveOf(observed, manifest)?.object);
  return saved?.continuousBackup === "on" && !changes.some(staysWithoutThem);
}

/** `turnedOn` are the running databases that get the setting. Their configuration files are yet to be checked. */
export function planContinuousBackup({ observed, bundle, changes, allChanges }: Comparison) {
  const databases = bundle.project === undefined ? [] : databasesAmong(observed, changes);
  const isOn = ({ manifest }: Database) => hasContinuousBackupMark(manifest.object);
  const switched = databases.filter((one) => one.live !== undefined && isOn(one) !== one.wasOn);
  const isRequested = bundle.definition?.settings.continuousBackup === "on" && bundle.copyOf === undefined;
  // The plan that follows the pulls and builds decides about these.
  const awaitsImage = ({ manifest }: ServiceChange) => awaitingInspection(bundle, manifest).length > 0;
  const problems = databases.filter(isOn).flatMap((one) => {
    const obstacle = awaitsImage(one) ? undefined : obstacleOf(observed, one);
    return obstacle === undefined ? [] : continuousBackupRefusal(one.next.name, obstacle);
  });
  const hasNoDatabase = databasesAmong(observed, allChanges).length === 0 && !allChanges.some(awaitsImage);
  if (isRequested && hasNoDatabase && !outlastsDatabases(observed, bundle, allChanges))
    problems.push(
      continuousBackupRefusal(
        `${bundle.project}`,
        "no service runs the official image of PostgreSQL, or one that is built on it, with its own entrypoint",
      ),
    );
  const how =
    bundle.owner?.type === "source" ? "turn the source's setting off and on" : "pass --continuous-backup again";
  const unprotected = databases.filter((one) => !isOn(one)).map(({ next }) => next.name);
  const scripted = changes.filter(mayRunInScript).map(({ next }) => next.name);
  const lastingNotes = [
    ...(hasNoDatabase
      ? [noteOf`ContinuousBackupUnused: no service runs PostgreSQL, so none has continuous backups`]
      : []),
    ...unprotected.map(
      (name) =>
        noteOf`ContinuousBackupAvailable: ${name} is PostgreSQL too, but has no continuous backups. To add them, which restarts it once, ${how}`,
    ),
    ...scripted.map(
      (name) =>
        noteOf`ContinuousBackupNeedsCommand: ${name} has no continuous backups, because its command is not postgres. If its script starts the server, make that the entrypoint, end it with exec "$@", and set the command to postgres`,
    ),
  ];
  return {
    problems,
    lastingNotes: isRequested ? lastingNotes : [],
    notes: switched.map((one) =>
      isOn(one)
        ? noteOf`ContinuousBackupOn: ${one.next.name} restarts once, to get continuous backups. They begin with the next backup`
        : noteOf`ContinuousBackupOff: ${one.next.name} restarts without continuous backups, so later writes are only in the scheduled backups`,
    ),
    turnedOn: bundle.copyOf === undefined ? switched.filter(isOn).map(({ next }) => next.name) : [],
  };
}
