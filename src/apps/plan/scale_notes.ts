/** Says when a deploy undoes a manual scale, or makes replicas share their data. */

import { type Scalable, scaleWarning } from "../../health/diagnosis/app_settings/scale_warning.ts";
import { fieldOf } from "../../lib/record.ts";
import { stoppedKey } from "../../wherry_api/deploy/compose_label.ts";
import { type Note, noteOf } from "../../wherry_api/deploy/note.ts";
import { objectName } from "../compose/project/names.ts";
import { isKind } from "../model/objects/workloads.ts";
import { lastApplied } from "../model/patch/last_applied.ts";
import type { Comparison } from "./facts/comparison.ts";

const replicasOf = (workload: unknown) => Number(fieldOf(workload, "spec", "replicas"));

export function scaleNotes({ observed, bundle, manifestsToApply, liveOf, options }: Comparison): Note[] {
  const keyIn = (values: object | null | undefined, name: string) =>
    Object.keys(values ?? {}).find((service) => objectName(service) === name);
  return manifestsToApply.flatMap((manifest) => {
    const { name, object } = manifest;
    const live = liveOf(manifest)?.object;
    const next = replicasOf(object);
    const now = live ? Number(live.metadata?.annotations?.[stoppedKey] ?? replicasOf(live)) : 1;
    if (!isKind(manifest, "Deployment", "StatefulSet") || Number.isNaN(next) || next === now) return [];
    const isSaved = keyIn(bundle.definition?.settings.scale, name) !== undefined;
    // Safe cast: a workload with a saved scale comes from the converter.
    const current = { ...object, spec: Object.assign({}, object.spec, { replicas: now }) } as Scalable;
    const claims = observed.objects.flatMap((one) =>
      isKind(one, "PersistentVolumeClaim") ? [one.object as Scalable] : [],
    );
    const risk = isSaved ? scaleWarning(current, next, claims) : undefined;
    const warning = risk === undefined ? undefined : noteOf`RiskyScale: ${risk}`;
    // `compose up --scale` looks like a number that has left the files, so any return to the default is named too.
    const wasManual = live && (now !== replicasOf(lastApplied(live)) || (next === 1 && now > 1 && !isSaved));
    if (!wasManual || keyIn(options.settingsChange?.scale, name)) return warning ?? [];
    const command = bundle.owner?.type === "source" ? `source set ${bundle.owner.name}` : "deploy";
    const advice = bundle.project ? `use: wherry ${command} --scale ${name}=${now}` : "set replicas in its manifest";
    const note = noteOf`ScaleReset: ${name} was scaled to ${now} replicas, and this deploy sets it back to ${next}. To keep ${now}, ${advice}`;
    return [note, warning ?? []].flat();
  });
}
