/**
 * Typed access to the fields that recur in the objects of a deploy, for code that has an `AnyObject` or an `unknown`.
 *
 * The planner reads manifests before the API server has validated them, so these functions never throw. A missing list
 * is empty, an item that is no object is skipped, and each field of a spec is optional. The types are those of a valid
 * object: convert a field with `String` or `Number` before you call a method on it. Only the server writes a status.
 */

import type { Pod } from "../../../kinds/core/pod.ts";
import type { Service } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { Ingress } from "../../../kinds/networking/ingress.ts";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";

/**
 * `T` as a manifest may have it. Its lists are `unknown`, because only the functions below read them safely. A map,
 * such as the labels, keeps its type.
 */
type Unchecked<T> = string extends keyof T ? T : { readonly [K in keyof T]?: UncheckedField<T[K]> };
type UncheckedField<T> = T extends readonly unknown[] ? unknown : Unchecked<T>;

type ItemOf<List extends readonly unknown[] | null | undefined> = NonNullable<List>[number];
type PodSpec = Observed<Pod>["spec"];
type PodStatus = Observed<Pod>["status"];
type Container = ItemOf<PodSpec["containers"]>;
type IngressRule = ItemOf<Observed<Ingress>["spec"]["rules"]>;

// Safe casts: see the top of the file.
const objectAt = <T>(value: unknown, ...path: string[]) => fieldOf(value, ...path) as T | undefined;
const objectsAt = <T>(value: unknown, ...path: string[]) => listAt(value, ...path).filter(isRecord) as T[];

export type OwnerReference = Unchecked<ItemOf<Observed<Pod>["metadata"]["ownerReferences"]>>;

export const ownersOf = (object: unknown) => objectsAt<OwnerReference>(object, "metadata", "ownerReferences");

// Workloads and pods

export type TemplateFields = Unchecked<Pick<Observed<Pod>, "metadata" | "spec">>;
export type ContainerFields = Unchecked<Container>;
export type VolumeFields = Unchecked<ItemOf<PodSpec["volumes"]>>;

/** A workload's `spec.template`. Unlike `podTemplateOf`, it ignores pods and CronJobs, and has the metadata. */
export const templateOf = (workload: unknown) => objectAt<TemplateFields>(workload, "spec", "template");

/** A Deployment's strategy, such as "Recreate". */
export const strategyTypeOf = (deployment: unknown) => objectAt<string>(deployment, "spec", "strategy", "type");

export const mainContainersOf = (podSpec: unknown) => objectsAt<ContainerFields>(podSpec, "containers");
export const initContainersOf = (podSpec: unknown) => objectsAt<ContainerFields>(podSpec, "initContainers");
export const podVolumesOf = (podSpec: unknown) => objectsAt<VolumeFields>(podSpec, "volumes");

/** Undefined until the pod is scheduled. */
export const nodeNameOf = (pod: unknown) => objectAt<string>(pod, "spec", "nodeName");

// Containers

export type EnvVariable = Unchecked<ItemOf<Container["env"]>>;
export type EnvSource = Unchecked<ItemOf<Container["envFrom"]>>;
export type VolumeMount = Unchecked<ItemOf<Container["volumeMounts"]>>;
export type ContainerPort = Unchecked<ItemOf<Container["ports"]>>;

export const envOf = (container: unknown) => objectsAt<EnvVariable>(container, "env");
export const envSourcesOf = (container: unknown) => objectsAt<EnvSource>(container, "envFrom");
export const volumeMountsOf = (container: unknown) => objectsAt<VolumeMount>(container, "volumeMounts");
export const containerPortsOf = (container: unknown) => objectsAt<ContainerPort>(container, "ports");

// Statuses

export type ContainerStatus = ItemOf<PodStatus["containerStatuses"]>;

/** The fields that the conditions of all kinds share. */
export interface Condition {
  readonly lastTransitionTime?: string;
  readonly type: string;
  readonly status: string;
  readonly reason?: string;
  readonly message?: string;
}

/** The phase of a pod or a claim. */
export const phaseOf = (object: unknown) => objectAt<string>(object, "status", "phase");
export const conditionsOf = (object: unknown) => objectsAt<Condition>(object, "status", "conditions");
export const mainStatusesOf = (pod: unknown) => objectsAt<ContainerStatus>(pod, "status", "containerStatuses");
export const initStatusesOf = (pod: unknown) => objectsAt<ContainerStatus>(pod, "status", "initContainerStatuses");

// Services and Ingresses

export type ServicePort = Unchecked<ItemOf<Observed<Service>["spec"]["ports"]>>;
export type RuleFields = Unchecked<IngressRule>;
export type RulePath = Unchecked<ItemOf<NonNullable<IngressRule["http"]>["paths"]>>;

export const serviceTypeOf = (service: unknown) => objectAt<string>(service, "spec", "type");
export const servicePortsOf = (service: unknown) => objectsAt<ServicePort>(service, "spec", "ports");
export const ingressRulesOf = (ingress: unknown) => objectsAt<RuleFields>(ingress, "spec", "rules");
export const rulePathsOf = (rule: unknown) => objectsAt<RulePath>(rule, "http", "paths");
