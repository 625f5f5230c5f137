/** The questions before a command discards data outside volumes. See "Discarding" in data/files/DESIGN.md. Pure. */
import { appCommand } from "../../../health/diagnosis/command_text.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { type AppData, isWithin, type OutsideData } from "../../../wherry_api/storage/app_files_api.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import { hazard } from "../../plan/facts/comparison.ts";
import { type AdvisedApp, adviseOn, placeText } from "./advice.ts";
import type { Look } from "./look.ts";

/** A service whose containers a command replaces. */
export interface ReplacedService {
  readonly name: string;
  /** If it does not, the files of its last container still wait for its next start. */
  readonly isServing: boolean;
}

/**
 * Returns the outermost places with data that the services have now, and that their owner has not dismissed. Each
 * includes the places in it, because allowing its loss allows theirs.
 */
export function currentDataOf({ data }: AppData, services: readonly ReplacedService[]): OutsideData[] {
  const isCurrent = ({ service, isRunning, isWaiting }: OutsideData) =>
    services.some(({ name, isServing }) => name === service && (isRunning || (isWaiting && !isServing)));
  const current = data.filter((one) => isCurrent(one) && !one.isDismissed && !one.isFromStart);
  const covers = (outer: OutsideData, inner: OutsideData) =>
    outer !== inner && outer.service === inner.service && !outer.isBesideCode && isWithin(inner.path, outer.path);
  const withInner = (outer: OutsideData): OutsideData => {
    const all = [outer, ...current.filter((one) => covers(outer, one))];
    return {
      ...outer,
      ...(all.length > 1 && { parts: [...new Set(all.flatMap((one) => one.parts ?? one.path))] }),
      kinds: [...new Set(all.flatMap(({ kinds }) => kinds))],
      count: all.reduce((sum, { count }) => sum + count, 0),
      bytes: all.reduce((sum, { bytes }) => sum + bytes, 0),
    };
  };
  return current.filter((one) => !current.some((other) => covers(other, one))).map(withInner);
}

function fateOf({ app, retentionMs }: Look, { service }: OutsideData): string {
  const { loss } = app.changed?.find((one) => one.service === service) ?? {};
  return loss === undefined
    ? `They would be saved for ${humanDuration(retentionMs)}`
    : `Some would be lost permanently: ${loss}. To get a copy, run: ${appCommand("files", app, "--to", `${app.name}-files`)}`;
}

const restoreAfterwards =
  "The volume cannot start with them. To get them into it, go ahead anyway, and when the app has started, run:";

/** `outcome` completes "and ...". `app` has the mounts that the command would leave. */
export function discardHazards(look: Look, app: AdvisedApp, data: readonly OutsideData[], outcome: string): Hazard[] {
  const notices = adviseOn(app, data);
  return data.map((one) => {
    const { code, advice = "", command = "" } = notices.find(({ paths }) => paths.includes(one.path)) ?? {};
    // A restore reads only saved files, and a running container has none yet.
    const step = code === "DataToRestore" ? restoreAfterwards : advice;
    const separator = command.includes("\n") ? "\n" : " ";
    const remedy = `${step}${separator}${command}`.replaceAll("\n", "\n    ");
    const message = `${one.service} has written ${placeText(one)} outside its volumes, and ${outcome}. ${fateOf(look, one)}`;
    return { ...hazard("data", [one.service, one.path], message, remedy), dismisses: one.path };
  });
}

/** The question if the service would get a volume that has an earlier copy of `one`, which may have changed since. */
export function twoCopiesHazard(look: Look, one: OutsideData, volume: string): Hazard {
  const message = `${one.service} has written ${placeText(one)} outside its volumes, and would get the volume ${volume} there. An earlier release has run with a copy in that volume, which may therefore have other writes. The new container would start without the current files. ${fateOf(look, one)}`;
  const remedy = `To go on with the current files, give the volume another name: ${volume} then stays as it is. To go on with the volume's files, confirm this deploy. You can then add the current files with: ${appCommand("files", look.app, "--restore")}`;
  return { ...hazard("data", [one.service, one.path], message, remedy), dismisses: one.path };
}
