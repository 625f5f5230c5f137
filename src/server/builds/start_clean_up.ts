/** The leader's task that removes old images and build caches. A cluster without builds does not load their code. */

import { Informer } from "../../client/informer.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import type { Random } from "../../env/random.ts";
import { type ConfigMap, configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { childAbortController } from "../../lib/abort.ts";
import { imageListPrefix } from "../../wherry_api/deploy/built_images.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { PulledImageRetention } from "../images/retention.ts";
import type { CleanUpOptions } from "./clean_up.ts";

/** The wait after a change, in which the old pods stop and further changes are combined. */
const settleMs = 20_000;
/** The wait before a repeat doubles up to the maximum, which is also the interval without any change. */
const firstRetryMs = 30_000;
const maxWaitMs = 3_600_000;

/** `records` are the apps' deployment records. */
export async function runBuildCleanUp(
  options: CleanUpOptions & { readonly clock: Clock; readonly random: Random },
  records: Informer<ConfigMap>,
  signal: AbortSignal,
): Promise<void> {
  const { client, clock } = options;
  const pulled = new PulledImageRetention(options, records);
  const removeBuilt = async () => {
    const { items } = await client.listAll(configMapKind, { namespace: "kube-system" });
    let isDone = true;
    for (const { name } of items.map(({ metadata }) => metadata)) {
      if (!name.startsWith(imageListPrefix) || signal.aborted) continue;
      const { cleanUpNamespace } = await import("./clean_up.ts");
      isDone = (await cleanUpNamespace(options, name.slice(imageListPrefix.length), signal)) && isDone;
    }
    return isDone;
  };
  const loops = [removeBuilt, () => pulled.removeUnneeded(signal)].map((work) => repeat(clock, work, signal));
  const onChange = () => {
    for (const { wake } of loops) wake();
  };
  const namespaces = new Informer(namespaceKind, options);
  const nodes = new Informer(nodeKind, options);
  namespaces.on({ delete: onChange });
  nodes.on({ update: (node, old) => void (isNodeReady(node) && !isNodeReady(old) && onChange()) });
  records.on({ add: onChange, update: onChange, delete: onChange });
  await Promise.all([namespaces.run(signal), nodes.run(signal), ...loops.map(({ done }) => done)]);
}

/** Runs `work` after each `wake`, and again until it returns true. */
function repeat(clock: Clock, work: () => Promise<boolean>, signal: AbortSignal) {
  let changed = childAbortController(signal);
  const run = async () => {
    for (let waitMs = firstRetryMs; !signal.aborted;) {
      await sleep(clock, settleMs, signal);
      if (changed.signal.aborted) waitMs = firstRetryMs;
      changed.abort();
      changed = childAbortController(signal);
      const isDone = signal.aborted || (await work().catch(() => false));
      await sleep(clock, isDone ? maxWaitMs : waitMs, changed.signal);
      waitMs = Math.min(2 * waitMs, maxWaitMs);
    }
  };
  return { wake: () => changed.abort(), done: run() };
}
