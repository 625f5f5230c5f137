/** The leader's task that adopts the apps' images, and keeps them on all servers. Its work is loaded on demand. */
import { Informer } from "../../client/informer.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import type { ConfigMap } from "../../kinds/core/config_map.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { childAbortController } from "../../lib/abort.ts";
import { builtImagePrefix } from "../../wherry_api/deploy/built_images.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { exactImageOf } from "../../wherry_api/deploy/exact_images.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import type { SpreadOptions } from "./spread.ts";

type Options = SpreadOptions & { readonly api: RestClient; readonly clock: Clock; readonly random: Random };

/** The wait after a failure doubles up to the maximum, which is also the interval without any change. */
const firstRetryMs = 2000;
const maxWaitMs = 600_000;
const adoptBatchMs = 50;
const spreadBatchMs = 1000;

/** `records` are the apps' deployment records. */
export async function keepImages(options: Options, records: Informer<ConfigMap>, signal: AbortSignal): Promise<void> {
  const { api, nodeRpc, log } = options;
  const nodes = new Informer(nodeKind, options);
  const pods = new Informer(podKind, { ...options, select: { labelSelector: composeProjectLabel } });
  const namespaces = new Set<string>();
  const spreading = repeat(
    options,
    spreadBatchMs,
    signal,
    async () => nodes.list().length < 2 || (await import("./spread.ts")).spreadImages(options, signal),
  );
  // A separate loop, because a copy can take minutes.
  const adopting = repeat(options, adoptBatchMs, signal, async () => {
    for (const namespace of [...namespaces]) {
      namespaces.delete(namespace);
      await (await import("./adopt.ts")).adoptImages(api, nodeRpc, namespace).then(spreading.wake, (error: unknown) => {
        namespaces.add(namespace);
        log.debug("cannot record the images of an app; retrying", { namespace, error: describeError(error) });
      });
    }
    return namespaces.size === 0;
  });
  const check = ({ metadata }: Observed<Pod | ConfigMap>) => {
    namespaces.add(metadata.namespace ?? "");
    adopting.wake();
  };
  const onPod = (pod: Observed<Pod>) => {
    const { containerStatuses = [], initContainerStatuses = [] } = pod.status;
    const started = [...containerStatuses, ...initContainerStatuses].filter(({ imageID }) => imageID);
    if (started.some(({ image }) => !image?.startsWith(builtImagePrefix) && !exactImageOf(pod, image))) check(pod);
  };
  pods.on({ add: onPod, update: onPod });
  records.on({ add: check, update: check });
  nodes.on({
    add: spreading.wake,
    update: (node, old) => void (isNodeReady(node) && !isNodeReady(old) && spreading.wake()),
  });
  await Promise.all([nodes.run(signal), pods.run(signal), spreading.done, adopting.done]);
}

/** Runs `work` after each `wake`, and again until it returns true. */
function repeat({ clock }: Options, batchMs: number, signal: AbortSignal, work: () => Promise<boolean>) {
  let woken = childAbortController(signal);
  const run = async () => {
    for (let failures = 0; !signal.aborted;) {
      await sleep(clock, batchMs, signal);
      woken.abort();
      woken = childAbortController(signal);
      failures = signal.aborted || (await work().catch(() => false)) ? 0 : failures + 1;
      await sleep(
        clock,
        failures === 0 ? maxWaitMs : Math.min(firstRetryMs * 2 ** (failures - 1), maxWaitMs),
        woken.signal,
      );
    }
  };
  return { wake: () => woken.abort(), done: run() };
}
