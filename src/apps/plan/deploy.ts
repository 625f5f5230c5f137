/**
 * Plans a deploy without doing any I/O. The plan contains the steps, the hazards (risky changes that the user must
 * confirm) and the deployment record to store afterwards. See "The plan" in ../DESIGN.md.
 */

import { dnsAliasesOf } from "../../kinds/core/service/annotations.ts";
import { type Note, noteOf } from "../../wherry_api/deploy/note.ts";
import type { Bundle } from "../model/bundle.ts";
import { openRoutesOf } from "../model/objects/exposure.ts";
import type { LiveObject } from "../model/objects/manifest.ts";
import { keyOf, type Manifest, refOf } from "../model/objects/manifest.ts";
import { belongsToAny } from "../model/objects/usage.ts";
import { isKind, projectOf, targetKey } from "../model/objects/workloads.ts";
import { planContinuousBackup, withContinuousBackup } from "./databases/continuous_backup.ts";
import { planVersions } from "./databases/versions.ts";
import { type Comparison, serviceChanges } from "./facts/comparison.ts";
import { leftoversOf, whyNotPruned } from "./facts/leftovers.ts";
import type { ClusterSnapshot, KeptObject, Plan, PlanOptions } from "./facts/plan.ts";
import { isPastReleaseCommand } from "./facts/release_command.ts";
import { withKeptRestrictions } from "./facts/restricted_routes.ts";
import { addedDatabaseHazards, droppedWorkloads } from "./hazards/added_services.ts";
import { dataHazards, reusedVolumeNotes } from "./hazards/data.ts";
import { volumeOnOtherNodeHazards } from "./hazards/data_node.ts";
import { changedLogins } from "./hazards/database_passwords.ts";
import { droppedTableHazards } from "./hazards/dropped_tables.ts";
import { emptiedValueHazards } from "./hazards/emptied_values.ts";
import { endedForkHazards } from "./hazards/ended_fork.ts";
import { planExposures } from "./hazards/exposures.ts";
import { firewallHazards } from "./hazards/firewall.ts";
import { hostAccessHazards } from "./hazards/host_access.ts";
import { missingConfigHazards, routedServiceHazards } from "./hazards/in_use.ts";
import { ownerHazards } from "./hazards/owner.ts";
import { restoredRestrictionNotes } from "./hazards/protection_changes.ts";
import { planRelayChange } from "./hazards/relay.ts";
import { removedRestrictionNotes, restrictionHazards } from "./hazards/restriction.ts";
import { templateDomainHazards } from "./hazards/template_domains.ts";
import { unfinishedSetups } from "./hazards/unfinished_setup.ts";
import { planDataHandover } from "./hazards/writer.ts";
import { oneOffHazardsForDeploy } from "./hazards/writer_one_off.ts";
import { planPortHandover } from "./hazards/writer_ports.ts";
import { runningStepHazards } from "./hazards/writer_step.ts";
import { withoutIpv6Default } from "./ipv6_default.ts";
import { newNotes } from "./new_notes.ts";
import { nextRecord } from "./next_record.ts";
import { planLocalPorts } from "./ports/local_ports.ts";
import { removalSteps } from "./removal_steps.ts";
import { restoredVariableNotes } from "./restored_variable_notes.ts";
import { sharedVolumeNotes, updateOrderNotes, updateOrderProblems, withRollingUpdates } from "./rolling_updates.ts";
import { scaleNotes } from "./scale_notes.ts";
import { orderedSteps, withUpgradesFirst } from "./steps.ts";
import { bindMountNotes, hiddenCodeNotes, movedCopyNotes, tooLargeProblems } from "./volumes/bind_mounts.ts";
import { withExistingClaimSettings } from "./volumes/claim_settings.ts";
import { planFailover } from "./volumes/failover.ts";
import { reuseExistingVolumes } from "./volumes/reuse_volumes.ts";
import { withStorageOfServices } from "./volumes/scheduled_commands.ts";
import { withSyncWritesTurnedOff } from "./volumes/sync_writes.ts";

