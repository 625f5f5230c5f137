import { shutdownAnnotation } from "../../kinds/storage/replicated.ts";
import { isRecord } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import type { DryRun } from "../flags.ts";
import { patchEach } from "../objects/patch_each.ts";

export interface CordonFlags {
  readonly selector?: string | undefined;
  readonly dryRun?: DryRun | undefined;
}

/**
 * Converts node names into resource arguments. For example, "n1 n2" becomes "nodes n1 n2", and "node/n1" is unchanged.
 * The names may be omitted if there is a label selector.
 */
export function nodeTargets(names: readonly string[], { selector }: CordonFlags, verb: string): string[] {
  if (names.length === 0 && selector === undefined) throw new UsageError(`USAGE: ${verb} NODE [flags]`);
  return names.some((name) => name.includes("/")) ? [...names] : ["nodes", ...names];
}

/** Sets or clears spec.unschedulable on nodes. */
export function setCordoned(
  cli: Cli,
  targets: readonly string[],
  verb: "cordon" | "uncordon" | "drain",
  flags: CordonFlags,
): Promise<void> {
  const shouldCordon = verb !== "uncordon";
  const operation = shouldCordon ? "cordoned" : "uncordoned";
  return patchEach(cli, targets, verb, flags, "kubectl-cordon", ({ metadata, spec }, kind) => {
    if (kind.kind !== "Node") throw new UsageError(`cannot ${verb} a ${kind.kind}: only nodes can be ${operation}`);
    // The node's next start would undo a cordon that still has the annotation.
    const shutdown = metadata?.annotations?.[shutdownAnnotation] && {
      metadata: { annotations: { [shutdownAnnotation]: null } },
    };
    const isUnchanged = !shutdown && (isRecord(spec) && spec.unschedulable === true) === shouldCordon;
    return {
      contentType: "application/strategic-merge-patch+json",
      patch: isUnchanged ? undefined : { ...shutdown, spec: { unschedulable: shouldCordon || null } },
      operation: isUnchanged ? `already ${operation}` : operation,
    };
  });
}
