import { checkMessage } from "../../kinds/machinery/check.ts";
import { ClusterRole } from "../../kinds/rbac/cluster_role.ts";
import { ClusterRoleBinding } from "../../kinds/rbac/cluster_role_binding.ts";
import { Role } from "../../kinds/rbac/role.ts";
import { RoleBinding } from "../../kinds/rbac/role_binding.ts";
import { rbacGroup } from "../../kinds/rbac/subject.ts";
import type { StoredObject } from "../registry/object.ts";
import { FollowedObjects, type FollowOptions } from "../registry/watch/object_follower.ts";
import { RoleBook } from "./role_index.ts";

export interface FollowedRoles {
  readonly book: RoleBook;
  /** Resolves when `book` has all roles and bindings of the store. */
  readonly loaded: Promise<void>;
  stop(): void;
}

/** The roles and bindings in the store, as they are now. */
export function followRoles(options: FollowOptions): FollowedRoles {
  const book = new RoleBook();
  const resources = ["roles", "clusterroles", "rolebindings", "clusterrolebindings"];
  const followed = new FollowedObjects(
    options,
    resources.map((plural) => ({ group: rbacGroup, plural })),
    {
      set(object) {
        if (object.kind === "Role") book.setRole(checkMessage(Role, object).object);
        else if (object.kind === "ClusterRole") book.setRole(checkMessage(ClusterRole, object).object);
        else if (object.kind === "RoleBinding") book.setBinding(checkMessage(RoleBinding, object).object);
        else book.setBinding(checkMessage(ClusterRoleBinding, object).object);
      },
      remove({ kind, metadata }: StoredObject) {
        const { namespace = "", name } = metadata;
        if (kind === "Role" || kind === "ClusterRole") book.removeRole(namespace, name);
        else book.removeBinding(namespace, name);
      },
    },
  );
  return { book, loaded: followed.loaded, stop: () => followed.stop() };
}
