/** Copies the apps' images to every server that can run them. */

import { builtImagesIn } from "../../apps/builds/image_name.ts";
import { copyImage } from "../../apps/builds/operations.ts";
import type { Client } from "../../client/client.ts";
import { callAll } from "../../cluster/rpc/call_all.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { readImagesInUse, type UsedImage } from "../../data/volumes/backup/images_in_use.ts";
import { readInventoryInput } from "../../data/volumes/groups/read_inventory.ts";
import { describeError, type Log } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { imageCopyProblemAnnotation } from "../../wherry_api/deploy/exact_images.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { isNodeUnreachable } from "../rpc/node_link.ts";
import { findImages } from "./operations.ts";

export interface SpreadOptions {
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  readonly log: Log;
  serverNames(): readonly string[];
}

const findTimeoutMs = 30_000;
const copyTimeoutMs = 30 * 60_000;

/** The images of apps. A plain workload's tag means whatever its registry has. */
export const isSpreadImage = ({ name, exact }: UsedImage) => exact !== undefined || builtImagesIn(name)[0] === name;

/** Returns false if a server may still lack an image that another node has. */
export async function spreadImages({ client, nodeRpc, log, serverNames }: SpreadOptions, signal: AbortSignal) {
  const { items: nodes } = await client.listAll(nodeKind);
  const architectures = new Map(nodes.map(({ metadata, status }) => [metadata.name, status.nodeInfo?.architecture]));
  const images = (await readImagesInUse(client, await readInventoryInput(client))).filter(isSpreadImage);
  const problems = new Map(
    nodes.map(({ metadata }) => [metadata.name, metadata.annotations?.[imageCopyProblemAnnotation]]),
  );
  if (images.length === 0 && !problems.values().some(Boolean)) return true;
  const names = nodes.filter(isNodeReady).map(({ metadata }) => metadata.name);
  const answers = await Array.fromAsync(
    callAll(nodeRpc, names, findImages, { images }, { timeoutMs: findTimeoutMs, signal }),
  );
  const isServer = (node: string) => serverNames().includes(node);
  // Agents come last, because they are trusted less.
  const copies = answers
    .flatMap((answer) => (answer.ok ? answer.result.map((one) => ({ ...one, node: answer.nodeName })) : []))
    .sort((a, b) => Number(isServer(b.node)) - Number(isServer(a.node)));
  let isDone = answers.every(({ ok }) => ok);
  const fill = async (server: string) => {
    let problem: string | undefined;
    for (const { name: image, exact } of images) {
      const holders = copies.filter(
        ({ name, node }) => name === image && architectures.get(node) === architectures.get(server),
      );
      const [source] = holders;
      if (source === undefined || holders.some(({ node }) => node === server) || signal.aborted) continue;
      // Versions before 0.2.1 named an image by its ID if its inspection was empty. Only a server may say what it has.
      const content = exact && !exact.architecture && isServer(source.node) ? source.content : undefined;
      const request = { image, from: source.node, layers: source.layers, content };
      const copy = async (limits = { timeoutMs: copyTimeoutMs, signal }) => {
        if (exact) await nodeRpc.call(server, findImages, { images: [{ name: image, exact }], settles: true }, limits);
        await nodeRpc.call(server, copyImage, request, limits);
      };
      await copy().catch((error: unknown) => {
        isDone = false;
        // The whole digest would let a reader of the Node run a private image.
        const text = `${exact?.image ?? image}: ${describeError(error)}`.replace(/([0-9a-f]{12})[0-9a-f]{20,}/g, "$1");
        // A server that restarts, as each does when it has joined, would keep the warning until its next copy ends.
        if (!isNodeUnreachable(error, server)) problem ??= text.slice(0, 500);
        if (!signal.aborted)
          log.warn("cannot copy an image to a server; retrying", { image, server, error: describeError(error) });
      });
    }
    if (signal.aborted || problem === problems.get(server)) return;
    const metadata = { annotations: { [imageCopyProblemAnnotation]: problem ?? null } };
    await client.patch(nodeKind, { name: server }, "application/merge-patch+json", { metadata });
  };
  await Promise.all(names.filter(isServer).map(fill));
  return isDone;
}
