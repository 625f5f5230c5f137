/**
 * The input and output types of the deploy planner. See "The plan" in apps/DESIGN.md.
 * - A "deployment" is a Compose project or a set of manifests, not a Kubernetes Deployment.
 * - A "record" is the stored description of what was last deployed.
 * - A "hazard" is a risky change that the user must confirm.
 */

import type { InstalledExtension } from "../../../wherry_api/deploy/database_api.ts";
import type { Login, LoginOutcome } from "../../../wherry_api/deploy/database_logins.ts";
import type { ClaimToConvert } from "../../../wherry_api/deploy/failover.ts";
import type { Note } from "../../../wherry_api/deploy/note.ts";
import type { ServiceDescription } from "../../../wherry_api/deploy/service_description.ts";
import type { Published, Owner as RelayOwner } from "../../../wherry_api/networking/relay.ts";
import type { Entries } from "../../../wherry_api/networking/relay_change.ts";
import type { EndedFork } from "../../../wherry_api/storage/fork.ts";
import type { Original } from "../../../wherry_api/storage/namespace_copy.ts";
import type { Mount } from "../../compose/service/mounts.ts";
import type { HostFirewall } from "../../model/api/context.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject, Manifest, ObjectRef, Target } from "../../model/objects/manifest.ts";
import type { DeploymentRecord, RecordedObject } from "../../model/record/record.ts";

/** The state of the cluster, as far as the caller may read it. */
export interface ClusterSnapshot {
  /**
   * This deployment's record. Versions before 0.2.1 did not store records, so it may have been inferred from the live
   * objects. Undefined for a new or unnamed deployment.
   */
  readonly record: DeploymentRecord | undefined;
  /** The records of other deployments. */
  readonly otherRecords: readonly DeploymentRecord[];
  /**
   * The live objects that the planner needs:
   * - every object that the files or the record list;
   * - all workloads, pods, PVCs, Services, Ingresses and NetworkPolicies in the same namespaces;
   * - the Secrets and ConfigMaps in those namespaces that have the project's label.
   */
  readonly objects: readonly LiveObject[];
  /**
   * The workloads and claims of other namespaces. They are read only if the deploy adds a writable host directory or a
   * named volume, because another namespace may already use the same data.
   */
  readonly objectsInOtherNamespaces?: readonly LiveObject[] | undefined;
  /** For each new route that the project cannot get, the message that says why. */
  readonly takenRoutes?: ReadonlyMap<string, string> | undefined;
  /** Why the cluster cannot honour a new value of `--memory` or `--cpus`. */
  readonly limitProblems?: readonly string[] | undefined;
  /** Set if the namespace is a copy. Read only for a new writable host path, port or domain. */
  readonly original?: Original | undefined;
  /** Set if the namespace does not exist, and was a fork until recently. */
  readonly endedFork?: EndedFork | undefined;
  /** Whether the namespace is a fork. Read only for a removal of volumes. */
  readonly isInFork?: boolean | undefined;
  /** Whether the old and the new source of each changed bind mount have files. Known only on the mount's node. */
  readonly hostPathHasFiles?: ReadonlyMap<string, boolean> | undefined;
  /** Known only to a command that runs as root on a node. */
  readonly hostFirewall?: HostFirewall | undefined;
  /**
   * The kinds that the caller may not list, each with its namespace. If pods cannot be listed, the planner deletes
   * nothing that a pod might use.
   */
  readonly unreadable: readonly Pick<Target, "kind" | "namespace">[];
}

/** One step of a plan. Every step is idempotent. */
export type Step =
  /** Pulls the workload's images while the old version still runs. A failure aborts the deploy. */
  | { readonly type: "pull"; readonly manifest: Manifest }
  /**
   * Removes old ports or routes from a Service or an Ingress. A later `apply` step adds the new ones after the backend
   * workloads are updated. If the workloads are already up to date, the executor skips the separate removal and applies
   * the final manifest right away.
   */
  | { readonly type: "close"; readonly manifest: Manifest }
  /**
   * Creates or patches an object. An object that cannot be patched, such as a Job, is replaced.
   *
   * For a workload, the step first waits until the `depends_on` conditions are met and the pods of deleted workloads
   * have released the volumes. For a Service or an Ingress, it first waits for the rollout of `exposedWorkloads`.
   */
  | { readonly type: "apply"; readonly manifest: Manifest; readonly exposedWorkloads?: readonly Manifest[] | undefined }
  /**
   * Deletes the object if its UID is unchanged, and waits until it and any pods it owns are gone. If `after` is set,
   * the step is skipped unless every step for those objects has succeeded.
   */
  | { readonly type: "delete"; readonly target: LiveObject; readonly after?: readonly ObjectRef[] | undefined }
  /** Removes these owner references from a PVC, so that the PVC survives the deletion of its owners. */
  | { readonly type: "release"; readonly target: LiveObject; readonly ownerUids: readonly string[] };

