import type { Client } from "../../client/client.ts";
import type { OperationHandlers } from "../../cluster/rpc/operation.ts";
import {
  describeImageOperation,
  fetchImagesOperation,
  replaceImageOperation,
} from "../../data/volumes/groups/images.ts";
import type { ImagePrefetcher, PrefetchState } from "../../node/images/prefetcher.ts";
import { readPullCredentials } from "../../node/pod/sources.ts";

/** `prefetcher` resolves when the kubelet exists, which is after the handlers must be registered. */
export function servePrefetch(handlers: OperationHandlers, client: Client, prefetcher: Promise<ImagePrefetcher>): void {
  handlers.handle(fetchImagesOperation, async ({ images, from, isFromDown, waitMs, skipsBackOff = false }) => {
    const states = await Promise.all(
      images.map(async ({ pullSecrets, isOptional, ...wanted }): Promise<PrefetchState> => {
        const owner = {
          metadata: { namespace: wanted.namespace },
          spec: { imagePullSecrets: pullSecrets.map((name) => ({ name })) },
        };
        const credentials = () => readPullCredentials(client, owner, wanted.image);
        const state = await (await prefetcher).ensure(
          { ...wanted, from, isFromDown, credentials },
          waitMs,
          skipsBackOff,
        );
        return isOptional ? { isFetching: false, problem: undefined } : state;
      }),
    );
    const troubled = states.filter(({ problem }) => problem !== undefined);
    return {
      ...(troubled.find(({ isRecentFetch }) => !isRecentFetch) ?? troubled[0]),
      isFetching: states.some(({ isFetching }) => isFetching),
    };
  });
  handlers.handle(describeImageOperation, async ({ image }) => ({
    identity: await (await prefetcher).describe(image),
  }));
  handlers.handle(replaceImageOperation, async ({ image, from }) => ({
    problem: await (await prefetcher).replace(image, from),
  }));
}
