/**
 * Builds merge patches that change an app's workload. Callers pass the workload as they last read it. The functions
 * here are pure.
 */

import { type Scalable, sharedVolumeDescriptions } from "../../../../health/diagnosis/app_settings/scale_warning.ts";
import type { PodSpec } from "../../../../kinds/core/pod/spec.ts";
import { compareQuantities, tryParseQuantity } from "../../../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../../../kinds/schema.ts";
import { stoppedKey } from "../../../../wherry_api/deploy/compose_label.ts";
import type { App, ClusterObjects } from "../apps.ts";

export type ReadonlyPodSpec = DeepReadonly<PodSpec>;
export type Container = ReadonlyPodSpec["containers"][number];
export type Patch = { readonly metadata?: object; readonly spec?: object };

/** The workload fields that the settings page uses, for any kind of workload. */
export interface Workload extends Scalable {
  readonly spec?: NonNullable<Scalable["spec"]> & {
    readonly jobTemplate?: { readonly spec?: { readonly template?: { readonly spec?: ReadonlyPodSpec } } };
    readonly selector?: {
      readonly matchLabels?: Readonly<Record<string, string>>;
      readonly matchExpressions?: readonly unknown[];
    };
    readonly strategy?: { readonly type?: string; readonly rollingUpdate?: { readonly maxSurge?: number | string } };
    readonly updateStrategy?: { readonly type?: string };
    readonly paused?: boolean;
    readonly suspend?: boolean;
  };
}

/**
 * Whether the console can edit the containers of this kind. It cannot for a Job, a ReplicaSet or a single Pod, because
 * the running pods would not pick up the change.
 */
export const hasEditableContainers = (typeName: string) =>
  ["deployment", "statefulset", "daemonset", "cronjob"].includes(typeName);

export const containersOf = ({ containers, initContainers = [] }: ReadonlyPodSpec) => [
  ...containers,
  ...initContainers,
];

/** Another client has changed a value since the user began to edit it. */
export class EditConflict extends Error {
  override readonly name = "EditConflict";

  constructor(names: readonly string[]) {
    super(
      `Nothing was saved, because another user or tool changed ${names.join(", ")} while you were editing. Discard your changes to see the current values.`,
    );
  }
}

/**
 * Builds a patch that applies `change` to each container named in `editedNames`. Throws EditConflict if one of these
 * containers is missing. `change` may also throw EditConflict.
 */
export function containersPatch(
  { spec }: Workload,
  editedNames: readonly string[],
  change: (container: Container) => object,
): Patch {
  const podSpec = (spec?.jobTemplate?.spec ?? spec)?.template?.spec ?? { containers: [] };
  const missing = editedNames.filter((name) => !containersOf(podSpec).some((one) => one.name === name));
  if (missing.length > 0) throw new EditConflict(missing.map((name) => `the container ${name}`));
  const applyChange = (list: readonly Container[] | undefined) =>
    list?.map((one) => (editedNames.includes(one.name) ? change(one) : one));
  const template = {
    spec: { containers: applyChange(podSpec.containers), initContainers: applyChange(podSpec.initContainers) },
  };
  return { spec: spec?.jobTemplate === undefined ? { template } : { jobTemplate: { spec: { template } } } };
}

export const containerFields = ["image", "requests.cpu", "limits.cpu", "requests.memory", "limits.memory"] as const;
export type ContainerField = (typeof containerFields)[number];

export interface FieldEdit {
  readonly container: string;
  readonly field: ContainerField;
  /** The value when the user began to edit it. */
  readonly before: string;
  /** The new value. An empty string removes a request or a limit. */
  readonly value: string;
}

const pathOfField = (field: ContainerField) => field.split(".") as ["requests" | "limits", string];

export function fieldValue({ image = "", resources }: Container, field: ContainerField): string {
  if (field === "image") return image;
  const [resourceSection, name] = pathOfField(field);
  return `${resources?.[resourceSection]?.[name] ?? ""}`;
}

