/** An app's earlier pod templates, and the differences between them. Pure. */
import type { ControllerRevision } from "../../../kinds/apps/controller_revision.ts";
import type { ReplicaSet } from "../../../kinds/apps/replica_set.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { yamlOf } from "./manifest.ts";

export interface Revision {
  /** Of its ReplicaSet or ControllerRevision. */
  readonly name: string;
  readonly number: number;
  readonly madeAt: string;
  readonly images: readonly string[];
  /** What somebody wrote down of it. */
  readonly cause: string | undefined;
  /** Ready to be put into its workload again. */
  readonly template: unknown;
}

const changeCause = "kubernetes.io/change-cause";

/** Of the Deployment with this uid, the newest first. */
export function revisionsOf(sets: readonly Observed<ReplicaSet>[], uid: string): Revision[] {
  return sets
    .filter(({ metadata }) => metadata.ownerReferences?.some((owner) => owner.uid === uid))
    .map(({ metadata, spec }) => {
      const { "pod-template-hash": _, ...labels } = spec.template?.metadata?.labels ?? {};
      return {
        name: metadata.name,
        number: Number(metadata.annotations?.["deployment.kubernetes.io/revision"] ?? 0),
        madeAt: metadata.creationTimestamp,
        cause: metadata.annotations?.[changeCause],
        images: (spec.template?.spec?.containers ?? []).map(({ image = "" }) => image),
        template: { ...spec.template, metadata: { ...spec.template?.metadata, labels } },
      };
    })
    .sort((a, b) => b.number - a.number);
}

interface Recorded {
  readonly spec?: {
    readonly template?: {
      readonly $patch?: string;
      readonly spec?: { readonly containers?: readonly { readonly image?: string }[] };
    };
  };
}

/** Of the StatefulSet or DaemonSet with this uid, the newest first. */
export function recordedRevisionsOf(all: readonly Observed<ControllerRevision>[], uid: string): Revision[] {
  return all
    .filter(({ metadata }) => metadata.ownerReferences?.some((owner) => owner.uid === uid))
    .map(({ metadata, data, revision }) => {
      // Sound: the controllers of these two kinds write it so.
      const { $patch: _, ...template } = (data as Recorded | null)?.spec?.template ?? {};
      return {
        name: metadata.name,
        number: Number(revision),
        madeAt: metadata.creationTimestamp,
        cause: metadata.annotations?.[changeCause],
        images: (template.spec?.containers ?? []).map(({ image = "" }) => image),
        template,
      };
    })
    .sort((a, b) => b.number - a.number);
}

export interface DiffLine {
  readonly sign: "+" | "-" | " ";
  readonly text: string;
}

/** From one to the other as YAML, with `around` lines that are the same beside each change. */
export function differenceOf(from: unknown, to: unknown, around = 2): DiffLine[] {
  const lines = diff(textOf(from), textOf(to));
  const isNear = (at: number) =>
    lines.slice(Math.max(0, at - around), at + around + 1).some(({ sign }) => sign !== " ");
  return lines.filter((_, at) => isNear(at));
}

const textOf = (value: unknown) =>
  yamlOf(value ?? null)
    .trimEnd()
    .split("\n");

/** By the longest common part: templates have some hundred lines. */
function diff(from: readonly string[], to: readonly string[]): DiffLine[] {
  const common = Array.from({ length: from.length + 1 }, () => new Uint32Array(to.length + 1));
  const at = (row: number, column: number) => common[row]?.[column] ?? 0;
  for (let row = from.length - 1; row >= 0; row--)
    for (let column = to.length - 1; column >= 0; column--) {
      const here = common[row];
      if (here === undefined) continue;
      here[column] =
        from[row] === to[column] ? at(row + 1, column + 1) + 1 : Math.max(at(row + 1, column), at(row, column + 1));
    }
  const lines: DiffLine[] = [];
  let row = 0;
  let column = 0;
  while (row < from.length || column < to.length) {
    if (row < from.length && from[row] === to[column]) {
      lines.push({ sign: " ", text: from[row] ?? "" });
      row++;
      column++;
    } else if (row < from.length && (column === to.length || at(row + 1, column) >= at(row, column + 1)))
      lines.push({ sign: "-", text: from[row++] ?? "" });
    else lines.push({ sign: "+", text: to[column++] ?? "" });
  }
  return lines;
}