/** Plans how to deploy a bundle (a set of manifests and settings) to the observed cluster. */
export function planDeploy(observed: ClusterSnapshot, originalBundle: Bundle, options: PlanOptions = {}): Plan {
  // The `only` filter must see the original manifests, because the planner renames claims. A rewritten manifest keeps
  // its `originalObject`.
  const chosen = new Set(
    originalBundle.manifests.filter((one) => options.only?.(one) !== false).map((one) => one.originalObject),
  );
  const isApplied = ({ originalObject }: Manifest) => chosen.has(originalObject);
  const { bundle, notes, changedClasses, versions, ports } = fitToCluster(observed, originalBundle, options, isApplied);
  const comparison = compare(observed, bundle, options, isApplied);
  const upgrades = versions.flatMap(({ upgrade }) => upgrade ?? []);
  // Leftovers are the app's live objects that are not in the new files. They are removed automatically, except
  // for `orphans`, which are removed only on request.
  const leftovers = leftoversOf(comparison);
  const { superseded, obsoleteServicesAndIngresses, obsoleteSchedules, oldEnvSecrets, orphans } = leftovers;

  // Nothing runs a removed release command again, so its failure would count against the app's health forever.
  const dropped = [...droppedWorkloads(comparison), ...orphans.filter(isPastReleaseCommand)].map(
    ({ object }) => object,
  );
  const prunable = orphans.filter(
    (one) => (options.prunes || belongsToAny(one.object, dropped)) && whyNotPruned(comparison, one) === undefined,
  );
  const removalPlan = removalSteps(
    observed,
    [...superseded, ...obsoleteServicesAndIngresses, ...obsoleteSchedules, ...prunable, ...oldEnvSecrets],
    comparison.manifestsToApply,
  );
  const deleteSteps = removalPlan.steps.filter((step) => step.type === "delete");
  const pruned = prunable.filter((one) => deleteSteps.some(({ target }) => target === one));
  // A handover lists the old objects that must be deleted before new workloads can use their data or ports.
  const handovers = [planDataHandover(comparison, leftovers, pruned), planPortHandover(comparison, leftovers, pruned)];
  const blocking = handovers.flatMap(({ objectsToDeleteFirst }) => objectsToDeleteFirst);
  const steps = withUpgradesFirst(orderedSteps(comparison, leftovers, deleteSteps, blocking), upgrades);
  const deleted = steps.flatMap((step) => (step.type === "delete" ? [step.target] : []));

  const unfinished = bundle.copyOf === undefined ? unfinishedSetups(comparison) : undefined;
  const exposures = planExposures(comparison);
  const relay = planRelayChange(comparison);
  const hazards = [
    ...(unfinished ?? []).map(({ hazard }) => hazard),
    ...endedForkHazards(comparison),
    ...(bundle.buildHazards ?? []),
    ...ownerHazards(comparison),
    ...versions.flatMap(({ hazard }) => hazard ?? []),
    ...dataHazards(comparison).filter(({ id }) => !versions.some(({ replaces }) => replaces?.includes(id))),
    ...addedDatabaseHazards(comparison),
    ...volumeOnOtherNodeHazards(comparison),
    ...oneOffHazardsForDeploy(comparison),
    ...runningStepHazards(comparison),
    ...handovers.flatMap((one) => one.hazards),
    ...emptiedValueHazards(comparison),
    ...droppedTableHazards(comparison),
    ...restrictionHazards(comparison, deleted),
    ...exposures.hazards,
    ...ports.hazards,
    ...relay.hazards,
    ...firewallHazards(comparison),
    ...hostAccessHazards(comparison),
    ...templateDomainHazards(comparison),
    ...missingConfigHazards(comparison, deleted),
    ...routedServiceHazards(comparison, deleted),
  ];
  const kept = orphans
    .filter((one) => !deleted.includes(one))
    .map((one): KeptObject => {
      const object = refOf(one);
      const keptReason = removalPlan.kept.find((other) => keyOf(other.object) === keyOf(object))?.reason;
      const reason = whyNotPruned(comparison, one) ?? keptReason;
      if (reason !== undefined) return { object, reason };
      return { object, reason: "orphans are removed only on request", isPrunable: true };
    });
  const { failover, ...forFailover } = planFailover(comparison, changedClasses);
  const archiving = planContinuousBackup(comparison);
  const problems = [
    ...versions.flatMap(({ problem }) => problem ?? []),
    ...archiving.problems,
    ...forFailover.problems,
    ...tooLargeProblems(comparison),
    ...updateOrderProblems(observed, bundle, options),
    ...takenRouteProblems(comparison),
    ...relay.problems,
    ...(observed.limitProblems ?? []),
    ...labelProblems(comparison, deleted),
  ];
  const lasting = newNotes(observed, bundle, [
    ...notes,
    ...updateOrderNotes(observed, bundle),
    ...sharedVolumeNotes(bundle),
    ...archiving.lastingNotes,
    ...ports.lastingNotes,
    ...dnsNameConflictNotes(comparison),
  ]);
  const record = nextRecord(comparison, orphans, deleted);
  return {
    steps,
    // No confirmation could make a plan with a problem run.
    hazards:
      problems.length > 0 ? [] : hazards.filter((one, index) => hazards.findIndex(({ id }) => id === one.id) === index),
    problems,
    notes: [
      ...forFailover.notes,
      ...versions.flatMap(({ note }) => note ?? []),
      ...archiving.notes,
      ...lasting.notes,
      ...ports.repeatedNotes.filter((note) => !lasting.notes.includes(note)),
      ...bindMountNotes(comparison),
      ...movedCopyNotes(comparison),
      ...hiddenCodeNotes(comparison),
      ...reusedVolumeNotes(comparison),
      ...scaleNotes(comparison),
      ...removedRestrictionNotes(comparison),
      ...restoredRestrictionNotes(comparison),
      ...restoredVariableNotes(comparison),
    ],
    failover,
    upgrades,
    unfinishedSetups: unfinished,
    keepsDatabase: versions.some(({ isKept }) => isKept),
    inspected: versions.flatMap(({ inspected }) => inspected ?? []),
    changedLogins: changedLogins(comparison),
    archived: archiving.turnedOn,
    kept,
    record: record && {
      ...record,
      notes: lasting.digests,
      ...(ports.localPorts.length > 0 && { localPorts: ports.localPorts }),
      ...(ports.inheritedPorts.length > 0 && { inheritedPorts: ports.inheritedPorts }),
      confirmedExposures: exposures.confirmed,
      debugRules: exposures.debugRules,
    },
  };
}

