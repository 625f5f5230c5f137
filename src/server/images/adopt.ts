/** Makes the images that services run their exact images, without a restart. See apps/apply/images/DESIGN.md. */
import { recordedImagesIfUnchanged } from "../../apps/apply/workloads/pinned_images.ts";
import type { LiveObject } from "../../apps/model/objects/manifest.ts";
import { scheduledFor } from "../../apps/model/objects/usage.ts";
import { isPodReady } from "../../apps/model/objects/workload_status.ts";
import { containersOf, isKind, projectOf } from "../../apps/model/objects/workloads.ts";
import { imageIdOf, listWorkloads, podsOf } from "../../apps/model/releases/pods.ts";
import { type RestClient, resourcePath } from "../../client/rest/api_connection.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { fieldOf } from "../../lib/record.ts";
import { builtImagePrefix } from "../../wherry_api/deploy/built_images.ts";
import {
  annotatedImages,
  type ExactImage,
  exactImageOf,
  exactImagesAnnotation,
  imageNamesOf,
} from "../../wherry_api/deploy/exact_images.ts";
import { pinImage } from "./operations.ts";

const timeoutMs = 10_000;
/** Earlier entries stay, so that a rollback finds its old pods unchanged. */
const maxEntries = 20;

const unresolvedTagsOf = (object: unknown) =>
  imageNamesOf(object).filter((image) => !image.startsWith(builtImagePrefix) && !exactImageOf(object, image));

/** Throws if a service has to be tried again. */
export async function adoptImages(api: RestClient, nodeRpc: NodeRpcClient, namespace: string): Promise<void> {
  const { objects } = await listWorkloads(api, namespace);
  const workloads = objects.filter(
    (one) => projectOf(one) !== undefined && !isKind(one, "Pod") && !fieldOf(one.object, "metadata", "ownerReferences"),
  );
  const ownImage = async (workload: LiveObject, image: string) => {
    const known = exactImageOf(workload.object, image);
    const ran = known ? undefined : lastRunOf(objects, workload, image);
    return ran ? (await nodeRpc.call(ran.node, pinImage, { image, id: ran.id }, { timeoutMs })).exact : known;
  };
  const adopt = async (workload: LiveObject) => {
    const added: ExactImage[] = [];
    for (const image of unresolvedTagsOf(workload.object)) {
      // A scheduled command has the image of its service.
      const source = isKind(workload, "CronJob")
        ? workloads.find(
            ({ object }) =>
              object.kind !== "CronJob" &&
              containersOf(object).some(({ name }) => name === scheduledFor(workload.object)),
          )
        : workload;
      const exact = source && (await ownImage(source, image));
      if (exact !== undefined) added.push(exact);
    }
    await annotate(api, workload, added);
    const pods = podsOf(objects, workload);
    const adopted = [...added, ...annotatedImages(workload.object)];
    for (const pod of objects.filter(({ object }) => pods.includes(object)))
      await annotate(
        api,
        pod,
        adopted.filter(({ image }) => unresolvedTagsOf(pod.object).includes(image)),
      );
  };
  const results = workloads.map(adopt);
  await Promise.allSettled(results);
  await Promise.all(results);
}

/** Prefers a ready pod, because the other one of a stuck update has the image that does not work. */
function lastRunOf(objects: readonly LiveObject[], workload: LiveObject, image: string) {
  const name = containersOf(workload.object).find((one) => one.image === image)?.name ?? "";
  const running = podsOf(objects, workload)
    .filter(
      (pod) =>
        !pod.metadata?.deletionTimestamp && containersOf(pod).some((one) => one.name === name && one.image === image),
    )
    .sort((a, b) => Number(isPodReady(b)) - Number(isPodReady(a)))
    .map((pod) => ({ name, node: String(fieldOf(pod, "spec", "nodeName")), id: imageIdOf(pod, name) ?? "" }));
  return [...running, ...recordedImagesIfUnchanged(workload)].find(
    (one) => one.name === name && one.id.startsWith("sha256:"),
  );
}

async function annotate(api: RestClient, { kind, namespace, name, object }: LiveObject, added: readonly ExactImage[]) {
  if (added.length === 0) return;
  const text = JSON.stringify([...added, ...annotatedImages(object)].slice(0, maxEntries));
  const annotations = { [exactImagesAnnotation]: text };
  const { uid, resourceVersion } = object.metadata ?? {};
  // A CronJob's template can change without a restart, but a deploy may be writing it too.
  const body =
    kind.kind === "CronJob"
      ? { metadata: { resourceVersion }, spec: { jobTemplate: { spec: { template: { metadata: { annotations } } } } } }
      : { metadata: { uid, annotations } };
  await api.json({
    method: "PATCH",
    path: resourcePath(kind, namespace, name),
    contentType: "application/merge-patch+json",
    body,
  });
}
