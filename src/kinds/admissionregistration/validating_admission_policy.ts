import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { qualifiedNameProblems } from "../machinery/names.ts";
import { checkName, type Errors } from "../machinery/validation.ts";
import { Condition, ObjectMeta } from "../meta/meta.ts";
import { duplicateValue, invalidValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import { type DeepReadonly, type Infer, int64, list, message, optional, required, string } from "../schema.ts";
import { MatchCondition } from "./match_condition.ts";
import { policyMessages } from "./policy_messages.ts";
import { paramKindText, setMatchResourcesDefaults, validatePolicy } from "./policy_validation.ts";

const schemaPrefix = "io.k8s.api.admissionregistration.v1";
const { MatchResources, ParamKind, Variable, mergeByName, atomic } = policyMessages("v1");

export const Validation = message(`${schemaPrefix}.Validation`, {
  expression: required(1, string),
  message: optional(2, string),
  messageExpression: optional(4, string),
  reason: optional(3, string),
});
export type Validation = Infer<typeof Validation>;

export const AuditAnnotation = message(`${schemaPrefix}.AuditAnnotation`, {
  key: required(1, string),
  valueExpression: required(2, string),
});
export type AuditAnnotation = Infer<typeof AuditAnnotation>;

export const ValidatingAdmissionPolicySpec = message(`${schemaPrefix}.ValidatingAdmissionPolicySpec`, {
  auditAnnotations: optional(5, list(AuditAnnotation), atomic),
  failurePolicy: optional(4, string),
  matchConditions: optional(6, list(MatchCondition), mergeByName),
  matchConstraints: optional(2, MatchResources),
  paramKind: optional(1, ParamKind),
  validations: optional(3, list(Validation), atomic),
  variables: optional(7, list(Variable), mergeByName),
});
export type ValidatingAdmissionPolicySpec = Infer<typeof ValidatingAdmissionPolicySpec>;

export const ExpressionWarning = message(`${schemaPrefix}.ExpressionWarning`, {
  fieldRef: required(2, string),
  warning: required(3, string),
});
export type ExpressionWarning = Infer<typeof ExpressionWarning>;

export const TypeChecking = message(`${schemaPrefix}.TypeChecking`, {
  expressionWarnings: optional(1, list(ExpressionWarning), atomic),
});

export const ValidatingAdmissionPolicyStatus = message(`${schemaPrefix}.ValidatingAdmissionPolicyStatus`, {
  conditions: optional(3, list(Condition), { listType: "map", listMapKeys: ["type"] }),
  observedGeneration: optional(1, int64),
  typeChecking: optional(2, TypeChecking),
});

export const ValidatingAdmissionPolicy = message(`${schemaPrefix}.ValidatingAdmissionPolicy`, {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, ValidatingAdmissionPolicySpec),
  status: optional(3, ValidatingAdmissionPolicyStatus),
});
export type ValidatingAdmissionPolicy = Infer<typeof ValidatingAdmissionPolicy>;

export const validatingAdmissionPolicyKind = defineKind<typeof ValidatingAdmissionPolicy>({
  group: "admissionregistration.k8s.io",
  version: "v1",
  kind: "ValidatingAdmissionPolicy",
  plural: "validatingadmissionpolicies",
  singular: "validatingadmissionpolicy",
  categories: ["api-extensions"],
  namespaced: false,
  schema: ValidatingAdmissionPolicy,
  status: true,
  generation: true,
  columns: [
    nameColumn,
    {
      name: "Validations",
      type: "integer",
      description: "The number of validations.",
      cell: ({ spec }) => (spec.validations ?? []).length,
    },
    {
      name: "ParamKind",
      type: "string",
      description: "The kind of objects that the policy's parameters come from.",
      cell: ({ spec }) => paramKindText(spec.paramKind),
    },
    ageColumn,
  ],
  defaults({ spec }) {
    if (spec === undefined) return;
    spec.failurePolicy ??= "Fail";
    setMatchResourcesDefaults(spec.matchConstraints);
  },
  validate: ({ metadata, spec = {} }) => [
    ...validatePolicy(spec),
    ...validateValidationsAndAuditAnnotations(spec, metadata?.name ?? ""),
  ],
  validateStatus({ status }) {
    const warnings = status?.typeChecking?.expressionWarnings ?? [];
    return warnings.flatMap(({ fieldRef, warning }, index) => {
      const at = `status.typeChecking.expressionWarnings[${index}]`;
      return [
        ...(warning === "" ? [requiredValue(`${at}.warning`)] : []),
        ...(fieldRef.trim() === "" ? [requiredValue(`${at}.fieldRef`)] : []),
      ];
    });
  },
});

const supportedReasons = ["Forbidden", "Invalid", "RequestEntityTooLarge", "Unauthorized"];
const maxAnnotations = 20;
const maxExpressionBytes = 5 * 1024;

function validateValidationsAndAuditAnnotations(
  spec: DeepReadonly<ValidatingAdmissionPolicySpec>,
  name: string,
): Errors {
  const { validations = [], auditAnnotations = [] } = spec;
  if (validations.length === 0 && auditAnnotations.length === 0) {
    const missingMessage = "validations or auditAnnotations must contain at least one item";
    return [requiredValue("spec.validations", missingMessage), requiredValue("spec.auditAnnotations", missingMessage)];
  }
  const errors = validations.flatMap((validation, index) => checkValidation(validation, `spec.validations[${index}]`));
  if (auditAnnotations.length > maxAnnotations)
    errors.push(
      invalidValue(
        "spec.auditAnnotations",
        auditAnnotations,
        `must not have more than ${maxAnnotations} auditAnnotations`,
      ),
    );
  const keys = new Set<string>();
  for (const [index, { key, valueExpression }] of auditAnnotations.entries()) {
    const at = `spec.auditAnnotations[${index}]`;
    if (name === "") errors.push(invalidValue(`${at}.key`, key, "requires metadata.name be non-empty"));
    else errors.push(...checkName(qualifiedNameProblems, `${name}/${key}`, `${at}.key`));
    const length = valueExpression.trim().length;
    if (length === 0) errors.push(requiredValue(`${at}.valueExpression`, "valueExpression is not specified"));
    if (length > maxExpressionBytes)
      errors.push(requiredValue(`${at}.valueExpression`, `must not exceed ${maxExpressionBytes} bytes in length`));
    if (keys.has(key)) errors.push(duplicateValue(`${at}.key`, key));
    keys.add(key);
  }
  return errors;
}

function checkValidation(validation: DeepReadonly<Validation>, path: string): Errors {
  const { expression, message: text = "", messageExpression = "", reason } = validation;
  const errors: Errors = [];
  if (expression.trim() === "") errors.push(requiredValue(`${path}.expression`, "expression is not specified"));
  if (messageExpression !== "" && messageExpression.trim() === "")
    errors.push(invalidValue(`${path}.messageExpression`, messageExpression, "must be non-empty if specified"));
  if (text !== "" && text.trim() === "")
    errors.push(invalidValue(`${path}.message`, text, "message must be non-empty if specified"));
  else if (/[\n\r]/.test(text.trim()))
    errors.push(invalidValue(`${path}.message`, text, "message must not contain line breaks"));
  if (reason !== undefined && !supportedReasons.includes(reason))
    errors.push(notSupportedValue(`${path}.reason`, reason, supportedReasons));
  return errors;
}
