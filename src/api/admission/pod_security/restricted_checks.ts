import { seccompProfile } from "./baseline_checks.ts";
import {
  type AnyContainer,
  type Check,
  type CheckedPod,
  containersOf,
  namesOf,
  plural,
  quoted,
  settersOf,
  unique,
} from "./checked_pod.ts";

/** The additional checks of the restricted Pod Security Standard. The `reason` and `detail` texts match Kubernetes'. */

export const allowPrivilegeEscalation: Check = ({ spec }) => {
  const bad = containersOf(spec).filter(({ securityContext }) => securityContext?.allowPrivilegeEscalation !== false);
  if (bad.length === 0) return undefined;
  return {
    reason: "allowPrivilegeEscalation != false",
    detail: `${namesOf(bad)} must set securityContext.allowPrivilegeEscalation=false`,
  };
};

export const droppedCapabilities: Check = ({ spec }) => {
  const added = ({ securityContext }: AnyContainer) =>
    (securityContext?.capabilities?.add ?? []).filter((name) => name !== "NET_BIND_SERVICE");
  const containers = containersOf(spec);
  const notDroppingAll = containers.filter(
    ({ securityContext }) => !securityContext?.capabilities?.drop?.includes("ALL"),
  );
  const addingCapabilities = containers.filter((container) => added(container).length > 0);
  const details: string[] = [];
  if (notDroppingAll.length > 0)
    details.push(`${namesOf(notDroppingAll)} must set securityContext.capabilities.drop=["ALL"]`);
  if (addingCapabilities.length > 0) {
    const names = quoted(unique(addingCapabilities.flatMap(added)));
    details.push(`${namesOf(addingCapabilities)} must not include ${names} in securityContext.capabilities.add`);
  }
  return details.length === 0 ? undefined : { reason: "unrestricted capabilities", detail: details.join("; ") };
};

const allowedVolumes = [
  "configMap",
  "csi",
  "downwardAPI",
  "emptyDir",
  "ephemeral",
  "persistentVolumeClaim",
  "projected",
  "secret",
];

export const restrictedVolumes: Check = ({ spec }) => {
  const typeOf = ({ name: _, ...source }: NonNullable<CheckedPod["spec"]["volumes"]>[number]) =>
    Object.entries(source).find(([, value]) => value !== undefined)?.[0] ?? "unknown";
  const bad = (spec.volumes ?? []).filter((volume) => !allowedVolumes.includes(typeOf(volume)));
  if (bad.length === 0) return undefined;
  const names = `${plural(bad.length, "volume", "volumes")} ${quoted(bad.map(({ name }) => name))}`;
  const types = unique(bad.map(typeOf));
  const noun = plural(types.length, "restricted volume type", "restricted volume types");
  return {
    reason: "restricted volume types",
    detail: `${names} ${plural(bad.length, "uses", "use")} ${noun} ${quoted(types)}`,
  };
};

export const runAsNonRoot: Check = ({ spec }) => {
  const reason = "runAsNonRoot != true";
  const settingOf = ({ securityContext }: AnyContainer) => securityContext?.runAsNonRoot;
  const podSetting = spec.securityContext?.runAsNonRoot;
  const containers = containersOf(spec);
  const setters = settersOf(
    podSetting === false,
    containers.filter((each) => settingOf(each) === false),
  );
  if (setters !== undefined) return { reason, detail: `${setters} must not set securityContext.runAsNonRoot=false` };
  const unset = podSetting ? [] : containers.filter((each) => settingOf(each) === undefined);
  if (unset.length === 0) return undefined;
  return { reason, detail: `pod or ${namesOf(unset)} must set securityContext.runAsNonRoot=true` };
};

export const runAsUser: Check = ({ spec }) => {
  const bad = containersOf(spec).filter(({ securityContext }) => securityContext?.runAsUser === 0);
  const setters = settersOf(spec.securityContext?.runAsUser === 0, bad);
  return setters === undefined ? undefined : { reason: "runAsUser=0", detail: `${setters} must not set runAsUser=0` };
};

/** The pod or every container must specify a seccomp profile. */
export const requiredSeccompProfile: Check = (pod) => {
  const violation = seccompProfile(pod);
  if (violation !== undefined || pod.spec.securityContext?.seccompProfile !== undefined) return violation;
  const unset = containersOf(pod.spec).filter(({ securityContext }) => securityContext?.seccompProfile === undefined);
  if (unset.length === 0) return undefined;
  return {
    reason: "seccompProfile",
    detail: `pod or ${namesOf(unset)} must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost"`,
  };
};
