/** The operations of the randomized volume tests that delete and undelete the application. */
import type { Model } from "./model.ts";
import type { Operation } from "./plan.ts";
import { claimNameOf, namespace, noData, type Version } from "./shop.ts";
import { type Deletion, outputOf } from "./user.ts";

type OperationOf<Type> = Extract<Operation, { type: Type }>;

/** Deletes the application, and waits until its volumes are gone. */
export async function uninstallApp(model: Model, scope: OperationOf<"delete">["scope"]): Promise<void> {
  const { user, setup, app } = model;
  const claims = setup.volumes.map(claimNameOf);
  if (scope === "namespace") await user.runOrReport(`delete namespace ${namespace}`);
  else {
    await user.runOrReport(`delete ${setup.kind.toLowerCase()} db -n ${namespace} --ignore-not-found`);
    await user.runOrReport(`delete pvc ${claims.join(" ")} -n ${namespace} --ignore-not-found`);
  }
  const isGone = async () => {
    const { stdout } = await user.run("get pv -o jsonpath={.items[*].spec.claimRef.name}");
    return !claims.some((claim) => stdout.includes(claim));
  };
  if (!(await model.until(isGone, 120_000, 500))) model.violations.report("command-hangs", "a deleted volume remains");
  app.clear();
  model.removalCount++;
  model.isInstalled = false;
  model.volumeRows = [];
}

export async function deleteAppAndCheckTrash(model: Model, { scope }: OperationOf<"delete">): Promise<void> {
  const { app, copies, backups, violations } = model;
  // Skip this operation unless the application is installed and running. If the application or the cluster is
  // unhealthy, try to recover it first.
  if (!model.isInstalled || !((model.isHealthy && (await app.observe())) || (await model.recover()))) return;
  const startedMs = model.cluster.nowMs();
  await uninstallApp(model, scope);
  const version = app.history.versionsSince(startedMs).findLast((each) => each !== noData) ?? noData;
  backups.pinLastGoodBackup(version);
  copies.deletedSnapshots.set(version, copies.snapshots);
  copies.snapshots = [];
  if (!(await listUndeleteChoices(model)).some((each) => each.version === version))
    violations.report("deleted-data-not-listed", `the trash does not list write ${version} of all volumes`);
}

export async function installApp(model: Model): Promise<void> {
  if (model.isInstalled || !model.faults.areNodesHealthy) return;
  await model.user.runOrReport("apply -f -", { input: model.manifests.all });
  model.isInstalled = true;
}

/** A version of the application's data that can be restored from the trash. */
interface UndeleteChoice {
  readonly version: Version;
  /** The trash entries to undelete: a single entry if the namespace was deleted, otherwise one entry per claim. */
  readonly deletions: readonly Deletion[];
}

/** Returns the data versions for which the trash lists all of the application's volumes, newest first. */
async function listUndeleteChoices({ user, copies, setup }: Model): Promise<UndeleteChoice[]> {
  const trashEntries = (await user.trash()) ?? [];
  const found: { readonly deletion: Deletion; readonly volume: string; readonly version: Version }[] = [];
  for (const deletion of trashEntries)
    for (const volume of setup.volumes) {
      const version = await copies.versionInTrash(deletion, volume);
      if (version !== undefined) found.push({ deletion, volume, version });
    }
  const byVersion = Map.groupBy(found, ({ version }) => version);
  const results = [...byVersion].flatMap(([version, entries]) => {
    const deletionPerVolume = setup.volumes.flatMap(
      (volume) => entries.find((each) => each.volume === volume)?.deletion ?? [],
    );
    return deletionPerVolume.length < setup.volumes.length
      ? []
      : [{ version, deletions: [...new Set(deletionPerVolume)] }];
  });
  return results.sort((one, other) => other.version - one.version);
}

export async function undelete(model: Model, { pick, interrupt }: OperationOf<"undelete">): Promise<void> {
  const { user, app, copies, setup, violations, isInstalled } = model;
  const choices = model.isHealthy ? await listUndeleteChoices(model) : [];
  const chosen = choices[pick % choices.length];
  if (chosen === undefined) return;
  const { version, deletions } = chosen;
  const sameNameDeletions = ((await user.trash()) ?? []).filter(({ name }) => name === deletions[0]?.name);
  const needsId = app.replacementCount > 1 || model.removalCount > 1 || sameNameDeletions.length > 1;
  const change = app.allowVersions([version]);
  model.backups.unpin([version]);
  // Stop the application first, because the claims are undeleted one at a time and it must not see a mix of versions.
  const workload = `${setup.kind.toLowerCase()} db -n ${namespace}`;
  if (isInstalled && deletions.length > 1) {
    await user.runOrReport(`delete ${workload}`);
    await model.until(async () => !(await app.observe()), 30_000);
  }
  if (!isInstalled && deletions[0]?.kind !== "namespace")
    await user.runOrReport("apply -f -", { input: model.manifests.base });
  copies.snapshots = [];
  for (const { id, kind, name } of deletions) {
    const command = `undelete ${kind} ${name} -n ${namespace}${isInstalled ? " --replace" : ""}`;
    const commandWithId = `${command} --id ${id}`;
    let result = await model.runInterruptible(needsId ? commandWithId : command, interrupt);
    await model.faults.bringUp();
    if (result.code !== 0 && interrupt === undefined)
      violations.report("undelete-refused", `wherry ${command}: ${outputOf(result)}`);
    if (result.code !== 0) result = await model.runInterruptible(commandWithId);
    // An interrupted command may have done all of its work, so that there is nothing left to undelete.
    const isListed = async () => (await listUndeleteChoices(model)).some((each) => each.version === version);
    if (result.code === 0 || (interrupt !== undefined && !(await isListed()))) continue;
    violations.report("undelete-refused", `wherry ${commandWithId}: ${outputOf(result)}`);
    return uninstallApp(model, "claims");
  }
  app.expectApplied(change);
  copies.snapshots = copies.deletedSnapshots.get(version) ?? [];
  if ((await user.run(`get ${workload}`)).code !== 0)
    await user.runOrReport("apply -f -", { input: model.manifests.workload });
  model.isInstalled = true;
}
