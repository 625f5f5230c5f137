import type { Column, KubeObject, Observed } from "../kind.ts";
import { ageColumn, nameColumn, wide } from "../machinery/columns.ts";
import type { DeepReadonly } from "../schema.ts";
import type { RoleRef, Subject } from "./subject.ts";

interface BindingObject extends KubeObject {
  roleRef: RoleRef;
  subjects?: Subject[] | undefined;
}

/** The columns of RoleBindings and ClusterRoleBindings. */
export const bindingColumns: readonly Column<BindingObject>[] = [
  nameColumn,
  {
    name: "Role",
    type: "string",
    description: "The kind and name of the role that is granted.",
    cell: ({ roleRef }) => `${roleRef.kind}/${roleRef.name}`,
  },
  ageColumn,
  wide({ name: "Users", type: "string", description: "Users who have the role.", cell: subjectNamesCell("User") }),
  wide({ name: "Groups", type: "string", description: "Groups that have the role.", cell: subjectNamesCell("Group") }),
  wide({
    name: "ServiceAccounts",
    type: "string",
    description: "ServiceAccounts that have the role.",
    cell: subjectNamesCell("ServiceAccount"),
  }),
];

function subjectNamesCell(kind: string): (binding: Observed<BindingObject>) => string {
  const nameOf = ({ namespace, name }: DeepReadonly<Subject>) => (namespace ? `${namespace}/${name}` : name);
  return ({ subjects = [] }) =>
    subjects
      .filter((subject) => subject.kind === kind)
      .map(nameOf)
      .join(", ");
}
