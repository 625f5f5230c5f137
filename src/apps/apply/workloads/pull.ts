/**
 * Pre-pulls a workload's new images while its old pods still run. The pull is triggered by creating a short-lived "pull
 * pod". This way, the deploy needs no access to the node, and the pull uses the workload's own credentials. The pull
 * pod mounts nothing, and runs nothing from the image.
 */

import { resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject } from "../../../client/rest/object.ts";
import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { storagePathsOverlap, writableStoragePaths } from "../../../kinds/core/pod/writable_data.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { canonicalJson } from "../../../lib/json/fields.ts";
import { fieldOf } from "../../../lib/record.ts";
import { helperLabel, imagePulledReason, imagePullLabel } from "../../../wherry_api/deploy/compose_label.ts";
import {
  type PulledImage,
  parsePulledImage,
  registryUnavailableReason,
  strictPull,
} from "../../../wherry_api/deploy/pulled_image.ts";
import { builtImagePrefix } from "../../builds/image_name.ts";
import { liveObject } from "../../check/dry_run.ts";
import { escapeVariableReferences } from "../../compose/service/environment.ts";
import { type DeployContext, DeployError, type ErrorMessage } from "../../model/api/context.ts";
import { describeRbacDenial } from "../../model/api/failure_text.ts";
import { deleteObject } from "../../model/api/objects.ts";
import { waitForObject } from "../../model/api/wait.ts";
import { withExactImages } from "../../model/objects/exact_images.ts";
import { type ContainerStatus, mainStatusesOf, nodeNameOf, phaseOf } from "../../model/objects/fields.ts";
import type { LiveObject, Manifest, Target } from "../../model/objects/manifest.ts";
import { isOwnedBy, type PodTemplate, podTemplateOf, writableVolumeKeys } from "../../model/objects/usage.ts";
import { isPodReady } from "../../model/objects/workload_status.ts";
import { type Container, containersOf, findByKindAndName } from "../../model/objects/workloads.ts";
import type { ClusterSnapshot } from "../../plan/facts/plan.ts";

type Spec = PodTemplate["spec"];

const pollMs = 250;
const startTimeoutMs = 30_000;
const pullTimeoutMs = 15 * 60_000;
const maxNodes = 10;
const pullFailureReasons = /^(ErrImagePull|ImagePullBackOff|ErrImageNeverPull|InvalidImageName|RegistryUnavailable)$/;
/**
 * The resource settings to try for the pull pod, in order. Small explicit values come first, because a ResourceQuota
 * may require them. The fallback sets none, because a LimitRange may reject those values as too small.
 */
const resourceChoices = [{ requests: { cpu: "1m", memory: "8Mi" }, limits: { cpu: "250m", memory: "32Mi" } }, {}];

const placementOf = (spec: Spec | undefined) => canonicalJson([spec?.nodeSelector, spec?.affinity?.nodeAffinity]);

/**
 * An image could not be pulled. "unavailable" includes a rate limit, and "rejected" a wrong login or an unknown tag.
 */
export class RegistryError extends DeployError {
  readonly image: string;
  readonly reason: "unavailable" | "rejected" | "notAsked";

  constructor(message: ErrorMessage, { image, reason }: Pick<RegistryError, "image" | "reason">) {
    super(message, reason === "rejected" ? "WrongImage" : "RegistryAway");
    this.image = image;
    this.reason = reason;
  }
}

/** The images that one node has pulled, by container. */
export interface NodePull {
  readonly node: unknown;
  readonly images: ReadonlyMap<string, PulledImage | undefined>;
}

/**
 * Pulls the workload's new images. Throws if an image cannot be pulled. If the pull pod is not admitted or does not
 * start, at most reports a note.
 */
export async function pullImages(context: DeployContext, manifest: Manifest, observed: ClusterSnapshot): Promise<void> {
  const live = liveObject(observed, manifest);
  const oldImages = containersOf(live ?? {}).map(({ image }) => image);
  const pulled = (manifest.hasPulledImages && manifest.exactImages?.map(({ image }) => image)) || [];
  const containers = containersOf(manifest.object).filter(({ image }) => ![...oldImages, ...pulled].includes(image));
  const results = await pullContainerImages(context, manifest, containers, observed.objects);
  const skipReason = results.find((result) => typeof result === "string");
  if (skipReason === undefined || live === undefined || live.kind === "Job") return;
  const text = `${imageList(containers)} is pulled only when ${manifest.name} is replaced: ${skipReason}`;
  await context.report({ type: "note", code: "PullSkipped", text });
}

