/** The leader's task that removes old built images and caches. A cluster without builds does not load that code. */

import { Informer } from "../../client/informer.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import type { Random } from "../../env/random.ts";
import { type ConfigMap, configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { childAbortController } from "../../lib/abort.ts";
import { imageListPrefix } from "../../wherry_api/deploy/built_images.ts";
import type { CleanUpOptions } from "./clean_up.ts";

/** The wait after a change, in which the old pods stop and further changes are combined. */
const settleMs = 20_000;
/** The wait before a repeat doubles up to the maximum, which is also the interval without any change. */
const [firstRetryMs, maxWaitMs] = [30_000, 3_600_000];

/** `records` are the apps' deployment records. */
export async function runBuildCleanUp(
  options: CleanUpOptions & { readonly clock: Clock; readonly random: Random },
  records: Informer<ConfigMap>,
  signal: AbortSignal,
): Promise<void> {
  const { client, clock } = options;
  let changed = childAbortController(signal);
  const onChange = () => changed.abort();
  const namespaces = new Informer(namespaceKind, options);
  namespaces.on({ delete: onChange });
  records.on({ add: onChange, update: onChange, delete: onChange });
  const cleanUp = async () => {
    const { items } = await client.listAll(configMapKind, { namespace: "kube-system" });
    let isDone = true;
    for (const { name } of items.map(({ metadata }) => metadata)) {
      if (!name.startsWith(imageListPrefix) || signal.aborted) continue;
      const { cleanUpNamespace } = await import("./clean_up.ts");
      isDone = (await cleanUpNamespace(options, name.slice(imageListPrefix.length), signal)) && isDone;
    }
    return isDone;
  };
  const watching = namespaces.run(signal);
  for (let waitMs = firstRetryMs; !signal.aborted; ) {
    await sleep(clock, settleMs, signal);
    if (changed.signal.aborted) waitMs = firstRetryMs;
    changed.abort();
    changed = childAbortController(signal);
    const isDone = signal.aborted || (await cleanUp().catch(() => false));
    await sleep(clock, isDone ? maxWaitMs : waitMs, changed.signal);
    waitMs = Math.min(2 * waitMs, maxWaitMs);
  }
  await watching;
}
