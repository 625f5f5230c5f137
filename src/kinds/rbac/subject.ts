import { dnsSubdomainProblems, pathSegmentProblems } from "../machinery/names.ts";
import { checkImmutable, checkName, type Errors } from "../machinery/validation.ts";
import { notSupportedValue, requiredValue } from "../meta/status_error.ts";
import { type DeepReadonly, type Infer, message, optional, required, string } from "../schema.ts";

export const rbacGroup = "rbac.authorization.k8s.io";

export const RoleRef = message(
  "io.k8s.api.rbac.v1.RoleRef",
  {
    apiGroup: required(1, string),
    kind: required(2, string),
    name: required(3, string),
  },
  { mapType: "atomic" },
);
export type RoleRef = Infer<typeof RoleRef>;

export const Subject = message(
  "io.k8s.api.rbac.v1.Subject",
  {
    apiGroup: optional(2, string),
    kind: required(1, string),
    name: required(3, string),
    namespace: optional(4, string),
  },
  { mapType: "atomic" },
);
export type Subject = Infer<typeof Subject>;

/** The fields that RoleBinding and ClusterRoleBinding share. */
interface Binding {
  roleRef: RoleRef;
  subjects?: Subject[] | undefined;
}

export function applyBindingDefaults({ roleRef, subjects = [] }: Binding): void {
  roleRef.apiGroup ||= rbacGroup;
  for (const subject of subjects)
    if (subject.kind === "User" || subject.kind === "Group") subject.apiGroup ||= rbacGroup;
}

export function validateBinding(
  { roleRef, subjects = [] }: DeepReadonly<Binding>,
  old: DeepReadonly<Binding> | undefined,
  namespaced: boolean,
): Errors {
  const errors: Errors = [];
  if (roleRef.apiGroup !== rbacGroup) errors.push(notSupportedValue("roleRef.apiGroup", roleRef.apiGroup, [rbacGroup]));
  const roleKinds = namespaced ? ["Role", "ClusterRole"] : ["ClusterRole"];
  if (!roleKinds.includes(roleRef.kind)) errors.push(notSupportedValue("roleRef.kind", roleRef.kind, roleKinds));
  if (roleRef.name === "") errors.push(requiredValue("roleRef.name"));
  else errors.push(...checkName(pathSegmentProblems, roleRef.name, "roleRef.name"));
  errors.push(...subjects.flatMap((subject, index) => validateSubject(subject, namespaced, `subjects[${index}]`)));
  if (old !== undefined && checkImmutable(roleRef, old.roleRef, "roleRef").length > 0)
    errors.push({
      reason: "FieldValueInvalid",
      field: "roleRef",
      message: `Invalid value: ${JSON.stringify(roleRef)}: cannot change roleRef`,
    });
  return errors;
}

function validateSubject(subject: DeepReadonly<Subject>, namespaced: boolean, path: string): Errors {
  const { kind, name, apiGroup = "", namespace = "" } = subject;
  const errors: Errors = name === "" ? [requiredValue(`${path}.name`)] : [];
  const requireApiGroup = (group: string) => {
    if (apiGroup !== group) errors.push(notSupportedValue(`${path}.apiGroup`, apiGroup, [group]));
  };
  if (kind === "ServiceAccount") {
    if (name !== "") errors.push(...checkName(dnsSubdomainProblems, name, `${path}.name`));
    requireApiGroup("");
    if (!namespaced && namespace === "") errors.push(requiredValue(`${path}.namespace`));
  } else if (kind === "User" || kind === "Group") requireApiGroup(rbacGroup);
  else errors.push(notSupportedValue(`${path}.kind`, kind, ["ServiceAccount", "User", "Group"]));
  return errors;
}