type IsApplied = (manifest: Manifest) => boolean;

/** Rewrites the manifests so that they keep what is deployed: data, restrictions and unchanged pods. */
function fitToCluster(observed: ClusterSnapshot, original: Bundle, options: PlanOptions, isApplied: IsApplied) {
  const withFinalTemplates = (input: Bundle) => {
    const reused = reuseExistingVolumes(observed, input);
    const { bundle, notes, changedClasses } = withExistingClaimSettings(
      observed,
      reused.bundle,
      options.settingsChange?.failover === null,
    );
    return { bundle: withRollingUpdates(observed, bundle), notes: [...reused.notes, ...notes], changedClasses };
  };
  // The arguments come first, because the next steps compare the pod template with the running one.
  const archiving = withContinuousBackup(observed, original, options);
  const fitted = withFinalTemplates(archiving);
  const versions = planVersions(observed, fitted.bundle, options, isApplied);
  const { bundle, notes } = withKeptRestrictions(observed, withStorageOfServices(versions.bundle));
  const ports = planLocalPorts(observed, bundle, options, isApplied);
  const final = withSyncWritesTurnedOff(observed, withoutIpv6Default(observed, ports.bundle));
  return { ...fitted, bundle: final, ports, notes: [...fitted.notes, ...notes], versions: versions.outcomes };
}

function compare(
  observed: ClusterSnapshot,
  bundle: Bundle,
  { only, ...options }: PlanOptions,
  isApplied: IsApplied,
): Comparison {
  const manifestsToApply = bundle.manifests.filter(isApplied);
  const allChanges = serviceChanges(observed, bundle).map((change) => {
    const { next, before } = change;
    const known =
      options.imageVolumes?.get(next.name) ?? (before?.image === next.image ? before.imageVolumes : undefined);
    return { ...change, next: { ...next, imageVolumes: next.imageVolumes ?? known?.slice() } };
  });
  const live = new Map(observed.objects.map((one) => [targetKey(one), one]));
  const changes = allChanges.filter(({ manifest }) => manifestsToApply.includes(manifest));
  return {
    observed,
    bundle,
    options,
    manifestsToApply,
    allChanges,
    changes,
    liveOf: (one) => live.get(targetKey(one)),
  };
}

function labelProblems({ bundle, changes }: Comparison, deleted: readonly LiveObject[]): string[] {
  const isAffected = (service: string) =>
    changes.some(({ next }) => next.name === service) ||
    deleted.some(({ name }) => name.startsWith(`${service}-routes`));
  return bundle.services.flatMap(({ name, labelError }) => (labelError && isAffected(name) ? labelError : []));
}

function takenRouteProblems({ observed, manifestsToApply }: Comparison): string[] {
  // A copy gets a hazard for a domain of its original instead, with advice that fits a copy.
  const isOfOriginal = (route: string) => observed.original?.addresses.includes(route.replace(/\/.*/, ""));
  const routes = manifestsToApply.flatMap(({ object }) => openRoutesOf(object)).filter((route) => !isOfOriginal(route));
  return [...(observed.takenRoutes ?? [])].flatMap(([route, problem]) => (routes.includes(route) ? problem : []));
}

/** Warns about DNS names that also resolve to another project's Service in the same namespace. */
function dnsNameConflictNotes({ observed, bundle, manifestsToApply }: Comparison): Note[] {
  if (bundle.project === undefined) return [];
  const namesOf = ({ name, object }: LiveObject) => [name, ...dnsAliasesOf({ metadata: object.metadata ?? {} })];
  const projectDnsNames = new Set(manifestsToApply.filter((one) => isKind(one, "Service")).flatMap(namesOf));
  return observed.objects
    .filter((one) => isKind(one, "Service") && projectOf(one) !== bundle.project)
    .flatMap((other) =>
      namesOf(other)
        .filter((name) => projectDnsNames.has(name))
        .map(
          (name) =>
            noteOf`SharedDnsName: the name ${name} also resolves to the service ${other.name}, which is not part of the project. Apply the project in a separate namespace`,
        ),
    );
}
