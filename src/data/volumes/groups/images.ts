/** Asks a node to have the images of a group's workloads ready. */
import { z } from "zod";
import type { Workload } from "../../../cluster/inventory/workloads.ts";
import type { NodeRpcClient, Operation } from "../../../cluster/rpc/operation.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { ExactImage, exactImageOf } from "../../../wherry_api/deploy/exact_images.ts";

const FetchImagesRequest = z.object({
  images: z.array(
    z.object({
      image: z.string(),
      exact: z.optional(ExactImage),
      namespace: z.string(),
      pullSecrets: z.array(z.string()),
      neverPulls: z.boolean().optional(),
      alwaysPulls: z.boolean().optional(),
      /** Such an image is fetched too, but is no obstacle if that fails. */
      isOptional: z.boolean().optional(),
    }),
  ),
  /** The node that runs the images now. */
  from: z.string().optional(),
  /** Spares the node the wait for an answer from `from`. */
  isFromDown: z.boolean().optional(),
  waitMs: z.number().min(0).max(3_600_000),
  skipsBackOff: z.boolean().optional(),
});
export type FetchImagesRequest = z.infer<typeof FetchImagesRequest>;

/** `problem` completes the sentence "node n2 ...". */
const FetchImagesResult = z.object({
  problem: z.string().optional(),
  isRecentFetch: z.boolean().optional(),
  isFetching: z.boolean(),
});
export type FetchImagesResult = z.infer<typeof FetchImagesResult>;

/** Starts to fetch the images that the node lacks, and reports the state after `waitMs` at the latest. */
export const fetchImagesOperation: Operation<FetchImagesRequest, FetchImagesResult> = {
  name: "images-fetch",
  allowed: "admins",
  request: FetchImagesRequest,
  result: FetchImagesResult,
};

/** Points the node's tag at the image that has this tag on the node `from`. */
export const replaceImageOperation: Operation<{ image: string; from: string }, { problem?: string | undefined }> = {
  name: "image-replace",
  allowed: "admins",
  request: z.object({ image: z.string(), from: z.string() }),
  result: z.object({ problem: z.string().optional() }),
};

const DescribeImageResult = z.object({
  identity: z
    .object({
      id: z.string(),
      content: z.string().optional(),
      architecture: z.string().optional(),
      isPulled: z.boolean(),
    })
    .optional(),
});

/** Identifies the image that has this name on the node, so that a standby can compare its own. */
export const describeImageOperation: Operation<{ image: string }, z.infer<typeof DescribeImageResult>> = {
  name: "image-describe",
  allowed: "admins",
  request: z.object({ image: z.string() }),
  result: DescribeImageResult,
};

export function imagesOf(workloads: readonly Workload[]): FetchImagesRequest["images"] {
  const images = workloads.flatMap(({ namespace, spec, isIdle, pod, annotations }) =>
    [
      ...[...(spec.initContainers ?? []), ...spec.containers].map((one) => [one.image, one.imagePullPolicy]),
      ...(spec.volumes ?? []).map(({ image }) => [image?.reference, image?.pullPolicy]),
    ].flatMap(([image, policy]) =>
      image === undefined
        ? []
        : {
            image,
            exact: exactImageOf({ metadata: { annotations } }, image),
            namespace,
            pullSecrets: (spec.imagePullSecrets ?? []).flatMap(({ name }) => name ?? []),
            neverPulls: policy === "Never",
            alwaysPulls: policy === "Always",
            isOptional: isIdle || pod?.metadata.deletionTimestamp !== undefined,
          },
    ),
  );
  return [...new Map(images.map((one) => [JSON.stringify(one), one])).values()];
}

/** How long a call may take beyond its `waitMs`. */
const responseMarginMs = 3000;

/** A user without the right fetches nothing, and gets no problem. Throws if the node does not respond. */
export async function fetchImagesOn(
  nodeRpc: NodeRpcClient,
  node: string,
  request: FetchImagesRequest,
): Promise<FetchImagesResult> {
  if (request.images.length === 0) return { isFetching: false };
  try {
    const options = { timeoutMs: request.waitMs + responseMarginMs };
    const { problem, ...state } = await nodeRpc.call(node, fetchImagesOperation, request, options);
    return { ...state, problem: problem && `node ${node} ${problem}` };
  } catch (error) {
    if (isForbidden(error)) return { isFetching: false };
    throw error;
  }
}
