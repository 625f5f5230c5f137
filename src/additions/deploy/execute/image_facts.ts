/**
 * Learns what a plan needs to know about images from a registry: whether a tag with `pull_policy: always` has moved,
 * and whether a new image still has the VOLUME paths that hold a service's data. It asks with pull pods, so it needs no
 * access to the nodes.
 */
import { describeError } from "../../../env/log.ts";
import { fieldOf } from "../../../lib/record.ts";
import { builtImagePrefix } from "../../builds/image_name.ts";
import { cleanPath } from "../../compose/volumes/identity.ts";
import { type DeployContext, DeployError } from "../context.ts";
import { type CheckedPlan, liveObject } from "../dry_run.ts";
import { podsOwnedBy } from "../plan/exited.ts";
import type { PreviewOptions } from "../preview_types.ts";
import { containersOf, isComposeWorkloadKind } from "../record/workloads.ts";
import { imageIdOf } from "../releases/pods.ts";
import { pullContainerImages } from "./pull.ts";

/** Returns the options for the final check. Throws DeployError if an image that is always pulled cannot be pulled. */
export async function withImageFacts<Options extends PreviewOptions>(
  context: DeployContext,
  { observed, plan, isComposeProject }: CheckedPlan,
  options: Options,
): Promise<Options> {
  if (!isComposeProject || !options.refreshesServices) return options;
  const imageVolumes = new Map<string, readonly string[]>();
  const outdated = new Set<string>();
  const manifests = plan.steps.flatMap((step) => (step.type === "apply" ? step.manifest : []));
  for (const manifest of manifests.filter(({ kind }) => isComposeWorkloadKind(kind))) {
    const pods = podsOwnedBy(observed, liveObject(observed, manifest) ?? {}).map(({ object }) => object);
    for (const container of containersOf(manifest.object)) {
      const { name, image = "", imagePullPolicy } = container;
      const before = observed.record?.services.find((one) => one.name === name);
      if (before === undefined || image.startsWith(builtImagePrefix)) continue;
      const [isNew, isAlwaysPulled] = [before.image !== image, imagePullPolicy === "Always" && !image.includes("@")];
      const runningPods = isAlwaysPulled && !isNew ? pods.filter((pod) => imageIdOf(pod, name) !== undefined) : [];
      const mayLoseVolume =
        before.mounts.some(({ backing }) => backing.type === "imageVolume") &&
        (isNew || isAlwaysPulled || (await options.mustRecreate?.(manifest)));
      if (runningPods.length === 0 && !mayLoseVolume) continue;
      const results = await pullContainerImages(context, manifest, [container], observed).catch((error: unknown) => {
        context.signal?.throwIfAborted();
        // A new image may need credentials that this deploy has yet to apply. The plan's own pull reports a failure.
        if (runningPods.length === 0) return [];
        throw new DeployError(`nothing was changed, because ${describeError(error)}`);
      });
      for (const result of results) {
        const pulled = typeof result === "string" ? undefined : result.images.get(name);
        if (typeof result !== "string" && pulled !== undefined) {
          imageVolumes.set(name, pulled.volumes.map(cleanPath));
          const podsOnNode = runningPods.filter((pod) => fieldOf(pod, "spec", "nodeName") === result.node);
          if (podsOnNode.some((pod) => imageIdOf(pod, name) !== pulled.id)) outdated.add(manifest.name);
        } else if (runningPods.length > 0) {
          const cause = typeof result === "string" ? result : "its node runs an earlier release of Wherry";
          const text = `${name} is not checked for a newer ${image}: ${cause}. To replace it anyway, use: wherry compose up -d --force-recreate`;
          await context.report({ type: "note", text });
        }
      }
    }
  }
  const mustRecreate: PreviewOptions["mustRecreate"] = async (one) =>
    (await options.mustRecreate?.(one)) || outdated.has(one.name);
  return { ...options, imageVolumes, mustRecreate };
}