export interface KeptObject {
  readonly object: ObjectRef;
  /** The reason why the object is not deleted. It completes the sentence "it is kept, because ...". */
  readonly reason: string;
  /** True for a volume that the removal does not ask for, because it is external or not among the declared mounts. */
  readonly isUnrequested?: boolean;
  /** True for an orphan that is kept only because the deploy does not prune. */
  readonly isPrunable?: boolean;
}

export interface FailoverPlan {
  /** They are converted before the first step, and the deploy is then planned again. */
  readonly conversions: readonly ClaimToConvert[];
  /** The claims of images' VOLUME paths. They are converted after the last step, once their pods mount them by name. */
  readonly laterConversions: readonly ClaimToConvert[];
  /** True if the app gets the setting with this deploy. */
  readonly isTurnedOn: boolean;
  readonly turnsSyncWritesOn: boolean;
}

/**
 * A major upgrade of PostgreSQL. It takes the place of the apply of its Deployment (../../apply/databases/DESIGN.md).
 */
export interface Upgrade {
  readonly descriptions: readonly [from: ServiceDescription, to: ServiceDescription];
  readonly service: string;
  readonly workload: string;
  readonly from: number;
  readonly to: number;
  /** The path of the mount that has the data, and its claim if it has one. */
  readonly oldPath: string;
  readonly oldClaim: string | undefined;
  readonly deletesOldClaim: boolean;
  /** The new version's PGDATA, and a description of the storage that the files have for it. */
  readonly directory: string;
  readonly storage: string;
  /** Set if the upgrade creates a claim. */
  readonly newClaim: string | undefined;
  /** Empty if the database has not answered. */
  readonly extensions: readonly InstalledExtension[];
}

/** The accounts of a running database that get another password. Never stored or shown. */
export interface ChangedLogins {
  readonly service: string;
  readonly logins: readonly Login[];
}

export interface Plan {
  /** The steps, in execution order. */
  readonly steps: readonly Step[];
  /** All hazards, including the confirmed ones. */
  readonly hazards: readonly Hazard[];
  /** Problems that block the deploy, and that no confirmation overrides. */
  readonly problems: readonly string[];
  readonly notes: readonly Note[];
  /** True for `compose down` without -v, which nobody confirms, and which is expected to keep the app's data. */
  readonly asksAboutFiles?: boolean | undefined;
  /** Undefined unless the deploy converts volumes or turns failover or `--sync-writes` on. */
  readonly failover?: FailoverPlan | undefined;
  readonly upgrades?: readonly Upgrade[] | undefined;
  /** Whether a database stays as it runs, although the bundle has an earlier major version. */
  readonly keepsDatabase?: boolean | undefined;
  /** The databases whose extensions decide the plan. It must be made again with `PlanOptions.extensions`. */
  readonly inspected?: readonly string[] | undefined;
  /** If there are any, the plan must be made again with `PlanOptions.loginOutcomes`. */
  readonly changedLogins?: readonly ChangedLogins[] | undefined;
  /** The marked data that the hazards' confirmation accepts. Undefined for a rollback or a copy, which ignore marks. */
  readonly unfinishedSetups?: readonly Record<"claims" | "pods", readonly LiveObject[]>[] | undefined;
  /** The running databases that get continuous backups with this deploy. */
  readonly archived?: readonly string[] | undefined;
  /** Objects that are not deleted, although they were removed from the files or their removal was requested. */
  readonly kept: readonly KeptObject[];
  /**
   * The record to store after all steps have succeeded. The executor adds the UIDs. Undefined if no record should
   * exist.
   */
  readonly record: DeploymentRecord | undefined;
}

/** Null removes the setting, or its entry for one domain. */
type EntryEdits = Readonly<Record<string, string | null>> | null | undefined;

