import type { AnyKind } from "../../kinds/kind.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import { UsageError } from "../errors.ts";
import { didYouMean } from "../suggestions.ts";

/** The objects of one kind that the user named. Empty `names` means all objects of the kind. */
export interface Target {
  readonly kind: AnyKind;
  readonly names: readonly string[];
}

/**
 * Thrown for a resource type that is not known yet. It may be a custom resource, so run.ts runs discovery and retries
 * the command.
 */
export class UnknownKindError extends UsageError {}

export function kindOf(kinds: KindRegistry, resourceType: string): AnyKind {
  const kind = kinds.byName(resourceType);
  if (kind !== undefined) return kind;
  throw new UnknownKindError(
    `the server doesn't have a resource type "${resourceType}"${didYouMean(
      resourceType,
      kinds.names().filter((known) => known.length > 3),
    )}`,
  );
}

/**
 * Parses arguments such as "pods", "pod web db", "pods,services" or "pod/web service/db". A category such as "all" is
 * accepted only without object names.
 */
export function parseTargets(kinds: KindRegistry, args: readonly string[], verb: string): Target[] {
  const [first, ...names] = args;
  if (first === undefined)
    throw new UsageError(`you must specify what to ${verb}: a resource type such as "pods", or TYPE/NAME`);
  if (args.some((arg) => arg.includes("/"))) return parseTypeNamePairs(kinds, args, verb);
  const targets: Target[] = [];
  for (const resourceType of first.split(",").filter((part) => part !== "")) {
    const categoryKinds = names.length === 0 ? inDiscoveryOrder(kinds.inCategory(resourceType.toLowerCase())) : [];
    // Generation 1 means that discovery has not run yet, so only the built-in kinds are known.
    if (categoryKinds.length > 0 && kinds.generation === 1)
      throw new UnknownKindError(`the category "${resourceType}" may include custom resources`);
    if (categoryKinds.length > 0) for (const kind of categoryKinds) targets.push({ kind, names: [] });
    else targets.push({ kind: kindOf(kinds, resourceType), names });
  }
  return targets;
}

/** Sorts kinds in discovery order: the core group first, then by group, and by name within a group. */
function inDiscoveryOrder(kinds: readonly AnyKind[]): AnyKind[] {
  return [...kinds].sort((a, b) => (a.group === b.group ? (a.plural < b.plural ? -1 : 1) : a.group < b.group ? -1 : 1));
}

function parseTypeNamePairs(kinds: KindRegistry, args: readonly string[], verb: string): Target[] {
  return args.map((arg) => {
    const [resourceType = "", name = "", ...more] = arg.split("/");
    if (resourceType === "" || name === "" || more.length > 0)
      throw new UsageError(
        `there is no need to mix forms, and "${arg}" is not TYPE/NAME: write "wherry ${verb} TYPE NAME" or "wherry ${verb} TYPE/NAME"`,
      );
    return { kind: kindOf(kinds, resourceType), names: [name] };
  });
}

/** Parses a reference to exactly one object: "deployment web" or "deployment/web". */
export function parseObjectRef(
  kinds: KindRegistry,
  args: readonly string[],
  verb: string,
): { readonly kind: AnyKind; readonly name: string } {
  const [target, ...others] = parseTargets(kinds, args, verb);
  const name = target?.names[0];
  if (target === undefined || name === undefined || others.length > 0 || target.names.length > 1)
    throw new UsageError(`wherry ${verb} requires exactly one object: TYPE NAME or TYPE/NAME`);
  return { kind: target.kind, name };
}

/** Parses a reference to a pod or to an object that has pods: "web", "pod/web" or "deployment/web". */
export function parsePodTarget(kinds: KindRegistry, target: string, verb: string): { kind: AnyKind; name: string } {
  if (target.includes("/")) return parseObjectRef(kinds, [target], verb);
  return { kind: kindOf(kinds, "pods"), name: target };
}