/** Returns why the field is invalid, or undefined if it is valid. `formText` returns the text entered in a field. */
export function fieldProblem(field: ContainerField, formText: (field: ContainerField) => string): string | undefined {
  const text = formText(field);
  if (field === "image") return /^\S+$/.test(text) ? undefined : "Enter an image, such as nginx:1.27";
  if (text === "") return undefined;
  const [resourceSection, name] = pathOfField(field);
  const quantity = tryParseQuantity(text);
  if (quantity === undefined || quantity.nanos < 0n)
    return name === "cpu" ? "Enter cores, such as 0.5 or 250m" : "Enter a size, such as 256Mi or 2Gi";
  // Catch a missing or wrong unit: "512" is 512 bytes and "512m" is half a byte. Docker rejects a limit below 6 MiB.
  if (
    name === "memory" &&
    quantity.nanos > 0n &&
    quantity.nanos < 6n * 2n ** 20n * 10n ** 9n &&
    (resourceSection === "limits" || !/[kKMG]/.test(text))
  )
    return `${text} is less than 6Mi. Use the unit Mi or Gi`;
  const limit = tryParseQuantity(formText(name === "cpu" ? "limits.cpu" : "limits.memory"));
  return limit !== undefined && compareQuantities(quantity, limit) > 0
    ? "The request must not exceed the limit"
    : undefined;
}

function withField(container: Container, { field, value }: FieldEdit): Container {
  if (field === "image") return { ...container, image: value };
  const [resourceSection, name] = pathOfField(field);
  const { [name]: _, ...otherResources } = container.resources?.[resourceSection] ?? {};
  return {
    ...container,
    resources: {
      ...container.resources,
      [resourceSection]: value ? { ...otherResources, [name]: value } : otherResources,
    },
  };
}

/** The patch for the edited container fields. Throws EditConflict if one of them has changed in the meantime. */
export function fieldsPatch(workload: Workload, edits: readonly FieldEdit[]): Patch {
  const names = edits.map(({ container }) => container);
  return containersPatch(workload, names, (container) => {
    const containerEdits = edits.filter((edit) => edit.container === container.name);
    const conflicts = containerEdits.filter(({ field, before }) => fieldValue(container, field) !== before);
    if (conflicts.length > 0) throw new EditConflict(conflicts.map(({ field }) => field));
    return containerEdits.reduce(withField, container);
  });
}

/**
 * Returns the volumes that the old and the new pod would both write to during a rolling update. Only an app with one
 * replica is checked.
 */
export function volumesSharedDuringRollout(workload: Workload): string[] {
  const { strategy, replicas = 1 } = workload.spec ?? {};
  const startsNewPodFirst =
    strategy?.type === "RollingUpdate" && Number.parseInt(`${strategy.rollingUpdate?.maxSurge}`, 10) !== 0;
  return startsNewPodFirst && replicas === 1 ? sharedVolumeDescriptions(workload) : [];
}

export const recreateStrategyPatch = { strategy: { type: "Recreate", rollingUpdate: null } };

/** Returns when a change to the pod template would take effect. */
export function rolloutTimingOf({ spec }: Workload): "now" | "nextStart" | "paused" | "onDelete" {
  if (spec?.jobTemplate !== undefined || isStopped({ ...(spec && { spec }) })) return "nextStart";
  return spec?.paused ? "paused" : spec?.updateStrategy?.type === "OnDelete" ? "onDelete" : "now";
}

export function isStopped({ spec }: Workload): boolean {
  return (
    spec?.replicas === 0 || spec?.suspend === true || spec?.template?.spec?.nodeSelector?.[stoppedKey] !== undefined
  );
}

export function isAppStopped({ uid, replicas, template }: App, cronJobs: ClusterObjects["cronJobs"]): boolean {
  const cronJob = cronJobs.find(({ metadata }) => metadata.uid === uid);
  return cronJob ? cronJob.spec.suspend === true : isStopped({ spec: { replicas, template: { spec: template } } });
}

/**
 * Builds the patch that stops or starts the workload. It matches `wherry compose stop` and `start`, so the CLI can
 * start an app that the console stopped, and vice versa.
 */
export function stopOrStartPatch(workload: Workload, shouldStop: boolean): Patch {
  const { metadata, spec } = workload;
  if (isStopped(workload) === shouldStop) return {};
  if (spec?.jobTemplate !== undefined) return { spec: { suspend: shouldStop } };
  // A workload without replicas (a DaemonSet) is stopped with a node selector that matches no node.
  if (spec?.replicas === undefined)
    return { spec: { template: { spec: { nodeSelector: { [stoppedKey]: shouldStop ? "true" : null } } } } };
  // While the workload is stopped, an annotation stores its previous replica count.
  const previousReplicas = metadata?.annotations?.[stoppedKey] ?? "";
  return {
    metadata: { annotations: { [stoppedKey]: shouldStop ? `${spec.replicas}` : null } },
    spec: { replicas: shouldStop ? 0 : /^[1-9]\d{0,3}$/.test(previousReplicas) ? Number(previousReplicas) : 1 },
  };
}
