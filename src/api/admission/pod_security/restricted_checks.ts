import { seccompProfile } from "./baseline_checks.ts";
import {
  type AnyContainer,
  type Check,
  type CheckedPod,
  containersOf,
  describeContainers,
  describeViolators,
  pluralize,
  quoteNames,
  sortedUnique,
} from "./checked_pod.ts";

/**
 * The additional checks of the restricted Pod Security Standard. The `reason` and `detail` texts are the same as in
 * Kubernetes.
 */

export const allowPrivilegeEscalation: Check = ({ spec }) => {
  const violators = containersOf(spec).filter(
    ({ securityContext }) => securityContext?.allowPrivilegeEscalation !== false,
  );
  if (violators.length === 0) return undefined;
  return {
    reason: "allowPrivilegeEscalation != false",
    detail: `${describeContainers(violators)} must set securityContext.allowPrivilegeEscalation=false`,
  };
};

export const droppedCapabilities: Check = ({ spec }) => {
  const forbiddenCapabilitiesOf = ({ securityContext }: AnyContainer) =>
    (securityContext?.capabilities?.add ?? []).filter((name) => name !== "NET_BIND_SERVICE");
  const containers = containersOf(spec);
  const containersNotDroppingAll = containers.filter(
    ({ securityContext }) => !securityContext?.capabilities?.drop?.includes("ALL"),
  );
  const containersAddingCapabilities = containers.filter((container) => forbiddenCapabilitiesOf(container).length > 0);
  const details: string[] = [];
  if (containersNotDroppingAll.length > 0)
    details.push(`${describeContainers(containersNotDroppingAll)} must set securityContext.capabilities.drop=["ALL"]`);
  if (containersAddingCapabilities.length > 0) {
    const names = quoteNames(sortedUnique(containersAddingCapabilities.flatMap(forbiddenCapabilitiesOf)));
    details.push(
      `${describeContainers(containersAddingCapabilities)} must not include ${names} in securityContext.capabilities.add`,
    );
  }
  return details.length === 0 ? undefined : { reason: "unrestricted capabilities", detail: details.join("; ") };
};

const allowedVolumeTypes = [
  "configMap",
  "csi",
  "downwardAPI",
  "emptyDir",
  "ephemeral",
  "image",
  "persistentVolumeClaim",
  "projected",
  "secret",
];

export const restrictedVolumes: Check = ({ spec }) => {
  const typeOf = ({ name: _, ...source }: NonNullable<CheckedPod["spec"]["volumes"]>[number]) =>
    Object.entries(source).find(([, value]) => value !== undefined)?.[0] ?? "unknown";
  const violators = (spec.volumes ?? []).filter((volume) => !allowedVolumeTypes.includes(typeOf(volume)));
  if (violators.length === 0) return undefined;
  const names = `${pluralize(violators.length, "volume", "volumes")} ${quoteNames(violators.map(({ name }) => name))}`;
  const types = sortedUnique(violators.map(typeOf));
  const noun = pluralize(types.length, "restricted volume type", "restricted volume types");
  return {
    reason: "restricted volume types",
    detail: `${names} ${pluralize(violators.length, "uses", "use")} ${noun} ${quoteNames(types)}`,
  };
};

export const runAsNonRoot: Check = ({ spec }) => {
  const reason = "runAsNonRoot != true";
  const settingOf = ({ securityContext }: AnyContainer) => securityContext?.runAsNonRoot;
  const podSetting = spec.securityContext?.runAsNonRoot;
  const containers = containersOf(spec);
  const violatorsText = describeViolators(
    podSetting === false,
    containers.filter((each) => settingOf(each) === false),
  );
  if (violatorsText !== undefined)
    return { reason, detail: `${violatorsText} must not set securityContext.runAsNonRoot=false` };
  const containersWithoutSetting = podSetting ? [] : containers.filter((each) => settingOf(each) === undefined);
  if (containersWithoutSetting.length === 0) return undefined;
  return {
    reason,
    detail: `pod or ${describeContainers(containersWithoutSetting)} must set securityContext.runAsNonRoot=true`,
  };
};

export const runAsUser: Check = ({ spec }) => {
  const violators = containersOf(spec).filter(({ securityContext }) => securityContext?.runAsUser === 0);
  const violatorsText = describeViolators(spec.securityContext?.runAsUser === 0, violators);
  return violatorsText === undefined
    ? undefined
    : { reason: "runAsUser=0", detail: `${violatorsText} must not set runAsUser=0` };
};

/** The pod or every container must specify a seccomp profile. */
export const requiredSeccompProfile: Check = (pod) => {
  const violation = seccompProfile(pod);
  if (violation !== undefined || pod.spec.securityContext?.seccompProfile !== undefined) return violation;
  const containersWithoutProfile = containersOf(pod.spec).filter(
    ({ securityContext }) => securityContext?.seccompProfile === undefined,
  );
  if (containersWithoutProfile.length === 0) return undefined;
  return {
    reason: "seccompProfile",
    detail: `pod or ${describeContainers(containersWithoutProfile)} must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost"`,
  };
};
