/** Checks that a fork fits beside what runs, so that it cannot bring a node under disk or memory pressure. */

import type { Item } from "../../cluster/inventory/item.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podResources } from "../../kinds/core/pod/resources.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { integerValue, tryParseQuantity } from "../../kinds/machinery/quantity.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import { fieldOf, listAt } from "../../lib/record.ts";
import { either, onlyCli, worded } from "../../wherry_api/deploy/wording.ts";
import { forecastPath } from "../../wherry_api/metrics/forecast.ts";
import { volumeSizesOperation } from "../volumes/listing/volume_sizes.ts";
import { readyNodes } from "../volumes/restore/group_node.ts";
import { prepareForFork } from "../volumes/restore/operations.ts";
import { spaceNeeded } from "../volumes/restore/space.ts";
import { type ForkContext, NoRoomForFork, withAdvice } from "./context.ts";

const measureTimeoutMs = 10 * 60_000;
/** A node evicts pods once its free space is below the smaller of these. */
const reservedBytes = 2 * 2 ** 30;
const reservedFraction = 0.15;

const bytesOf = (text: unknown): number => {
  const quantity = tryParseQuantity(String(text ?? "0"));
  return quantity === undefined ? 0 : integerValue(quantity);
};
const sum = (numbers: readonly number[]) => numbers.reduce((total, each) => total + each, 0);

/** Returns the sizes by item ID. An item that its node does not have is left out. */
export async function measure(
  { nodeRpc, signal }: ForkContext,
  items: readonly Item[],
  nodeOf: (item: Item) => string,
) {
  const sizes = new Map<string, number>();
  for (const [node, own] of Map.groupBy(items, nodeOf)) {
    // "PATH/." follows a symbolic link to a directory.
    const volumes = own.flatMap(({ id, volume, path }) =>
      volume
        ? [{ name: volume.metadata.name, path }]
        : [
            { name: id, path },
            { name: `${id}/.`, path: `${path}/.` },
          ],
    );
    const found = await nodeRpc.call(node, volumeSizesOperation, { volumes }, { signal, timeoutMs: measureTimeoutMs });
    for (const { id, volume } of own) {
      const bytes = found[`${id}/.`] ?? found[volume?.metadata.name ?? id];
      if (bytes !== undefined) sizes.set(id, bytes);
    }
  }
  return sizes;
}

export async function checkDiskSpace(context: ForkContext, needs: readonly { node: string; bytes: number }[]) {
  const { client, nodeRpc, signal } = context;
  for (const [name, own] of Map.groupBy(needs, ({ node }) => node)) {
    const { freeBytes } = await nodeRpc.call(name, prepareForFork, {}, { signal, timeoutMs: measureTimeoutMs });
    const capacity = bytesOf((await client.get(nodeKind, { name })).status.capacity?.["ephemeral-storage"]);
    const needed = spaceNeeded(sum(own.map(({ bytes }) => bytes)));
    const reserved = Math.min(reservedBytes, capacity * reservedFraction);
    if (freeBytes < needed + reserved)
      throw withAdvice(
        new NoRoomForFork(
          `the fork needs ${formatBytes(needed)} of disk space on node ${name}, which has ${formatBytes(freeBytes)} free, and must keep ${formatBytes(reserved)} for what runs there`,
        ),
        {
          fork: worded`. Free some space, leave a large mount out of the backups, or ${either("fork with --no-data", 'clear "Copy the data"')}`,
          rehearsal: ". Free some space, or leave a large mount out of the backups",
        },
      );
  }
}

/**
 * Expects the fork to use and request what the original's `pods` do now. Those in `tiedPods` have volumes, so their
 * copies run on the same nodes. Usage includes swap, and free swap on disk is room for it, but not for requests.
 */
export async function checkMemory(
  context: ForkContext,
  namespace: string,
  pods: readonly string[],
  tiedPods: readonly string[],
): Promise<void> {
  const { api, client } = context;
  // A node has no metrics for its first seconds. The requests are still checked then.
  const usageOf = async (path: string) => {
    const list = await api.json({ method: "GET", path: `/apis/metrics.k8s.io/v1beta1/${path}` }).catch(() => undefined);
    const bytes = (item: unknown) =>
      sum(
        [item, ...listAt(item, "containers")].flatMap((one) =>
          ["memory", "swap"].map((key) => bytesOf(fieldOf(one, "usage", key))),
        ),
      );
    return new Map(listAt(list, "items").map((item) => [fieldOf(item, "metadata", "name"), bytes(item)]));
  };
  const nodeUsage = await usageOf("nodes");
  const podUsage = await usageOf(`namespaces/${namespace}/pods`);
  const forecast = await api.json({ method: "GET", path: forecastPath }).catch(() => undefined);
  const swapRoom = new Map(
    listAt(forecast, "nodes").map((one) => [
      fieldOf(one, "name"),
      Number(fieldOf(one, "memory", "swapRoomBytes") ?? 0),
    ]),
  );
  const ready = await readyNodes(context);
  const nodes = (await client.listAll(nodeKind)).items.filter(({ metadata }) => ready.includes(metadata.name));
  const running = (await client.listAll(podKind)).items
    .filter(({ status }) => status.phase !== "Succeeded" && status.phase !== "Failed")
    .map(({ metadata, spec }) => {
      const request = podResources(spec, "requests").get("memory");
      const name = metadata.namespace === namespace ? metadata.name : "";
      return {
        name,
        node: spec.nodeName,
        requested: request ? integerValue(request) : 0,
        used: podUsage.get(name) ?? 0,
      };
    });
  for (const scope of [...nodes.map((node) => [node]), nodes]) {
    const names = scope.map(({ metadata }) => metadata.name);
    const present = running.filter(({ node = "" }) => names.includes(node));
    const copied = present.filter(({ name }) => (scope === nodes ? pods : tiedPods).includes(name));
    const allocatable = sum(scope.map(({ status }) => bytesOf(status.allocatable?.memory)));
    const taken = {
      used: sum(names.map((name) => (nodeUsage.get(name) ?? 0) - (swapRoom.get(name) ?? 0))),
      requested: sum(present.map((pod) => pod.requested)),
    };
    for (const measured of ["used", "requested"] as const) {
      const needed = sum(copied.map((pod) => pod[measured]));
      const free = Math.max(0, allocatable - taken[measured]);
      if (needed > free)
        throw withAdvice(
          new NoRoomForFork(
            `the fork needs about ${formatBytes(needed)} of memory, as the original has ${measured}, and only ${formatBytes(free)} is left on ${names.join(", ")}`,
          ),
          {
            fork: worded`. Stop an app or delete a fork${onlyCli(". To try it anyway, add --ignore-memory")}`,
            rehearsal: ". Stop an app or delete a fork",
          },
        );
    }
  }
}