const imageList = (containers: readonly Container[]) => [...new Set(containers.map(({ image }) => image))].join(", ");

/** Returns each node's result, or the reason why it could not attempt the pull. Throws if an image cannot be pulled. */
export async function pullContainerImages(
  context: DeployContext,
  manifest: Manifest,
  containers: readonly Container[],
  objects: readonly LiveObject[],
  isStrict = false,
): Promise<(NodePull | string)[]> {
  const live = findByKindAndName(objects, manifest.kind.kind, manifest.namespace, manifest.name)?.object;
  const [spec, oldSpec] = [manifest.object, live ?? {}].map((object) => podTemplateOf(object)?.spec);
  if (spec === undefined || containers.length === 0) return [];
  if (
    !containers.every(
      ({ image, imagePullPolicy }) => image?.startsWith(builtImagePrefix) || imagePullPolicy === "Never",
    )
  )
    await context.report({ type: "progress", text: `pulling ${imageList(containers)} for ${manifest.name}` });
  const nodes =
    live === undefined || placementOf(spec) === placementOf(oldSpec)
      ? nodesWithReadyOldPods(spec, manifest, live, objects)
      : [];
  const pulls = (nodes.length === 0 ? [undefined] : nodes).map((node) =>
    withPod(context, manifest, { ...spec, containers }, node, { isStrict }, (path) => awaitPull(context, path)),
  );
  await Promise.allSettled(pulls);
  return Promise.all(pulls);
}

/** Runs a command in the workload's new image, with no mounts or variables. Returns its exit code, if it has run. */
export async function runInImage(
  context: DeployContext,
  manifest: Manifest,
  command: readonly string[],
  objects: readonly LiveObject[],
): Promise<number | undefined> {
  const spec = podTemplateOf(manifest.object)?.spec;
  if (spec === undefined) return undefined;
  const live = findByKindAndName(objects, manifest.kind.kind, manifest.namespace, manifest.name)?.object;
  const [node] = nodesWithReadyOldPods(spec, manifest, live, objects);
  let code: unknown;
  await withPod(context, manifest, spec, node, { command }, (_, pod) =>
    waitForObject(context, pod, 2 * startTimeoutMs, (one) => {
      code = mainStatusesOf(one)[0]?.state?.terminated?.exitCode;
      return one === undefined || code !== undefined;
    }),
  );
  return typeof code === "number" ? code : undefined;
}

/**
 * Returns the nodes that run a ready pod of the old version. The new pods usually run on the same nodes, because the
 * volumes are there. If the workload does not exist yet, for example because it was renamed, any pod that writes to the
 * same volumes counts as an old pod.
 */
function nodesWithReadyOldPods(
  spec: Spec,
  { namespace }: Manifest,
  live: AnyObject | undefined,
  objects: readonly LiveObject[],
): string[] {
  const isOld = (pod: AnyObject) =>
    live === undefined
      ? storagePathsOverlap(writableVolumeKeys(pod), writableStoragePaths(spec))
      : isOwnedBy(pod, live);
  const names = objects
    .filter((one) => one.kind.kind === "Pod" && one.namespace === namespace && isOld(one.object))
    .filter(({ object }) => isPodReady(object))
    .map(({ object }) => String(nodeNameOf(object)));
  return [...new Set(names)].slice(0, maxNodes);
}

/** With a command, the pod runs its image instead of only pulling it. */
type PodTask = { readonly isStrict?: boolean; readonly command?: readonly string[] };

