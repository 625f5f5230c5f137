/** Plans and runs a restore on a server, with the server's rights. See "Restoring" in ../DESIGN.md. */

import { gapText } from "../../../apps/check/outside_data/advice.ts";
import type { DeployContext } from "../../../apps/model/api/context.ts";
import type { Client } from "../../../client/client.ts";
import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { storagePathsOverlap, writableStoragePaths } from "../../../kinds/core/pod/writable_data.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { readPathHolds } from "../../../node/volumes/path_holds.ts";
import { isDataFile } from "../../../wherry_api/storage/app_files.ts";
import type { FileListing } from "../../../wherry_api/storage/app_files_api.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { describePathHold } from "../../../wherry_api/storage/path_hold.ts";
import type { PlanRequest, RestorePlan, RestoreRequest } from "../../../wherry_api/storage/restore_files_api.ts";
import { readInventoryInput } from "../../volumes/groups/read_inventory.ts";
import { volumeRoomOperation } from "../../volumes/listing/volume_room.ts";
import { waitForReplacedVolumesOnStandbys } from "../../volumes/replication/wait_for_round.ts";
import { markRestoredOperation } from "../operations.ts";
import { destinationsOf } from "./mounts.ts";
import { inspectTargetsOperation } from "./operations.ts";
import {
  type Copy,
  type DecidedStep,
  decide,
  hasChangedSince,
  isInVolume,
  type Omission,
  planSteps,
  type Step,
  versionOf,
} from "./plan.ts";
import { withWritersStopped } from "./stop.ts";
import { withoutMixedStores } from "./stores.ts";
import {
  batchesOf,
  callTimeoutMs,
  jsonBytesOf,
  stepBatchesOf,
  type TransferContext,
  targetOf,
  transfer,
} from "./transfer.ts";

export interface RestoreContext extends TransferContext, Pick<DeployContext, "clock"> {
  readonly client: Client;
  listFiles(): Promise<FileListing>;
}

/** Owners restore right after the deploy that stopped the container. */
const savingWaitMs = 30_000;

const findDestinations = async ({ client, scope }: RestoreContext) =>
  destinationsOf(await readInventoryInput(client, scope.namespace), scope.app);

const filesText = (paths: readonly string[]) =>
  paths.length === 1 ? `${paths[0]}` : `${paths[0]} and ${paths.length - 1} more`;

const changedSince = "that copy was restored before, and has changed since. To go back to it, delete the file first";

const describeOmissions = (omissions: readonly Omission[]): RestorePlan["omissions"] =>
  [...Map.groupBy(omissions, ({ reason }) => reason)].map(([reason, group]) => ({
    text: `not restored: ${filesText([...new Set(group.map(({ path }) => path))])}, because ${reason ?? 'no volume has that path. "wherry status" says which volume to add, or how to use --move FROM=TO'}`,
    isFailure: reason !== undefined && reason !== changedSince,
  }));

