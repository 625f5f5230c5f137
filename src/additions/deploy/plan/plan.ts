/**
 * The input and output types of the deploy planner. A "record" is the stored description of a deployment's last deploy.
 * A "hazard" is a risky change that the user must confirm. See "The plan" in ../DESIGN.md.
 */
import type { AnyObject } from "../../../client/rest/object.ts";
import type { Mount } from "../../compose/mounts.ts";
import type { Manifest, ObjectRef, Target } from "../manifest.ts";
import type { DeploymentRecord, RecordedObject } from "../record/record.ts";
import type { Hazard } from "./hazard.ts";

/** An object that was read from the cluster. `object` always includes `apiVersion` and `kind`. */
export interface LiveObject extends Target {
  readonly object: AnyObject;
}

/** The state of the cluster, as far as the caller may read it. */
export interface ClusterSnapshot {
  /**
   * This deployment's record. If an older Wherry release stored none, it is inferred from the live objects. Undefined
   * for a new or unnamed deployment.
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
  /** The workloads and claims of other namespaces. They are read only if the files add data that could be shared. */
  readonly objectsInOtherNamespaces?: readonly LiveObject[] | undefined;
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
   * Removes an old port or route from a Service or an Ingress, without opening its replacement yet. A later `apply`
   * step opens the replacement. If the backend workloads are already up to date, the `apply` step runs right away
   * instead.
   */
  | { readonly type: "close"; readonly manifest: Manifest }
  /**
   * Creates or patches an object. An object that cannot be patched, such as a Job, is replaced.
   *
   * For a workload, the step first waits until the `depends_on` conditions are met and the pods of deleted workloads
   * have released the volumes. For a Service or an Ingress, it first waits for the rollout of the workloads that the
   * object exposes (`publishes`).
   */
  | { readonly type: "apply"; readonly manifest: Manifest; readonly publishes?: readonly Manifest[] | undefined }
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
}

export interface Plan {
  /** The steps, in execution order. */
  readonly steps: readonly Step[];
  /** All hazards, including the confirmed ones. */
  readonly hazards: readonly Hazard[];
  /** Problems that block the deploy, and that no confirmation overrides. */
  readonly problems: readonly string[];
  readonly notes: readonly string[];
  /** Objects that are not deleted, although they were removed from the files or their removal was requested. */
  readonly kept: readonly KeptObject[];
  /**
   * The record to store after all steps have succeeded. The executor adds the UIDs. Undefined if no record should
   * exist.
   */
  readonly record: DeploymentRecord | undefined;
}

export interface PlanOptions {
  /** The names of the Jobs that run again even if they have not changed. */
  readonly recreatedJobs?: readonly string[] | undefined;
  /** Selects the objects to apply (default: all). The others are not changed, and not waited for. */
  readonly only?: ((manifest: Manifest) => boolean) | undefined;
  /** Selects the live objects that can count as removed from the files (default: all). */
  readonly scope?: ((target: Target) => boolean) | undefined;
  /**
   * Whether to delete objects that were removed from the files, except volumes. Set by `--remove-orphans`, or by a Git
   * source's `prune` setting.
   */
  readonly prunes?: boolean | undefined;
  /**
   * The instruction for enabling pruning that hazard messages show. By default, they mention `--remove-orphans` or the
   * Git source's setting.
   */
  readonly howToPrune?: string | undefined;
  /** The IDs of the hazards that the user has confirmed. */
  readonly allow?: readonly string[] | undefined;
  /**
   * The previously applied objects, from a list that the caller trusts. Objects that this deployment created have a
   * `uid`.
   */
  readonly previous?: readonly RecordedObject[] | undefined;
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
   * The mounts that the Compose files declare for the removed services, if the caller has the files. Other PVCs are not
   * deleted.
   */
  readonly declaredMounts?: readonly Mount[] | undefined;
  /** Keeps a PVC that replaces a bind mount, because Docker Compose never deletes a host directory. */
  readonly keepsBindMounts?: boolean | undefined;
  /** Deletes a PVC only if its data goes to the volume trash, from which it can be restored. */
  readonly onlyToTrash?: boolean | undefined;
  /**
   * Keeps the Services, Ingresses, NetworkPolicies, ConfigMaps and Secrets, because the workloads are about to be
   * re-created.
   */
  readonly keepsAttached?: boolean | undefined;
  /** Whether Wherry forgets the app entirely, by also deleting its record and its stored source files and variables. */
  readonly forgets?: boolean | undefined;
  /** The IDs of the hazards that the user has confirmed. */
  readonly allow?: readonly string[] | undefined;
}
