import { apiApproval } from "../../kinds/apiextensions/api_approval.ts";
import { isConditionTrue } from "../../kinds/apiextensions/custom_resource_definition.ts";
import type {
  CustomResourceDefinition,
  CustomResourceDefinitionCondition,
  CustomResourceDefinitionNames,
} from "../../kinds/apiextensions/definition_messages.ts";
import { type AnyKind, listKindOf, type Observed } from "../../kinds/kind.ts";
import { jsonEqual } from "../json_equal.ts";

type Definition = Observed<CustomResourceDefinition>;
type Names = Definition["spec"]["names"];
type Condition = Omit<CustomResourceDefinitionCondition, "lastTransitionTime">;

export interface NamingDecision {
  readonly acceptedNames: CustomResourceDefinitionNames;
  readonly conditions: readonly Condition[];
}

/**
 * Decides which of a CRD's requested names are accepted. A name is unavailable if a CRD in `others` already lists it in
 * acceptedNames. An established CRD stays established. Messages and reasons match Kubernetes.
 */
export function decideAcceptedNames(
  definition: Definition,
  others: readonly Definition[],
  builtIn: readonly Pick<AnyKind, "group" | "plural" | "singular" | "shortNames" | "kind" | "listKind">[],
): NamingDecision {
  const { names: requestedNames, group } = definition.spec;
  const currentNames: Names = definition.status.acceptedNames ?? { kind: "", plural: "" };
  // The names of built-in kinds are unavailable too, because a CRD with such a name would read and write the built-in
  // kind's stored objects.
  const takenNames: Names[] = [
    ...builtIn.filter((kind) => kind.group === group).map((kind) => ({ ...kind, listKind: listKindOf(kind) })),
    ...others
      .filter(({ spec, metadata }) => spec.group === group && metadata.name !== definition.metadata.name)
      .flatMap(({ status }) => status.acceptedNames ?? []),
  ];
  const takenResourceNames = new Set(
    takenNames.flatMap(({ plural, singular, shortNames = [] }) => [plural, singular, ...shortNames]),
  );
  const takenKindNames = new Set(takenNames.flatMap(({ kind, listKind }) => [kind, listKind]));
  takenResourceNames.delete("");
  takenKindNames.delete("");

  let conflict: { readonly reason: string; readonly message: string } | undefined;
  const acceptIfFree = <T>(reason: string, requested: T, current: T, conflictingNames: readonly string[]): T => {
    if (jsonEqual(requested, current) || conflictingNames.length === 0) return requested;
    const texts = conflictingNames.map((name) => `${JSON.stringify(name)} is already in use`);
    conflict = { reason, message: texts.length === 1 ? texts.join("") : `[${texts.join(", ")}]` };
    return current;
  };
  const conflictsIn = (used: ReadonlySet<string | undefined>, name: string | undefined) =>
    name !== undefined && used.has(name) ? [name] : [];
  const shortNames = requestedNames.shortNames ?? [];
  const acceptedNames: Names = {
    plural: acceptIfFree(
      "PluralConflict",
      requestedNames.plural,
      currentNames.plural,
      conflictsIn(takenResourceNames, requestedNames.plural),
    ),
    singular: acceptIfFree(
      "SingularConflict",
      requestedNames.singular,
      currentNames.singular,
      conflictsIn(takenResourceNames, requestedNames.singular),
    ),
    shortNames: acceptIfFree(
      "ShortNamesConflict",
      requestedNames.shortNames,
      currentNames.shortNames,
      shortNames.filter((name) => takenResourceNames.has(name)),
    ),
    kind: acceptIfFree(
      "KindConflict",
      requestedNames.kind,
      currentNames.kind,
      conflictsIn(takenKindNames, requestedNames.kind),
    ),
    listKind: acceptIfFree(
      "ListKindConflict",
      requestedNames.listKind,
      currentNames.listKind,
      conflictsIn(takenKindNames, requestedNames.listKind),
    ),
    categories: requestedNames.categories,
  };
  const established = isConditionTrue(definition, "Established");
  return {
    // Safe cast: an undefined property is equivalent to an absent one, and the clone is mutable.
    acceptedNames: structuredClone(acceptedNames) as CustomResourceDefinitionNames,
    conditions: [
      conflict
        ? { type: "NamesAccepted", status: "False", ...conflict }
        : { type: "NamesAccepted", status: "True", reason: "NoConflicts", message: "no conflicts found" },
      ...(established
        ? []
        : [
            conflict
              ? {
                  type: "Established",
                  status: "False",
                  reason: "NotAccepted",
                  message: "not all names are accepted",
                }
              : {
                  type: "Established",
                  status: "True",
                  reason: "InitialNamesAccepted",
                  message: "the initial names have been accepted",
                },
          ]),
      ...approvalCondition(definition),
    ],
  };
}

function approvalCondition(definition: Definition): Condition[] {
  const approval = apiApproval(definition.spec.group, definition.metadata);
  if (approval === undefined) return [];
  const reasons = {
    missing: "MissingAnnotation",
    invalid: "InvalidAnnotation",
    bypassed: "UnapprovedAnnotation",
    approved: "ApprovedAnnotation",
  } as const;
  return [
    {
      type: "KubernetesAPIApprovalPolicyConformant",
      status: approval.state === "approved" ? "True" : "False",
      reason: reasons[approval.state],
      message: approval.message,
    },
  ];
}