export async function planRestore(context: RestoreContext, request: PlanRequest) {
  const { clock, nodeRpc, signal } = context;
  const deadlineMs = clock.monotonicMs() + savingWaitMs;
  let listing = await context.listFiles();
  const saving = () => listing.sets.filter(({ state }) => state === "saving");
  while (saving().length > 0 && clock.monotonicMs() < deadlineMs && !signal.aborted)
    listing = await sleep(clock, 500, signal).then(context.listFiles);
  const { steps: planned, omissions } = planSteps(listing.sets, request, await findDestinations(context));
  const inspected: Step[] = [];
  for (const batch of stepBatchesOf(planned, ({ destination }) => destination)) {
    const { node, mount } = batch[0].destination;
    const sizesOf = ({ copies }: Step) => copies.flatMap(({ files }) => files.map(({ bytes }) => bytes));
    const targets = batch.map((step) => ({ ...targetOf(step), sizes: sizesOf(step) }));
    const { found } = await nodeRpc
      .call(node, inspectTargetsOperation, { mount, targets }, { signal, timeoutMs: callTimeoutMs })
      .catch((error: unknown) => ({ found: batch.map(() => ({ files: [], problem: describeError(error) })) }));
    for (const [index, step] of batch.entries()) {
      const { files: existing = [], problem } = found[index] ?? {};
      if (problem === undefined) inspected.push({ ...step, existing });
      else omissions.push({ path: step.path, reason: problem });
    }
  }
  const unmixed = withoutMixedStores(inspected, request.from);
  const steps = unmixed.steps.filter((step) => !hasChangedSince(step));
  for (const { path } of unmixed.steps.filter(hasChangedSince)) omissions.push({ path, reason: changedSince });
  omissions.push(...unmixed.omissions);
  const saved = listing.sets.filter(({ state }) => state === "saved");
  const missing = [
    ...saved.flatMap(({ id, gaps, isPutBack }) =>
      gaps.flatMap((gap) => (gap.isData && !isPutBack ? `container ${id}: ${gapText(gap)}` : [])),
    ),
    ...listing.silentNodes.map(({ message }) => message),
    ...saving().map(({ id }) => `the container ${id} is still being saved. Run the command again later`),
  ].map((text) => ({ text, isFailure: true }));
  const hasData = saved.some(({ files = [] }) => files.some((file) => isDataFile(file) || file.isRestored));
  return { steps, hasData, omissions: [...missing, ...describeOmissions(omissions)] };
}

/** Throws if the volume is held, has moved, or has a writer left that a replacement would confuse. */
async function checkDestination(context: RestoreContext, { service, path, destination }: Step, replaces: boolean) {
  const { node, mount, storagePath } = destination;
  const now = (await findDestinations(context))(service, path) ?? "its volume is gone";
  if (typeof now === "string") throw new Error(now);
  if (now.node !== node || now.mount.path !== mount.path)
    throw new Error("its volume has moved. Run the command again");
  const hostPath = mount.name === undefined ? mount.path : undefined;
  for (const hold of await readPathHolds(context.client, node))
    if (hostPath && (isWithin(hostPath, hold.path) || isWithin(hold.path, hostPath)))
      throw new Error(describePathHold(hold));
  if (!replaces) return;
  const { items: pods } = await context.client.listAll(podKind, { fieldSelector: `spec.nodeName=${node}` });
  const isWritten = pods.some(
    ({ metadata, spec, status }) =>
      status.phase === "Running" &&
      (hostPath || metadata.namespace === context.scope.namespace) &&
      // A host's monitor mounts its root.
      storagePathsOverlap(
        writableStoragePaths(spec).filter((one) => one !== "host/"),
        [storagePath],
      ),
  );
  if (isWritten) throw new Error("a container that is no service of the app writes to its volume. Stop that first");
}

async function checkRoom({ nodeRpc, signal }: RestoreContext, steps: readonly DecidedStep[]): Promise<void> {
  for (const [{ node, mount }, group] of Map.groupBy(steps, ({ destination }) => destination)) {
    const bytes = group.reduce((sum, { copy }) => sum + versionOf(copy.files).bytes, 0);
    const { roomBytes = bytes } = await nodeRpc.call(node, volumeRoomOperation, mount, { signal, timeoutMs: 30_000 });
    if (roomBytes < bytes)
      throw new Error(
        `nothing was changed: the files need ${formatBytes(bytes)}, and the volume at ${mount.mountPath} has room for ${formatBytes(roomBytes)}. Free some space, or enlarge it`,
      );
  }
}

