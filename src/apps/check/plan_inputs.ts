/** Tells whether a plan was computed from the same files and options, so that a deploy need not compute it again. */
import { isDeepStrictEqual } from "node:util";
import { annotatedImages, templateOf } from "../../wherry_api/deploy/exact_images.ts";
import type { Bundle } from "../model/bundle.ts";
import { withExactImages } from "../model/objects/exact_images.ts";
import type { Manifest } from "../model/objects/manifest.ts";
import { isComposeWorkloadKind } from "../model/objects/workloads.ts";
import type { ClusterSnapshot } from "../plan/facts/plan.ts";
import type { PreviewOptions } from "../plan/facts/preview_types.ts";
import { liveObject } from "./dry_run.ts";

export interface PlanInputs {
  readonly bundle: Bundle;
  readonly options: PreviewOptions;
  /** What `options.only` has answered. A build can change that. */
  readonly selected: readonly boolean[];
  /** The selected workloads for which `options.mustRecreate` has answered true. */
  readonly recreated: readonly { readonly kind: string; readonly name: string }[];
}

export async function inputsOf(bundle: Bundle, options: PreviewOptions): Promise<PlanInputs> {
  const selected = bundle.manifests.map((one) => options.only?.(one) !== false);
  const recreated: { kind: string; name: string }[] = [];
  for (const [at, one] of bundle.manifests.entries())
    if (selected[at] && isComposeWorkloadKind(one.kind) && (await options.mustRecreate?.(one)))
      recreated.push({ kind: one.kind.kind, name: one.name });
  return { bundle, options, selected, recreated };
}

/** Whether both give the same plan for `observed`. Any difference counts unless it is known not to matter. */
export const areSameInputs = (a: PlanInputs, b: PlanInputs, observed: ClusterSnapshot): boolean =>
  isDeepStrictEqual(comparable(a, observed), comparable(b, observed));

function comparable({ bundle, options, ...answers }: PlanInputs, observed: ClusterSnapshot) {
  const manifests = bundle.manifests.map((one) =>
    keepsImages(one, observed) ? { ...one, exactImages: undefined, hasPulledImages: undefined } : one,
  );
  const values = Object.entries({ ...options, imageVolumes: [...(options.imageVolumes ?? [])] }).filter(
    ([name, value]) => value !== undefined && typeof value !== "function" && name !== "digest" && name !== "release",
  );
  return {
    ...answers,
    bundle: { ...bundle, manifests, hasNewImages: bundle.hasNewImages === true, withMovedTag: undefined },
    options: Object.fromEntries(values),
  };
}

/** Whether the workload has these exact images already. An apply that names none leaves those alone too. */
function keepsImages(manifest: Manifest, observed: ClusterSnapshot): boolean {
  if (manifest.exactImages === undefined) return true;
  const live = liveObject(observed, manifest);
  const next = withExactImages(manifest.object, manifest.exactImages, live);
  return isDeepStrictEqual(annotatedImages(templateOf(next)), annotatedImages(templateOf(live)));
}
