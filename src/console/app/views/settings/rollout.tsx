/** Changes that replace an app's pods, and their confirmation dialogs. */
import { type Scalable, scaleWarning } from "../../../../health/diagnosis/app_settings/scale_warning.ts";
import { fetchJson } from "../../api.ts";
import { changeRequestOf, type Resource, resourceOf, type Target } from "../../model/actions.ts";
import type { App } from "../../model/apps.ts";
import { pathOf } from "../../model/paths.ts";
import {
  type Patch,
  recreateStrategyPatch,
  rolloutTimingOf,
  volumesSharedDuringRollout,
  type Workload,
} from "../../model/settings/workload.ts";
import { confirmAction, Notice } from "../../ui/index.ts";
import { createAll, type NewObject, readWorkload, updateWorkload } from "./requests.ts";
import { strings } from "./strings.ts";

interface Rollout {
  /** Builds the patch from the latest workload. May throw EditConflict. */
  readonly patch: (latest: Workload) => Patch;
  /** The objects to create before the patch is applied. */
  readonly objects?: readonly NewObject[];
  /**
   * The confirmation dialog to show. If omitted, a dialog appears only if old and new pods would write to the same
   * volume.
   */
  readonly confirmation?: { readonly title: string; readonly text: string; readonly confirmLabel: string };
  /** Runs after the user has confirmed, and before the change is applied. */
  readonly beforeApply?: () => Promise<void>;
}

/**
 * Asks for confirmation if needed, and applies the change. The result says when the change takes effect, such as "now"
 * or "nextStart". It is undefined if the user cancels.
 */
export async function rollOut(app: App, { patch, objects = [], confirmation, beforeApply }: Rollout) {
  const workload = await readWorkload(app);
  // Build the patch now and discard it, so that a conflict is thrown before anything is created.
  patch(workload);
  const volumes = volumesSharedDuringRollout(workload);
  let usesRecreate = volumes.length > 0;
  if (confirmation !== undefined || usesRecreate) {
    const text = (
      <>
        {confirmation && <p>{confirmation.text}</p>}
        {usesRecreate && (
          <>
            <Notice tone="warning">{strings.sharedVolumeWarning.text(volumes)}</Notice>
            <label class="choice">
              <input
                type="checkbox"
                defaultChecked
                onChange={({ currentTarget }) => (usesRecreate = currentTarget.checked)}
              />
              {strings.sharedVolumeWarning.useRecreate}
            </label>
          </>
        )}
      </>
    );
    const { title = strings.restart.title(app.name), confirmLabel = strings.saveAndRestart } = confirmation ?? {};
    if (!(await confirmAction({ title, text, confirmLabel, buttonStyle: "primary" }))) return undefined;
  }
  await beforeApply?.();
  const patchWithStrategy = (latest: Workload) => ({
    spec: { ...patch(latest).spec, ...(usesRecreate && recreateStrategyPatch) },
  });
  await createAll(app.namespace, objects, () => updateWorkload(app, patchWithStrategy));
  return rolloutTimingOf(workload);
}

export function restartPatch(app: App): Patch {
  // Safe cast: a restart is a merge patch of the spec.
  return changeRequestOf({ verb: "restart", at: new Date().toISOString() }, resourceOf(app.typeName), app)
    .body as Patch;
}

const maxWarnings = 5;

/**
 * Asks for confirmation if adding replicas would endanger data. Returns true if scaling may proceed, and false if the
 * user cancels.
 */
export async function confirmScale({ groupVersion, plural }: Resource, targets: readonly Target[], replicas: number) {
  if (replicas <= 1) return true;
  const warnings: string[] = [];
  for (const [namespace, selected] of Map.groupBy(targets, (target) => target.namespace)) {
    const list = async (path: string) => (await fetchJson<{ readonly items?: Scalable[] }>(path)).items ?? [];
    const claims = await list(pathOf("v1", "persistentvolumeclaims", namespace)).catch(() => []);
    for (const workload of await list(pathOf(groupVersion, plural, namespace))) {
      const isSelected = selected.some(({ name }) => name === workload.metadata?.name);
      const warning = isSelected ? scaleWarning(workload, replicas, claims) : undefined;
      if (warning !== undefined) warnings.push(`${warning}.`);
    }
  }
  if (warnings.length === 0) return true;
  const omittedNote = warnings.length > maxWarnings ? [strings.run.moreWarnings(warnings.length - maxWarnings)] : [];
  const text = [...warnings.slice(0, maxWarnings), ...omittedNote].join("\n\n");
  return confirmAction({ title: strings.run.scaleTitle, text, confirmLabel: strings.run.scaleAnyway });
}
