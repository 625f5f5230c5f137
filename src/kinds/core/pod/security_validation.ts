import { outOfRangeMessage } from "../../machinery/names.ts";
import { checkLocalPath, checkOneOf, type Errors } from "../../machinery/validation.ts";
import { duplicateValue, invalidValue, requiredValue } from "../../meta/status_error.ts";
import type { DeepReadonly } from "../../schema.ts";
import type { AppArmorProfile, SeccompProfile, SecurityContext } from "./container.ts";
import type { PodSpec } from "./spec.ts";
import { dottedSysctl, sysctlNamespace } from "./sysctl_names.ts";

const maxId = 0xffffffff;

function checkId(value: number | bigint | undefined, path: string): Errors {
  return value !== undefined && (value < 0 || value > maxId)
    ? [invalidValue(path, value, outOfRangeMessage(0, maxId))]
    : [];
}

const profileTypes = ["Localhost", "RuntimeDefault", "Unconfined"];

function validateSeccomp(profile: DeepReadonly<SeccompProfile> | undefined, path: string): Errors {
  if (profile === undefined) return [];
  const { type, localhostProfile } = profile;
  const errors: Errors =
    type === ""
      ? [requiredValue(`${path}.type`, "type is required when seccompProfile is set")]
      : checkOneOf(type, profileTypes, `${path}.type`, "required");
  const profilePath = `${path}.localhostProfile`;
  if (type !== "Localhost") {
    if (localhostProfile !== undefined)
      errors.push(invalidValue(profilePath, profile, "can only be set when seccomp type is Localhost"));
  } else if (localhostProfile === undefined)
    errors.push(requiredValue(profilePath, "must be set when seccomp type is Localhost"));
  else errors.push(...checkLocalPath(localhostProfile, profilePath));
  return errors;
}

function validateAppArmor(profile: DeepReadonly<AppArmorProfile> | undefined, path: string): Errors {
  if (profile === undefined) return [];
  const { type, localhostProfile } = profile;
  const errors: Errors =
    type === ""
      ? [requiredValue(`${path}.type`, "type is required when appArmorProfile is set")]
      : checkOneOf(type, profileTypes, `${path}.type`, "required");
  const profilePath = `${path}.localhostProfile`;
  if (type === "Localhost") {
    if (localhostProfile === undefined || localhostProfile === "")
      errors.push(requiredValue(profilePath, "must be set when AppArmor type is Localhost"));
    else if (localhostProfile !== localhostProfile.trim())
      errors.push(invalidValue(profilePath, localhostProfile, "must not be padded with whitespace"));
  } else if (localhostProfile !== undefined)
    errors.push(invalidValue(profilePath, localhostProfile, "can only be set when AppArmor type is Localhost"));
  return errors;
}

/**
 * Validates a container's security context. `hostUsers` is true if the pod uses the host's user namespace, which is the
 * default.
 */
export function validateContainerSecurity(
  security: DeepReadonly<SecurityContext> | undefined,
  hostUsers: boolean,
  path: string,
): Errors {
  if (security === undefined) return [];
  const errors = [
    ...checkId(security.runAsUser, `${path}.runAsUser`),
    ...checkId(security.runAsGroup, `${path}.runAsGroup`),
    ...checkOneOf(security.procMount, ["Default", "Unmasked"], `${path}.procMount`, "optional"),
    ...(security.procMount === "Unmasked" && hostUsers
      ? [invalidValue(`${path}.procMount`, security.procMount, "`hostUsers` must be false to use `Unmasked`")]
      : []),
    ...validateSeccomp(security.seccompProfile, `${path}.seccompProfile`),
    ...validateAppArmor(security.appArmorProfile, `${path}.appArmorProfile`),
  ];
  if (security.allowPrivilegeEscalation === false) {
    if (security.privileged === true)
      errors.push(
        invalidValue(path, security, "cannot set `allowPrivilegeEscalation` to false and `privileged` to true"),
      );
    if (security.capabilities?.add?.includes("CAP_SYS_ADMIN") === true)
      errors.push(
        invalidValue(
          path,
          security,
          "cannot set `allowPrivilegeEscalation` to false and `capabilities.Add` CAP_SYS_ADMIN",
        ),
      );
  }
  return errors;
}

const sysctlNamePattern = "([a-z0-9]([-_a-z0-9]*[a-z0-9])?[\\./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?";
const sysctlRegExp = new RegExp(`^${sysctlNamePattern}$`);

/**
 * For each Linux namespace, the pod field that makes the pod share that namespace with the host. A pod may not set
 * sysctls in a namespace that it shares with the host.
 */
const hostNamespaceFields = { network: "hostNetwork", ipc: "hostIPC" } as const;

export function validatePodSecurity(spec: DeepReadonly<PodSpec>, path: string): Errors {
  const { securityContext: security } = spec;
  if (security === undefined) return [];
  const errors = [
    ...checkId(security.fsGroup, `${path}.fsGroup`),
    ...checkId(security.runAsUser, `${path}.runAsUser`),
    ...checkId(security.runAsGroup, `${path}.runAsGroup`),
    ...(security.supplementalGroups ?? []).flatMap((id, index) => checkId(id, `${path}.supplementalGroups[${index}]`)),
    ...checkOneOf(
      security.fsGroupChangePolicy,
      ["Always", "OnRootMismatch"],
      `${path}.fsGroupChangePolicy`,
      "optional",
    ),
    ...checkOneOf(
      security.supplementalGroupsPolicy,
      ["Merge", "Strict"],
      `${path}.supplementalGroupsPolicy`,
      "optional",
    ),
    ...checkOneOf(
      security.seLinuxChangePolicy,
      ["MountOption", "Recursive"],
      `${path}.seLinuxChangePolicy`,
      "optional",
    ),
    ...validateSeccomp(security.seccompProfile, `${path}.seccompProfile`),
    ...validateAppArmor(security.appArmorProfile, `${path}.appArmorProfile`),
  ];
  const names = new Set<string>();
  for (const [index, { name }] of (security.sysctls ?? []).entries()) {
    const namePath = `${path}.sysctls[${index}].name`;
    if (name === "") errors.push(requiredValue(namePath));
    else if (name.length > 253 || !sysctlRegExp.test(name))
      errors.push(
        invalidValue(namePath, name, `must have at most 253 characters and match regex ^${sysctlNamePattern}$`),
      );
    else if (names.has(name)) errors.push(duplicateValue(namePath, name));
    const namespace = sysctlNamespace(dottedSysctl(name));
    const hostField = namespace && hostNamespaceFields[namespace];
    if (hostField && spec[hostField])
      errors.push(invalidValue(namePath, name, `may not be specified when '${hostField}' is true`));
    names.add(name);
  }
  return errors;
}
