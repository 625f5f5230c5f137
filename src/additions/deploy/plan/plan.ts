/** The planner's input and output types. See "The plan" in ../DESIGN.md. */
import type { AnyObject } from "../../../client/rest/object.ts";
import type { Mount } from "../../compose/mounts.ts";
import type { Manifest, ObjectRef, Target } from "../manifest.ts";
import type { DeploymentRecord, RecordedObject } from "../record/record.ts";
import type { Hazard } from "./hazard.ts";

/** `object` has its `apiVersion` and `kind`. */
export interface LiveObject extends Target {
  readonly object: AnyObject;
}

/** The state of the cluster, as far as the caller may read it. */
export interface Observed {
  /** Stored, or derived from the objects of an earlier release. Undefined for a new or unnamed deployment. */
  readonly record: DeploymentRecord | undefined;
  /** The records of other deployments. */
  readonly others: readonly DeploymentRecord[];
  /**
   * Every object that the files or the record name, and in their namespaces all workloads, pods, claims, Services,
   * Ingresses and NetworkPolicies, and the Secrets and ConfigMaps that have the project's label.
   */
  readonly objects: readonly LiveObject[];
  /** The workloads and claims of other namespaces. They are read only if the files add data that could be shared. */
  readonly elsewhere?: readonly LiveObject[] | undefined;
  /**
   * The lists that the caller may not read. An object is not deleted if a workload in one of them could be using it.
   */
  readonly unreadable: readonly Pick<Target, "kind" | "namespace">[];
}

/** Every step can be repeated. */
export type Step =
  /** Gets the workload's images onto its node while the old version still runs. A failure ends the deploy. */
  | { readonly type: "pull"; readonly manifest: Manifest }
  /**
   * Applies a Service or an Ingress that replaces a port or a route, with the new one still closed. A later `apply`
   * step opens it. If the workloads that it publishes are up to date, that step runs instead of this one.
   */
  | { readonly type: "close"; readonly manifest: Manifest }
  /**
   * Creates or patches an object. A workload first waits for its `depends_on`, and until no pod of a deleted workload
   * is left on its data. An object that cannot be patched, such as a Job, is replaced. A Service or an Ingress
   * is applied only once the workloads in `publishes` have no pods of an earlier version.
   */
  | { readonly type: "apply"; readonly manifest: Manifest; readonly publishes?: readonly Manifest[] | undefined }
  /**
   * Deletes the object with this UID, and waits until it is gone, for a workload with its pods. With `after`, the step
   * is skipped unless every step for those objects has succeeded.
   */
  | { readonly type: "delete"; readonly target: LiveObject; readonly after?: readonly ObjectRef[] | undefined }
  /** Removes a claim's references to these owners, so that it outlives them. */
  | { readonly type: "release"; readonly target: LiveObject; readonly ownerUids: readonly string[] };

export interface KeptObject {
  readonly object: ObjectRef;
  /** Completes "it is kept, because ...". */
  readonly reason: string;
}

export interface Plan {
  /** In order. */
  readonly steps: readonly Step[];
  /** All hazards, including the confirmed ones. */
  readonly hazards: readonly Hazard[];
  /** Problems that block the deploy, and that no confirmation overrides. */
  readonly problems: readonly string[];
  readonly notes: readonly string[];
  /** Objects that left the files, or that were to be removed, and that stay. */
  readonly kept: readonly KeptObject[];
  /** The record after all steps have succeeded. The executor adds the UIDs. Undefined if there is to be none. */
  readonly record: DeploymentRecord | undefined;
}

export interface PlanOptions {
  /** The names of the Jobs that run again even if they have not changed. */
  readonly recreatedJobs?: readonly string[] | undefined;
  /** Selects the objects to apply (default: all). The others are not changed, and not waited for. */
  readonly only?: ((manifest: Manifest) => boolean) | undefined;
  /** Also removes what has left the files, except volumes: `--remove-orphans`, or a source's `prune`. */
  readonly prunes?: boolean | undefined;
  /** How the user turns on `prunes`, for the remedy of a hazard (default: the flag, or the source's setting). */
  readonly howToPrune?: string | undefined;
  /** The IDs of the hazards that the user has confirmed. */
  readonly allow?: readonly string[] | undefined;
  /** The objects that were applied before, from a list that the caller trusts. Those that it created have a `uid`. */
  readonly previous?: readonly RecordedObject[] | undefined;
}

/** A removal request as JSON, from `down`, `delete -f` or the console. */
export interface RemovalRequest {
  readonly namespace: string;
  /** The Compose project's exact name. Without it, `workloads` are apps of any origin. */
  readonly project?: string | undefined;
  /** Default: all of the project's. */
  readonly workloads?: readonly ObjectRef[] | undefined;
  /** Also deletes the claims that only these workloads use. */
  readonly volumes?: boolean | undefined;
  /** If the caller has the files: the mounts of the services to remove. Claims that are not among them stay. */
  readonly declaredMounts?: readonly Mount[] | undefined;
  /** Keeps a claim that stands in for a bind mount, because Compose never deletes a directory. */
  readonly keepsBindMounts?: boolean | undefined;
  /** Keeps a claim whose data would be deleted at once instead of going to the trash. */
  readonly onlyToTrash?: boolean | undefined;
  /** Keeps the Services, routes, policies and settings, because the workloads are about to be created again. */
  readonly keepsAttached?: boolean | undefined;
  /** Also deletes the saved files and variables, and the record. */
  readonly forgets?: boolean | undefined;
  readonly allow?: readonly string[] | undefined;
}
