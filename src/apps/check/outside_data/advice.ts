/** Words what an owner is told about data outside volumes. See "Asking" in data/files/DESIGN.md. */
import { posix } from "node:path";
import { rfc3339 } from "../../../env/clock.ts";
import { type AppRef, appCommand } from "../../../health/diagnosis/command_text.ts";
import { settingCommand } from "../../../health/diagnosis/redeploy_advice.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import type { DataKind, DataPlace, FilesGap } from "../../../wherry_api/storage/app_files.ts";
import {
  type AppData,
  type DataNotice,
  isWithin,
  type OutsideData,
} from "../../../wherry_api/storage/app_files_api.ts";
import type { Move } from "../../../wherry_api/storage/restore_files_api.ts";
import type { ServiceInfo } from "../../compose/service/mounts.ts";
import type { Owner } from "../../model/record/record.ts";

/** An app as it is, or as a deploy will leave it. */
export interface AdvisedApp extends Pick<AppData, "name" | "namespace" | "isDockerfileApp" | "hasOnlySavedFiles"> {
  readonly owner?: Owner | undefined;
  /** Its settings are gone then, and with them its type. */
  readonly isRemoved?: boolean;
  /** The services that run once, such as a release command. */
  readonly oneShots?: readonly string[];
  readonly services: readonly Pick<ServiceInfo, "name" | "mounts" | "imageVolumes">[];
}

const maxNamed = 5;

/** Shows the characters that could control a terminal, or reorder its text, as escapes. */
export const visibleText = (text: string): string =>
  text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (one) => `\\u{${one.codePointAt(0)?.toString(16)}}`);

const nouns: Readonly<Record<DataKind, string>> = {
  database: "database",
  picture: "picture",
  document: "document",
  media: "media file",
  archive: "archive",
};

/** Such as "/app/uploads (12 pictures, 3.1 MB)". */
export function placeText({ path, isDatabase, kinds, count, bytes, containers }: OutsideData): string {
  const [kind, other] = kinds;
  const noun = kind === undefined || kind === "database" || other !== undefined ? "file" : nouns[kind];
  const files = `${count} ${noun}${count === 1 ? "" : "s"}${kinds.includes("database") ? " with a database" : ""}`;
  const content = isDatabase ? nouns.database : files;
  return `${visibleText(path)} (${content}, ${formatBytes(bytes)}${containers > 1 ? ` in ${containers} containers` : ""})`;
}

export const gapText = ({ message, count }: FilesGap): string =>
  visibleText(message) + (count ? ` (${count} file${count === 1 ? "" : "s"})` : "");

const directoryOf = ({ path, isDatabase }: DataPlace) => (isDatabase ? posix.dirname(path) : path);

/** Other characters have a meaning in `--volume`, in YAML or in Compose's interpolation. */
const canBeMounted = (one: DataPlace) => !one.isBesideCode && /^\/[\p{L}\p{N}_./@+ -]+$/u.test(directoryOf(one));

export const isInVolume = (app: Pick<AdvisedApp, "services">, one: OutsideData): boolean =>
  partsInVolumes(app, one).every(Boolean);

function volumePathsOf({ services }: Pick<AdvisedApp, "services">, service: string): string[] {
  const { mounts = [], imageVolumes = [] } = services.find(({ name }) => name === service) ?? {};
  const kept = mounts.filter(({ isWritable, backing }) => isWritable && !/^(copy|none)$/.test(backing.type));
  return [...kept.map((one) => one.path), ...imageVolumes];
}

const partsInVolumes = (app: Pick<AdvisedApp, "services">, { service, path, parts = [path] }: OutsideData) =>
  parts.map((part) => volumePathsOf(app, service).some((directory) => isWithin(part, directory)));

/** Returns the volume that only one-shot services have at `path`, as after a deploy that ended before the service. */
function preparedVolumeAt({ name, services, oneShots = [] }: AdvisedApp, path: string): string | undefined {
  const mounts = services.flatMap((service) =>
    service.mounts.flatMap(({ identity, ...mount }) =>
      identity?.type === "volume" ? { service: service.name, path: mount.path, volume: identity.name } : [],
    ),
  );
  const { volume } = mounts.find((one) => one.path === path) ?? {};
  const isInUse = mounts.some((one) => one.volume === volume && !oneShots.includes(one.service));
  return !isInUse && volume?.startsWith(`${name}_`) ? volume.slice(name.length + 1) : undefined;
}

/** Each outermost directory gets a name that no other path has, because two paths must not share their files. */
function newVolumes(app: AdvisedApp, data: readonly OutsideData[]) {
  const { services, isDockerfileApp } = app;
  const taken = services.flatMap(({ mounts }) =>
    mounts.flatMap(({ identity }) => (identity?.type === "volume" ? identity.name : [])),
  );
  const volumes: { readonly service: string; readonly name: string; readonly path: string }[] = [];
  for (const one of data.toSorted((a, b) => directoryOf(a).length - directoryOf(b).length)) {
    // All services of a Dockerfile app get its volumes.
    const service = isDockerfileApp ? "" : one.service;
    const path = directoryOf(one);
    if (volumes.some((other) => other.service === service && isWithin(path, other.path))) continue;
    const prepared = preparedVolumeAt(app, path);
    if (prepared !== undefined && !volumes.some(({ name }) => name === prepared)) {
      volumes.push({ service, name: prepared, path });
      continue;
    }
    const stem = /[a-z][a-z0-9]{0,29}/.exec(posix.basename(path).toLowerCase())?.[0] ?? "files";
    let name = stem;
    for (let number = 2; taken.some((other) => `_${other}`.endsWith(`_${name}`)); number++) name = `${stem}${number}`;
    taken.push(name);
    volumes.push({ service, name, path });
  }
  return volumes;
}

