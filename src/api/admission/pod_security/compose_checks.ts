/**
 * Some Docker Compose settings (ulimits, devices and user) have no equivalent in a pod spec, so Wherry stores them in a
 * pod annotation. These checks apply the Pod Security Standards to that annotation. The node enforces the same rules.
 */
import {
  composeSettingsAnnotation,
  composeSettingsOf,
  isRootUser,
  needsHostAccess,
} from "../../../wherry_api/deploy/compose_settings.ts";
import { type Check, containersOf, describeContainers } from "./checked_pod.ts";

export const checkHostAccess: Check = ({ annotations, spec }) => {
  // Skip a pod with a hostPath volume, because the hostPath check already rejects it.
  if (spec.volumes?.some(({ hostPath }) => hostPath !== undefined)) return undefined;
  const settings = composeSettingsOf({ metadata: { annotations } })?.containers ?? {};
  const violators = containersOf(spec).filter(({ name }) => needsHostAccess(settings[name] ?? {}));
  if (violators.length === 0) return undefined;
  return {
    reason: "raised ulimits or devices",
    detail: `${describeContainers(violators)} must not raise ulimits or request devices in ${composeSettingsAnnotation}`,
  };
};

export const checkRootUser: Check = ({ annotations, spec }) => {
  const settings = composeSettingsOf({ metadata: { annotations } })?.containers ?? {};
  const violators = containersOf(spec).filter(({ name, securityContext }) => {
    const user = settings[name]?.user;
    const isOverridden = (securityContext?.runAsUser ?? spec.securityContext?.runAsUser) !== undefined;
    return user !== undefined && !isOverridden && isRootUser(user);
  });
  if (violators.length === 0) return undefined;
  return {
    reason: "root user",
    detail: `${describeContainers(violators)} must not set the user to root in ${composeSettingsAnnotation}`,
  };
};
