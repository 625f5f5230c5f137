import { checkMessage } from "../../kinds/machinery/check.ts";
import { ClusterRole } from "../../kinds/rbac/cluster_role.ts";
import { ClusterRoleBinding } from "../../kinds/rbac/cluster_role_binding.ts";
import { Role } from "../../kinds/rbac/role.ts";
import { RoleBinding } from "../../kinds/rbac/role_binding.ts";
import { rbacGroup } from "../../kinds/rbac/subject.ts";
import type { StoredObject } from "../registry/object.ts";
import { type FollowOptions, ObjectFollower } from "../registry/watch/object_follower.ts";
import { RoleIndex } from "./role_index.ts";

export interface WatchedRoles {
  readonly index: RoleIndex;
  /** Resolves when `index` has all roles and bindings of the store. */
  readonly loaded: Promise<void>;
  stop(): void;
}

/** Keeps a RoleIndex in sync with the store. */
export function watchRoles(options: FollowOptions): WatchedRoles {
  const index = new RoleIndex();
  const resources = ["roles", "clusterroles", "rolebindings", "clusterrolebindings"];
  const follower = new ObjectFollower(
    options,
    resources.map((plural) => ({ group: rbacGroup, plural })),
    {
      set(object) {
        if (object.kind === "Role") index.setRole(checkMessage(Role, object).object);
        else if (object.kind === "ClusterRole") index.setRole(checkMessage(ClusterRole, object).object);
        else if (object.kind === "RoleBinding") index.setBinding(checkMessage(RoleBinding, object).object);
        else index.setBinding(checkMessage(ClusterRoleBinding, object).object);
      },
      remove({ kind, metadata }: StoredObject) {
        const { namespace = "", name } = metadata;
        if (kind === "Role" || kind === "ClusterRole") index.removeRole(namespace, name);
        else index.removeBinding(namespace, name);
      },
    },
  );
  return { index, loaded: follower.loaded, stop: () => follower.stop() };
}
