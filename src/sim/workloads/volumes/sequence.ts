/** Runs a randomized volume test on a cluster, and checks the invariants after each step. */
import { describeFields, type SequenceResult } from "../sequences.ts";
import { backUp, backUpOtherCluster, changeSchedule, passDays, restore, turnScheduleOff } from "./backup_operations.ts";
import type { VolumeTestCluster } from "./cluster.ts";
import { Model } from "./model.ts";
import type { Operation, Plan } from "./plan.ts";
import { drain, move, promote, restoreOlderDisk, rollBack, takeSnapshot } from "./replica_operations.ts";
import { claimNameOf } from "./shop.ts";
import { deleteAppAndCheckTrash, installApp, undelete } from "./trash_operations.ts";

export async function runSequence(cluster: VolumeTestCluster, { setup, operations }: Plan): Promise<SequenceResult> {
  const model = new Model(cluster, setup);
  const { violations, user } = model;
  const runSteps = async () => {
    user.transcript.push(describeFields(setup));
    await installApp(model);
    await model.check();
    if (setup.servers > 1 && setup.storage !== "local-path") await waitUntilReplicated(model);
    for (const [step, operation] of operations.entries()) {
      if (violations.hasFatalViolation) return;
      violations.step = step;
      user.transcript.push(`${step + 1}. ${describeFields(operation)}`);
      await perform(model, operation);
      await model.check();
    }
    if (violations.hasFatalViolation) return;
    violations.step = operations.length;
    user.transcript.push(`${operations.length + 1}. the faults end`);
    await model.recover();
    await model.check({ isLast: true });
  };
  await model.observeAppDuring(runSteps());
  return { violations: violations.found, transcript: user.transcript };
}

/** Waits until a second node has a replica with data, because most faults are only interesting after that. */
async function waitUntilReplicated(model: Model): Promise<void> {
  const isReplicated = async () => {
    const nodes = new Set((await model.copies.storedCopies()).map(({ node }) => node));
    return nodes.size > 1 && (await model.listVolumes()).every(({ replication }) => replication?.state === "Protected");
  };
  await model.until(isReplicated, 60_000, 1000);
}

async function perform(model: Model, operation: Operation): Promise<unknown> {
  const { cluster, app, faults, backups } = model;
  switch (operation.type) {
    case "write":
      return app.observe({ write: true });
    case "wait":
      return cluster.sleep(operation.seconds * 1000);
    case "backup":
      return backUp(model, operation);
    case "schedule":
      return changeSchedule(model, operation);
    case "schedule-off":
      return turnScheduleOff(model);
    case "days":
      return passDays(model, operation);
    case "delete":
      // Discard the copy of the pool that an earlier "copy-disk" step saved, so that a later "older-disk" step cannot
      // restore it. The copy would lack the volumes that are created when the application is installed again.
      model.savedPoolCopy = undefined;
      return deleteAppAndCheckTrash(model, operation);
    case "recreate":
      return installApp(model);
    case "undelete":
      return undelete(model, operation);
    case "restore":
      return restore(model, operation);
    case "snapshot":
      return takeSnapshot(model, operation);
    case "rollback":
      return rollBack(model, operation);
    case "move":
      return move(model, operation);
    case "drain":
      return drain(model, operation);
    case "promote":
      return promote(model);
    case "dump":
      return faults.setDump(operation.state);
    case "destination":
      // Inject a destination fault only after a complete backup exists. Until then, Wherry cannot tell an unmounted
      // destination from a new, empty directory.
      return backups.all.some((each) => backups.isComplete(each)) && faults.setDestination(operation.state);
    case "unreadable":
      return cluster.simulated?.setUnreadableVolume(
        model.volumeRows.find(({ claim }) => claim === claimNameOf(operation.volume))?.name,
      );
    case "other-cluster":
      return backUpOtherCluster(model);
    case "down":
      if (faults.downNode !== undefined) return;
      app.allowFailover();
      await faults.takeDown(model.nodeOf(operation.node), operation.outage);
      return cluster.nodes.length === 1 && faults.bringUp();
    case "up":
      return faults.bringUp();
    case "copy-disk": {
      const node = model.nodeOf(operation.node);
      const restorePool = model.isInstalled ? cluster.simulated?.snapshotPool(node) : undefined;
      model.savedPoolCopy = restorePool && { node, restorePool };
      return;
    }
    case "older-disk":
      return restoreOlderDisk(model);
    case "full-pool":
      await model.copies.allowTrashLossOn(model.nodeOf(operation.node));
      return faults.setFullPool(model.nodeOf(operation.node));
    case "taint":
      // Do not taint a node unless the application is running, because a stopped application may be in the middle of a
      // move to that node. `app.observe()` returns true if the application is running.
      return model.isHealthy && (await app.observe()) && faults.setTaintedNode(model.nodeOf(operation.node));
    case "recover":
      return model.recover();
  }
}
