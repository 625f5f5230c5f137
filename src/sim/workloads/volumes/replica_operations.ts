/**
 * Operations for the randomized volume tests. These operations use snapshots, or move the application to another node.
 * The holder is the node with a volume's primary copy, and the standby is the node with its replica. A version
 * identifies one write of the application's data.
 */
import type { Model } from "./model.ts";
import type { Operation } from "./plan.ts";
import { claimNameOf, namespace, noData } from "./shop.ts";
import { outputOf } from "./user.ts";

type OperationOf<Type> = Extract<Operation, { type: Type }>;

export async function takeSnapshot(model: Model, { volume }: OperationOf<"snapshot">): Promise<void> {
  const { cluster, user, copies, app, violations } = model;
  const name = `step${violations.step}`;
  const startedMs = cluster.nowMs();
  const { code } = await user.runAndRecord(`volume snapshot create ${claimNameOf(volume)} ${name} -n ${namespace}`);
  if (code === 0) copies.snapshots.push({ name, volume, versions: app.versionsSince(startedMs) });
}

export async function rollBack(model: Model, { pick, interrupt }: OperationOf<"rollback">): Promise<void> {
  const { snapshots } = model.copies;
  const chosen = snapshots.at(-1 - (pick % snapshots.length));
  if (chosen === undefined) return;
  const change = model.app.allowVersions(chosen.versions);
  const line = `volume rollback ${claimNameOf(chosen.volume)} ${chosen.name} -n ${namespace}`;
  if ((await model.runInterruptible(line, interrupt)).code === 0) model.app.expectApplied(change);
}

export async function move(model: Model, { volume, to, interrupt }: OperationOf<"move">): Promise<void> {
  await model.runInterruptible(
    `volume move ${claimNameOf(volume)} -n ${namespace} --to ${model.nodeOf(to)}`,
    interrupt,
  );
}

/** Drains the holder, and uncordons it afterwards. */
export async function drain(model: Model, { interrupt }: OperationOf<"drain">): Promise<void> {
  const { user, app, setup, violations } = model;
  const node = model.nodeOf("holder");
  const wasRunning = await app.observe();
  const wasUp = model.faults.downNode?.node !== node;
  const result = await model.runInterruptible(`drain ${node} --ignore-daemonsets --timeout 60s`, interrupt);
  const mustKeepRunning = wasRunning && wasUp && interrupt === undefined && setup.storage !== "local-path";
  if (mustKeepRunning && result.code !== 0 && !(await model.untilAppRuns(20_000)))
    violations.report("drain-stops-app", outputOf(result));
  // Retry, because the cluster may be electing a leader.
  await model.until(async () => (await user.run(`uncordon ${node}`)).code === 0, 60_000);
}

/**
 * Promotes the replica of each volume whose holder is powered off. Other outages are skipped, because the documentation
 * forbids promotion while the holder's pods may still be running.
 */
export async function promote(model: Model): Promise<void> {
  const { faults, user, app, copies, setup, cluster } = model;
  const poweredOffNode = faults.downNode?.outage === "power" ? faults.downNode.node : undefined;
  const isOnPoweredOffNode = async (claim: string) =>
    (await model.listVolumes()).some((row) => row.claim === claim && row.node === poweredOffNode);
  for (const claim of setup.volumes.map(claimNameOf)) {
    if (poweredOffNode === undefined || !(await isOnPoweredOffNode(claim))) continue;
    const isNodeNotReady = async () => (await user.run(`get node ${poweredOffNode}`)).stdout.includes("NotReady");
    await model.until(isNodeNotReady, 60_000, 3000);
    app.allowVersions([...(await copies.storedVersions()), noData]);
    const startedMs = cluster.nowMs();
    const { code, stdout } = await user.runAndRecord(`volume promote ${claim} -n ${namespace} --yes`);
    // The command prints the replica's age. Check that the promoted data is not older than the printed age.
    const [, minutes, seconds] = / is (?=\d)(?:(\d+)m)?(?:(\d+)s)? old/.exec(stdout) ?? [];
    if (code !== 0 || seconds === undefined || !(await model.untilAppRuns(5000))) continue;
    const reportedCopyTimeMs = startedMs - (Number(minutes ?? 0) * 60 + Number(seconds) + 2) * 1000;
    const [previousVersion = noData, promotedVersion = previousVersion] = app.history.versionsSince(startedMs);
    const versionsSinceReportedCopy = app.history.versionsSince(reportedCopyTimeMs);
    // If the printed age is correct, the promoted version was still the current version at `reportedCopyTimeMs` or
    // later. It then appears twice in `versionsSinceReportedCopy`: once from before the outage, and once from the
    // promotion.
    const isOlderThanReported =
      promotedVersion < previousVersion &&
      versionsSinceReportedCopy.filter((version) => version === promotedVersion).length < 2;
    if (isOlderThanReported)
      model.violations.report("copy-age-too-low", `write ${promotedVersion} was promoted: ${stdout}`);
  }
}

/** Cuts a node's power, and restarts it with the older disk contents that the `copy-disk` operation saved. */
export async function restoreOlderDisk(model: Model): Promise<void> {
  const { savedPoolCopy, faults, app, copies } = model;
  if (savedPoolCopy === undefined || faults.downNode !== undefined) return;
  app.allowFailover();
  await faults.takeDown(savedPoolCopy.node, "power");
  savedPoolCopy.restorePool();
  model.savedPoolCopy = undefined;
  await copies.recordDiskReplacement();
  // Allow the application to start with old data, because a node cannot know that its disk is outdated until it has
  // contacted the standby.
  app.allowVersions(await copies.storedVersions());
  await faults.bringUp();
}