export interface PlanOptions {
  /** True in a rollback of a failed release. A variable that only the failed release has set is then no loss. */
  readonly undoesFailedRelease?: boolean | undefined;
  /** True for an automatic rollback, which has already ruled out that the failed release migrated data. */
  readonly isAutomaticRollback?: boolean | undefined;
  /**
   * Whether to treat unchanged Compose services as `docker compose up` does: those that have exited run again, and
   * `pull_policy: always` pulls. It is off for a rollback and for a drift check.
   */
  readonly refreshesServices?: boolean | undefined;
  /** The VOLUME paths of images that were pulled for this deploy, by service. */
  readonly imageVolumes?: ReadonlyMap<string, readonly string[]> | undefined;
  /** The extensions of the databases in `Plan.inspected`, by service. One that has not answered is absent. */
  readonly extensions?: ReadonlyMap<string, readonly InstalledExtension[]> | undefined;
  /** How each database of `Plan.changedLogins` has answered, by service. */
  readonly loginOutcomes?: ReadonlyMap<string, LoginOutcome> | undefined;
  /** True in a rollback that restores the data too, so that the current data's extensions do not matter. */
  readonly replacesData?: boolean | undefined;
  /** The names of the Jobs that run again even if they have not changed. */
  readonly recreatedJobs?: readonly string[] | undefined;
  /** Selects the objects to apply (default: all). The others are not changed, and not waited for. */
  readonly only?: ((manifest: Manifest) => boolean) | undefined;
  /** Limits which live objects the planner may treat as "removed from the files" (default: no limit). */
  readonly scope?: ((target: Target) => boolean) | undefined;
  /**
   * Whether to delete objects that were removed from the files, except volumes. Set by `--remove-orphans`, or by a Git
   * source's `prune` setting.
   */
  readonly prunes?: boolean | undefined;
  /**
   * The text in hazard messages that tells the user how to enable pruning. The default text mentions `--remove-orphans`
   * or the Git source's `prune` setting.
   */
  readonly howToPrune?: string | undefined;
  /** True if a colleague or a job deploys. A question that only the owner can answer is then not asked. */
  readonly isInvited?: boolean | undefined;
  /** True in the web console, where advice names no flag. */
  readonly isConsole?: boolean | undefined;
  /** The flags of `wherry deploy`. A password or an allow-list that they remove by name is no hazard. */
  readonly settingsChange?:
    | {
        readonly passwords?: EntryEdits;
        readonly allowFrom?: EntryEdits;
        readonly scale?: EntryEdits;
        readonly databases?: EntryEdits;
        readonly updateOrder?: EntryEdits;
        readonly failover?: boolean | null | undefined;
        readonly continuousBackup?: string | null | undefined;
      }
    | undefined;
  readonly relay?: RelayPlanInput | undefined;
  /** The IDs of the hazards that the user has confirmed. */
  readonly allow?: readonly string[] | undefined;
  /**
   * The objects that earlier deploys applied. The caller supplies this list from a place that it trusts, such as a Git
   * source's status. An entry has a `uid` if this deployment created the object.
   */
  readonly previous?: readonly RecordedObject[] | undefined;
}

/** The relay's list, and what `--relay` changes in it. The plan only reviews the change, which the command makes. */
export interface RelayPlanInput {
  readonly published: Published;
  readonly change: { readonly owner: RelayOwner; readonly add: Entries; readonly withdraw: Entries };
}

/** A JSON-serializable removal request, from `compose down`, `delete -f` or the web console. */
export interface RemovalRequest {
  readonly namespace: string;
  /**
   * The Compose project's name as the user wrote it. If omitted, `workloads` may name any workloads in the namespace.
   */
  readonly project?: string | undefined;
  /** The workloads to remove (default: all workloads of the project). */
  readonly workloads?: readonly ObjectRef[] | undefined;
  /** Also deletes the claims that only these workloads use. */
  readonly volumes?: boolean | undefined;
  /**
   * The mounts that the Compose files declare for the removed services, if the caller has the files. If this is set, a
   * PVC is deleted only if it backs one of these mounts or an image's VOLUME.
   */
  readonly declaredMounts?: readonly Mount[] | undefined;
  /** Keeps a PVC that was created in place of a bind mount, because Docker Compose never deletes bind-mounted data. */
  readonly keepsBindMounts?: boolean | undefined;
  /** Deletes a PVC only if its data goes to the volume trash, from which it can be restored. */
  readonly onlyToTrash?: boolean | undefined;
  /**
   * Keeps the Services, Ingresses, NetworkPolicies, ConfigMaps and Secrets, because the workloads are about to be
   * re-created.
   */
  readonly keepsServicesAndConfig?: boolean | undefined;
  /** Keeps the record and the releases even if no volume remains, because they may be the only copy of the files. */
  readonly keepsReleases?: boolean | undefined;
  /** Also deletes the app's record, saved files, variables and passwords. An app with data needs `volumes` for that. */
  readonly forgets?: boolean | undefined;
  /** The IDs of the hazards that the user has confirmed. */
  readonly allow?: readonly string[] | undefined;
}

export interface RunRequest {
  readonly namespace: string;
  /** The project name as the user wrote it, not the normalized label value. */
  readonly project: string;
  /**
   * "resume" starts only the services that were stopped. "start" also re-runs the services that exited by themselves.
   */
  readonly action: "stop" | "resume" | "start" | "restart";
  /**
   * The names of the workloads to act on. The default is all workloads, with one exception: an orphan is not started if
   * another service has taken over its data.
   */
  readonly workloads?: readonly string[] | undefined;
  /** Whether "resume" also re-runs the services that exited by themselves, as `up --no-recreate` does. */
  readonly rerunsExited?: boolean | undefined;
  /** Whether a restart starts from the image, without the files that the services have changed. */
  readonly isFresh?: boolean | undefined;
  /** Shortens the time that containers get to exit. */
  readonly graceSeconds?: number | undefined;
  /** The IDs of the hazards (risky changes) that the user has confirmed. */
  readonly allow?: readonly string[] | undefined;
}

export const objectsWithUids = ({ objects }: ClusterSnapshot, uids: readonly string[]): LiveObject[] =>
  objects.filter(({ object }) => uids.includes(object.metadata?.uid ?? ""));