/** Runs a pull pod on `node`. Returns the result of `wait`, or the reason why the pod could not be created. */
async function withPod<T>(
  context: DeployContext,
  { namespace, name, exactImages }: Manifest,
  spec: Spec,
  node: string | undefined,
  task: PodTask,
  wait: (path: string, pod: Target) => Promise<T>,
): Promise<T | string> {
  const { api } = context;
  let skipReason = "";
  for (const resources of resourceChoices) {
    const body = withExactImages(pullPodManifest(name, spec, node, resources, task), exactImages);
    let pod: AnyObject;
    try {
      pod = anyObject(await api.json({ method: "POST", path: resourcePath(podKind, namespace), body, warn: () => {} }));
    } catch (error) {
      if (!(error instanceof StatusError) || error.code >= 500) throw error;
      skipReason ||= describeRbacDenial(error) ?? describeError(error);
      continue;
    }
    const target = { kind: podKind, namespace, name: pod.metadata?.name ?? "" };
    try {
      return await wait(resourcePath(podKind, namespace, target.name), target);
    } finally {
      // If this fails, the pod garbage collector deletes the pod.
      await deleteObject(api, target, { grace: 0 }).catch(() => undefined);
    }
  }
  return skipReason;
}

/** The pod that pulls the images. It meets the restricted level of Pod Security. */
function pullPodManifest(
  workload: string,
  spec: Spec,
  nodeName: string | undefined,
  resources: object,
  { isStrict, command }: PodTask,
): AnyObject {
  const { serviceAccountName, imagePullSecrets, tolerations, nodeSelector, affinity } = spec;
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      generateName: `pull-${workload.slice(0, 40)}-`,
      labels: { [helperLabel]: "true", ...(!command && { [imagePullLabel]: isStrict ? strictPull : "true" }) },
    },
    spec: {
      ...(nodeName === undefined ? { nodeSelector, affinity: { nodeAffinity: affinity?.nodeAffinity } } : { nodeName }),
      serviceAccountName,
      imagePullSecrets,
      tolerations,
      restartPolicy: "Never",
      activeDeadlineSeconds: pullTimeoutMs / 1000,
      terminationGracePeriodSeconds: 1,
      automountServiceAccountToken: false,
      enableServiceLinks: false,
      securityContext: { runAsNonRoot: true, runAsUser: 65_534, seccompProfile: { type: "RuntimeDefault" } },
      containers: spec.containers.map(({ name, image, imagePullPolicy }) => ({
        name,
        image,
        imagePullPolicy,
        command: command?.map(escapeVariableReferences) ?? ["/wherry-only-pulls-this-image"],
        resources,
        securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ["ALL"] } },
      })),
    },
  };
}

/** Waits for the pull pod. Returns its result, or the reason why the pull was not attempted. Throws if it fails. */
async function awaitPull({ api, clock, signal }: DeployContext, path: string): Promise<NodePull | string> {
  const startMs = clock.monotonicMs();
  for (;;) {
    const pod = await findObject(api, path);
    if (pod === undefined) return "its pull was cancelled";
    const statuses = mainStatusesOf(pod);
    const waitingField = (status: ContainerStatus, key: "reason" | "message") => status.state?.waiting?.[key] ?? "";
    const failed = statuses.find((status) => pullFailureReasons.test(waitingField(status, "reason")));
    if (failed !== undefined) {
      const image = failed.image;
      const reason = waitingField(failed, "reason") === registryUnavailableReason ? "unavailable" : "rejected";
      throw new RegistryError(`${image} cannot be pulled: ${waitingField(failed, "message")}`, { image, reason });
    }
    const elapsedMs = clock.monotonicMs() - startMs;
    if (elapsedMs >= pullTimeoutMs)
      throw new Error(`its image was not pulled within ${pullTimeoutMs / 60_000} minutes`);
    const isPulled = (status: ContainerStatus) =>
      status.imageID || waitingField(status, "reason").startsWith(imagePulledReason);
    const result: NodePull = {
      node: nodeNameOf(pod),
      images: new Map(statuses.map((one) => [one.name, parsePulledImage(waitingField(one, "message"))])),
    };
    if (statuses.length > 0 && statuses.every(isPulled)) return result;
    if (/^(Succeeded|Failed)$/.test(String(phaseOf(pod)))) {
      const message = fieldOf(pod, "status", "message");
      return typeof message === "string" ? message : result;
    }
    if (statuses.length === 0 && elapsedMs >= startTimeoutMs) return "no server has started its pull";
    await sleep(clock, elapsedMs < 5000 ? pollMs : 4 * pollMs, signal);
    signal?.throwIfAborted();
  }
}