/** The other copies are marked too, so that the next restore does not offer them in place of the chosen one. */
async function mark({ nodeRpc, scope }: RestoreContext, steps: readonly DecidedStep[]): Promise<void> {
  const copies = steps.flatMap((step) =>
    [...step.copies, ...step.earlier].map((copy) => ({ ...copy, isDeclined: copy !== step.copy })),
  );
  // Each call rewrites a whole set's record, so it takes as many paths as fit.
  const bytesOf = ({ files }: Copy) => jsonBytesOf(files.map(({ path }) => path));
  for (const batch of batchesOf(copies, ({ set, isDeclined }) => `${set.id} ${isDeclined}`, bytesOf)) {
    const [{ set, isDeclined }] = batch;
    const paths = batch.flatMap(({ files }) => files.map(({ path }) => path));
    await nodeRpc.call(
      set.node,
      markRestoredOperation,
      { scope, id: set.id, paths, isDeclined },
      { timeoutMs: 30_000 },
    );
  }
}

/** The caller must hold the deploy lock. Returns whether a volume was written to. */
export async function restoreFiles(context: RestoreContext, deploy: DeployContext, request: RestoreRequest) {
  const say = (text: string) => deploy.report({ type: "progress", text });
  const decisions = new Map(request.decisions.map((one) => [one.service + one.path, one]));
  const { steps, omissions } = await planRestore(context, request);
  const failures: Omission[] = [];
  const decided = steps.flatMap((step) => {
    const one = decide(step, decisions.get(step.service + step.path));
    if (one === undefined)
      failures.push({ path: step.path, reason: "no copy was chosen, or its replacement was not confirmed" });
    return one ?? [];
  });
  const toCopy = decided.filter((step) => !isInVolume(step, step.copy));
  const copied: DecidedStep[] = [];
  const copyAll = async () => {
    for (const batch of stepBatchesOf(
      toCopy,
      ({ copy, service, destination }) => `${copy.set.id} ${service} ${destination.mount.mountPath}`,
    )) {
      const check = () =>
        checkDestination(
          context,
          batch[0],
          batch.some(({ replaces }) => replaces),
        );
      try {
        const { problems, keptAs } = await transfer(context, batch, check);
        const kept = `the replaced files are kept with the saved ones, as ${keptAs}, and expire like them. To undo the replacement, restore with --from ${keptAs}`;
        if (keptAs !== undefined) await deploy.report({ type: "note", code: "ReplacedFilesKept", text: kept });
        // A move that began meanwhile may have missed the files.
        await check();
        copied.push(...batch.filter(({ path }) => problems[path] === undefined));
        if (copied.length > 0 && batch.at(-1) !== toCopy.at(-1))
          await say(`copied ${copied.length} of ${toCopy.length} files`);
        failures.push(...Object.entries(problems).map(([path, reason]) => ({ path, reason })));
      } catch (error) {
        failures.push(...batch.map(({ path }) => ({ path, reason: describeError(error) })));
        if (context.signal.aborted) return;
      }
    }
  };
  await checkRoom(context, toCopy);
  try {
    if (toCopy.length > 0) await withWritersStopped(deploy, context.scope, toCopy, context.signal, copyAll);
  } finally {
    const volumes = new Map(
      copied.flatMap(({ destination: { mount, node } }) => (mount.name ? [[mount.name, node]] : [])),
    );
    const replaced = [...volumes].map(([volumeName, holder]) => ({ volumeName, holder }));
    // After a failover this throws, so the files stay unmarked.
    for (const text of await waitForReplacedVolumesOnStandbys(context, "restore", replaced)) await say(text);
    await mark(context, [...decided.filter((step) => isInVolume(step, step.copy)), ...copied]);
  }
  for (const [container, group] of Map.groupBy(copied, ({ copy }) => copy.set.id))
    await say(`restored ${filesText(group.map(({ path }) => path))} from ${container}`);
  if (decided.length > toCopy.length)
    await say(
      `already in a volume: ${filesText(decided.filter((step) => isInVolume(step, step.copy)).map(({ path }) => path))}`,
    );
  for (const { text, isFailure } of [...omissions, ...describeOmissions(failures)])
    await deploy.report(
      isFailure ? { type: "error", code: "RestoreFailed", text } : { type: "note", code: "NotInVolume", text },
    );
  return copied.length > 0;
}