type NextStep = Pick<DataNotice, "advice" | "command">;

export const copyAdvice = (app: AppRef, before = ""): NextStep => ({
  advice: `${before}To get a copy, run:`,
  command: appCommand("files", app, "--to", `${app.name}-files`),
});

/** Only a volume that is named for data gets a database, because a web server may publish another. */
export const movesOf = (app: Pick<AdvisedApp, "services">, data: readonly OutsideData[]): Move[] =>
  data.flatMap(({ service, path, isDatabase }) => {
    const volume = volumePathsOf(app, service).find((one) => /(data|db|database|sqlite3?)$|^\/var\/lib\//.test(one));
    return volume && isDatabase && visibleText(path) === path
      ? { from: path, to: posix.join(volume, posix.basename(path)) }
      : [];
  });

function moveAdvice(app: AdvisedApp, data: readonly OutsideData[]): NextStep {
  const guide = 'see "Files outside volumes" in the manual (guides/files-outside-volumes.md)';
  const moves = movesOf(app, data);
  if (moves.length === 0)
    return copyAdvice(app, `A volume there could hide the code, so move it into a volume such as /data: ${guide}. `);
  const targets = moves.map(({ to }) => to).join(" and ");
  return {
    advice: data.some(({ isRunning }) => isRunning)
      ? `Make the app use ${targets} instead: ${guide}. Once that is deployed, run:`
      : `If the app now uses ${targets} instead, copy it there with:`,
    command: appCommand("files", app, "--restore", ...moves.flatMap(({ from, to }) => ["--move", `${from}=${to}`])),
  };
}

function keepAdvice(app: AdvisedApp, data: readonly OutsideData[]): NextStep {
  if (app.isRemoved) return copyAdvice(app, "To keep it, deploy the app with a volume there. ");
  const volumes = newVolumes(app, data);
  const source = app.owner?.type === "source" ? app.owner.name : undefined;
  if (app.isDockerfileApp) {
    const origin = source === undefined ? ({ type: "saved" } as const) : ({ type: "git", source } as const);
    const flags = volumes.flatMap(({ name, path }) => ["--volume", `${name}:${path}`]);
    return { advice: "To keep it, run:", command: settingCommand({ ...app, origin }, ...flags) };
  }
  const mounts = [...Map.groupBy(volumes, ({ service }) => service)].flatMap(([service, own]) => [
    ...[`  ${service}:`, "    volumes:"],
    ...own.map(({ name, path }) => `      - ${name}:${path}`),
  ]);
  const then = app.hasOnlySavedFiles ? "with Edit files in the app's Settings in the console" : "and deploy again";
  return {
    advice: `To keep it, add these lines to the Compose file, ${source === undefined ? then : "and push the change"}:`,
    command: ["services:", ...mounts, "volumes:", ...volumes.map(({ name }) => `  ${name}:`)].join("\n"),
  };
}

function listText({ services }: AdvisedApp, data: readonly OutsideData[]): string {
  const named = data.slice(0, maxNamed).map((one) => {
    const where = services.length > 1 ? ` in ${one.service}` : "";
    const until = one.expiresMs === undefined || one.isWaiting ? "" : ` until ${rfc3339(one.expiresMs).slice(0, 10)}`;
    const saved = one.containers > 1 ? `, saved${until}` : `, saved from a stopped container${until}`;
    return `${placeText(one)}${where}${one.isRunning ? "" : saved}`;
  });
  return [...named, ...(data.length > maxNamed ? [`${data.length - maxNamed} more`] : [])].join("; ");
}

/** Returns at most one notice for each next step. Dismissed data counts only once a volume can take it. */
export function adviseOn(app: AdvisedApp, data: readonly OutsideData[]): DataNotice[] {
  const notice = (code: DataNotice["code"], own: readonly OutsideData[], text: string, step: NextStep): DataNotice[] =>
    own.length === 0
      ? []
      : [{ code, paths: own.map(({ path }) => path), text: `${text}: ${listText(app, own)}`, ...step }];
  const inVolumes = data.filter((one) => partsInVolumes(app, one).includes(true));
  const outside = data.filter((one) => !isInVolume(app, one) && !one.isDismissed);
  const mountable = outside.filter(canBeMounted);
  const besideCode = outside.filter((one) => !canBeMounted(one));
  const loses = `${app.name} has data outside its volumes, which a new version does not get`;
  return [
    // This comes first, because the command for the others restarts the app with an empty database.
    ...notice(
      "DataBesideCode",
      besideCode,
      besideCode.some((one) => one.isRunning) ? loses : `${app.name} had data outside its volumes`,
      moveAdvice(app, besideCode),
    ),
    ...notice("DataOutsideVolumes", mountable, loses, keepAdvice(app, mountable)),
    ...notice("DataToRestore", inVolumes, `${app.name} has data from before its volume, which is not in it yet`, {
      advice: "To copy it into the volume, run:",
      command: appCommand("files", app, "--restore"),
    }),
  ];
}
