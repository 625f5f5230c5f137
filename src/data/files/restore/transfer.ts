/** Carries saved files from the node that has them to the node that has the volume. */
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import { readTar } from "../../../lib/tar.ts";
import { type AppScope, readFilesDownload } from "../operations.ts";
import { type Piece, type Placed, placeFilesOperation, stageFilesOperation, type Target } from "./operations.ts";
import type { DecidedStep, Step } from "./plan.ts";

/** Each batch reads the whole record of its set, so small batches would take quadratic time. */
const stepsPerCall = 5000;
/** A request between servers may have 4 MiB. */
const maxCallBytes = 3e6;
/** More than the JSON of a file without its path. */
const fileOverheadBytes = 300;
const piecesPerCall = 1000;
const pieceBytesPerCall = 1 << 20;
export const callTimeoutMs = 10 * 60_000;

export interface TransferContext {
  readonly nodeRpc: NodeRpcClient;
  readonly scope: AppScope;
  readonly signal: AbortSignal;
  readonly countGarbage?: ((bytes: number) => void) | undefined;
}

/** Splits `items` into lists with one key each, which fit into a call. */
export function* batchesOf<T>(
  items: readonly T[],
  keyOf: (item: T) => unknown,
  bytesOf: (item: T) => number,
  maxLength = Number.POSITIVE_INFINITY,
): Generator<[T, ...T[]]> {
  for (const group of Map.groupBy(items, keyOf).values()) {
    let batch: T[] = [];
    let bytes = 0;
    for (const item of group) {
      const itemBytes = bytesOf(item);
      if (batch.length > 0 && (batch.length === maxLength || bytes + itemBytes > maxCallBytes)) {
        yield batch as [T, ...T[]];
        [batch, bytes] = [[], 0];
      }
      batch.push(item);
      bytes += itemBytes;
    }
    yield batch as [T, ...T[]];
  }
}

export const jsonBytesOf = (value: unknown): number => Buffer.byteLength(JSON.stringify(value));

/** An upper bound for any request about the step. A path appears as the target, as a file, and as a journal's owner. */
function requestBytesOf(step: Step): number {
  const files = step.copies.flatMap((copy) => copy.files);
  const pathBytes = jsonBytesOf(step.path);
  const fileBytes = files.reduce((sum, { path }) => sum + fileOverheadBytes + pathBytes + jsonBytesOf(path), 0);
  return jsonBytesOf(targetOf(step)) + fileBytes;
}

export const stepBatchesOf = <T extends Step>(steps: readonly T[], keyOf: (step: T) => unknown) =>
  batchesOf(steps, keyOf, requestBytesOf, stepsPerCall);

/** If the service has no container, its files tell who it runs as. */
export function targetOf({ path, destination, copies }: Step): Target {
  const { uid = -1, gid = -1 } = copies[0]?.files[0] ?? {};
  return { path, user: destination.user ?? { uid, gid, supplementalGroups: [] } };
}

/** The steps have one destination and one source. `beforePlacing` can refuse once the files are staged. */
export async function transfer(
  { nodeRpc, scope, signal, countGarbage }: TransferContext,
  steps: readonly [DecidedStep, ...DecidedStep[]],
  beforePlacing: () => Promise<void>,
): Promise<Placed> {
  const [{ service, copy, destination }] = steps;
  const { node, mount } = destination;
  const limits = { signal, timeoutMs: callTimeoutMs };
  const paths = steps.flatMap((step) => step.copy.files.map(({ path }) => path));
  const indexes = new Map(paths.map((path, index) => [path, index]));
  const units = steps.map((step) => ({
    ...targetOf(step),
    replaces: step.replaces,
    files: step.copy.files.map((file) => ({
      ...file,
      path: step.path + file.path.slice(step.copy.files[0].path.length),
    })),
  }));
  const cleanUp = () =>
    nodeRpc.call(node, placeFilesOperation, { mount, scope, service, units: [] }, { timeoutMs: 30_000 });
  let pieces = [] as Piece[];
  let pendingBytes = 0;
  const flush = async () => {
    signal.throwIfAborted();
    // This call is not aborted, because the node would go on with it after the cleanup.
    await nodeRpc.call(node, stageFilesOperation, { mount, pieces }, { timeoutMs: 60_000 });
    countGarbage?.(pendingBytes);
    [pieces, pendingBytes] = [[], 0];
  };
  await cleanUp();
  try {
    const archive = await nodeRpc.stream(copy.set.node, readFilesDownload, { scope, id: copy.set.id, paths }, signal);
    for await (const { path, content } of readTar(archive)) {
      const file = indexes.get(`/${path}`) ?? -1;
      if (pieces.length >= piecesPerCall) await flush();
      pieces.push({ file, base64: "" });
      for await (const chunk of content) {
        pieces.push({ file, base64: Buffer.from(chunk).toString("base64") });
        pendingBytes += chunk.length;
        if (pendingBytes >= pieceBytesPerCall) await flush();
      }
    }
    await flush();
    await beforePlacing();
    return await nodeRpc.call(node, placeFilesOperation, { mount, scope, service, units }, limits);
  } catch (error) {
    await cleanUp().catch(() => undefined);
    throw error;
  }
}
