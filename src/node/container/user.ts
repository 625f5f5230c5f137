/**
 * Resolves the user and groups of a container's process from the image's /etc/passwd and /etc/group, as containerd
 * does. The functions here do no I/O.
 */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { type AnyContainer, ConfigError } from "./environment.ts";
import type { ContainerSecurity, ImageAccounts } from "./runtime.ts";

export interface ContainerUser {
  readonly uid: number;
  readonly gid: number;
  /** All groups of the process, including the primary group `gid`. */
  readonly supplementalGroups: readonly number[];
}

export interface UserInput {
  readonly pod: Observed<Pod>;
  readonly container: AnyContainer;
  /** The image's USER: "", "app", "1000" or "app:staff". */
  readonly imageUser: string;
  /**
   * The `user` and `group_add` settings, if the pod runs a Docker Compose service. If the service sets `user`, the
   * caller also passes that value as `imageUser`, in place of the image's USER.
   */
  readonly overrides?:
    | { readonly user?: string | undefined; readonly groups?: readonly string[] | undefined }
    | undefined;
  /** Undefined if the image's files could not be read. */
  readonly accounts: ImageAccounts | undefined;
}

export interface ResolvedUser {
  /** The IDs to pass to the runtime. */
  readonly runtimeIds: Pick<ContainerSecurity, "runAsUser" | "runAsGroup" | "supplementalGroups">;
  /** The IDs that the process gets, for the container's status. Absent if they are unknown. */
  readonly user?: ContainerUser;
}

const isNumber = (text: string | undefined): text is string => text !== undefined && /^\d+$/.test(text);

/**
 * Parses passwd(5) or group(5). Both have the name first and the ID third. The fourth field is the primary group ID in
 * passwd, and the member list in group.
 */
function parseAccountFile(text: string) {
  return text.split("\n").flatMap((line) => {
    const [name = "", , id, gidOrMembers = ""] = line.trim().split(":");
    return isNumber(id) && !name.startsWith("#") ? [{ name, id: Number(id), gidOrMembers }] : [];
  });
}

/**
 * Resolves the container's user and groups. Throws ConfigError if a required name is not in the image.
 *
 * Docker ignores supplementalGroupsPolicy. If Docker is given no primary group, it always adds the user's groups from
 * the image. If it is given a primary group, it never adds them. To follow the policy, this function passes explicit
 * numeric IDs whenever a primary group is set or the policy is Strict.
 */
export function resolveUser({ pod, container, imageUser, accounts, overrides }: UserInput): ResolvedUser {
  const podSecurityContext = pod.spec.securityContext ?? {};
  const runAsUser = container.securityContext?.runAsUser ?? podSecurityContext.runAsUser;
  const runAsGroup = container.securityContext?.runAsGroup ?? podSecurityContext.runAsGroup;
  const podGroups = [
    ...(podSecurityContext.supplementalGroups ?? []),
    ...(podSecurityContext.fsGroup === undefined ? [] : [podSecurityContext.fsGroup]),
  ];
  const isStrict = podSecurityContext.supplementalGroupsPolicy === "Strict";
  const [userName = "", imageGroup = ""] = (runAsUser === undefined ? imageUser : String(runAsUser)).split(":");
  const wantedUser = userName || "0";
  const wantedGroup = runAsGroup === undefined ? imageGroup : String(runAsGroup);

  const groups = parseAccountFile(accounts?.group ?? "");
  for (const wanted of overrides?.groups ?? []) {
    const group = isNumber(wanted) ? { id: Number(wanted) } : groups.find(({ name }) => name === wanted);
    if (group === undefined) throw new ConfigError(`cannot find the group "${wanted}" in the image's /etc/group`);
    podGroups.push(group.id);
  }
  const account = parseAccountFile(accounts?.passwd ?? "").find(({ name, id }) =>
    isNumber(wantedUser) ? id === Number(wantedUser) : name === wantedUser,
  );
  const uid = isNumber(wantedUser) ? Number(wantedUser) : account?.id;
  const defaultGid = accounts && (isNumber(account?.gidOrMembers) ? Number(account.gidOrMembers) : 0);
  const requestedGid = isNumber(wantedGroup)
    ? Number(wantedGroup)
    : groups.find(({ name }) => name === wantedGroup)?.id;
  const gid = wantedGroup === "" ? defaultGid : requestedGid;

  const idsFromSpec = {
    ...(runAsUser === undefined ? {} : { runAsUser: Number(runAsUser) }),
    supplementalGroups: podGroups.map(Number),
  };
  if (uid === undefined || gid === undefined) {
    if (overrides?.user !== undefined)
      throw new ConfigError(`cannot find the user "${overrides.user}" in the image's /etc/passwd and /etc/group`);
    if (!isStrict && runAsGroup === undefined) return { runtimeIds: idsFromSpec };
    const missingEntry = uid === undefined ? `user "${wantedUser}"` : `the group of user "${wantedUser}"`;
    throw new ConfigError(
      `cannot find ${missingEntry} in the image's /etc/passwd and /etc/group, which ` +
        `${isStrict ? "supplementalGroupsPolicy: Strict" : "runAsGroup"} needs. Set both runAsUser and runAsGroup`,
    );
  }
  const memberships = groups.filter(
    ({ gidOrMembers }) => account !== undefined && gidOrMembers.split(",").includes(account.name),
  );
  // Compose services behave as in Docker: an explicit group turns off the user's memberships from /etc/group.
  const skipsMemberships = isStrict || (overrides !== undefined && wantedGroup !== "");
  const additionalGroups = [
    ...new Set([...(skipsMemberships ? [] : memberships.map(({ id }) => id)), ...podGroups.map(Number)]),
  ];
  const needsExplicitIds = isStrict || wantedGroup !== "" || overrides?.user !== undefined;
  return {
    runtimeIds: needsExplicitIds
      ? { runAsUser: uid, runAsGroup: gid, supplementalGroups: additionalGroups }
      : idsFromSpec,
    user: { uid, gid, supplementalGroups: [...new Set([gid, ...additionalGroups])] },
  };
}
