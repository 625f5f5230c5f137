import {
  type Check,
  containersOf,
  describeContainers,
  describeViolators,
  pluralize,
  quoteNames,
  sortedUnique,
} from "./checked_pod.ts";

/** The checks of the baseline Pod Security Standard. The `reason` and `detail` texts are the same as in Kubernetes. */

export const hostNamespaces: Check = ({ spec }) => {
  const enabledFields = (["hostNetwork", "hostPID", "hostIPC"] as const).filter((field) => spec[field]);
  return enabledFields.length === 0
    ? undefined
    : { reason: "host namespaces", detail: enabledFields.map((field) => `${field}=true`).join(", ") };
};

export const privileged: Check = ({ spec }) => {
  const violators = containersOf(spec).filter(({ securityContext }) => securityContext?.privileged);
  if (violators.length === 0) return undefined;
  return {
    reason: "privileged",
    detail: `${describeContainers(violators)} must not set securityContext.privileged=true`,
  };
};

const defaultCapabilities = [
  "AUDIT_WRITE",
  "CHOWN",
  "DAC_OVERRIDE",
  "FOWNER",
  "FSETID",
  "KILL",
  "MKNOD",
  "NET_BIND_SERVICE",
  "SETFCAP",
  "SETGID",
  "SETPCAP",
  "SETUID",
  "SYS_CHROOT",
];

export const capabilities: Check = ({ spec }) => {
  const nonDefaultCapabilitiesOf = (container: ReturnType<typeof containersOf>[number]) =>
    (container.securityContext?.capabilities?.add ?? []).filter((name) => !defaultCapabilities.includes(name));
  const violators = containersOf(spec).filter((container) => nonDefaultCapabilitiesOf(container).length > 0);
  if (violators.length === 0) return undefined;
  const added = quoteNames(sortedUnique(violators.flatMap(nonDefaultCapabilitiesOf)));
  return {
    reason: "non-default capabilities",
    detail: `${describeContainers(violators)} must not include ${added} in securityContext.capabilities.add`,
  };
};

export const hostPathVolumes: Check = ({ spec }) => {
  const violators = (spec.volumes ?? []).filter(({ hostPath }) => hostPath !== undefined).map(({ name }) => name);
  if (violators.length === 0) return undefined;
  return {
    reason: "hostPath volumes",
    detail: `${pluralize(violators.length, "volume", "volumes")} ${quoteNames(violators)}`,
  };
};

export const hostPorts: Check = ({ spec }) => {
  const portsOf = (container: ReturnType<typeof containersOf>[number]) =>
    (container.ports ?? []).flatMap(({ hostPort }) => (hostPort ? [String(hostPort)] : []));
  const violators = containersOf(spec).filter((container) => portsOf(container).length > 0);
  if (violators.length === 0) return undefined;
  const ports = sortedUnique(violators.flatMap(portsOf));
  const verb = pluralize(violators.length, "uses", "use");
  const noun = pluralize(ports.length, "hostPort", "hostPorts");
  return { reason: "hostPort", detail: `${describeContainers(violators)} ${verb} ${noun} ${ports.join(", ")}` };
};

export const hostProbes: Check = ({ spec }) => {
  const hostsOf = ({ lifecycle, ...probes }: ReturnType<typeof containersOf>[number]) =>
    [
      probes.livenessProbe,
      probes.readinessProbe,
      probes.startupProbe,
      lifecycle?.postStart,
      lifecycle?.preStop,
    ].flatMap((action) => [action?.httpGet?.host, action?.tcpSocket?.host].flatMap((host) => (host ? [host] : [])));
  const violators = containersOf(spec).filter((container) => hostsOf(container).length > 0);
  if (violators.length === 0) return undefined;
  const hosts = sortedUnique(violators.flatMap(hostsOf));
  const noun = pluralize(hosts.length, "probe or lifecycle host", "probe or lifecycle hosts");
  return {
    reason: "probe or lifecycle host",
    detail: `${describeContainers(violators)} ${pluralize(violators.length, "uses", "use")} ${noun} ${quoteNames(hosts)}`,
  };
};

const appArmorAnnotationPrefix = "container.apparmor.security.beta.kubernetes.io/";

export const appArmorProfile: Check = ({ annotations, spec }) => {
  const forbiddenTypeOf = (
    context: { readonly appArmorProfile?: { readonly type: string } | undefined } | undefined,
  ) => {
    const type = context?.appArmorProfile?.type;
    return type === undefined || type === "RuntimeDefault" || type === "Localhost" ? undefined : type;
  };
  const podProfileType = forbiddenTypeOf(spec.securityContext);
  const violators = containersOf(spec).filter(({ securityContext }) => forbiddenTypeOf(securityContext) !== undefined);
  const types = [podProfileType, ...violators.map(({ securityContext }) => forbiddenTypeOf(securityContext))].filter(
    (type) => type !== undefined,
  );
  const forbiddenAnnotations = Object.entries(annotations)
    .filter(
      ([key, value]) => key.startsWith(appArmorAnnotationPrefix) && !/^$|^runtime\/default$|^localhost\//.test(value),
    )
    .map(([key, value]) => `${key}=${JSON.stringify(value)}`);
  const violatorDescriptions = [
    describeViolators(podProfileType !== undefined, violators),
    forbiddenAnnotations.length === 0 ? undefined : pluralize(forbiddenAnnotations.length, "annotation", "annotations"),
  ].filter((each) => each !== undefined);
  if (violatorDescriptions.length === 0) return undefined;
  const values = [...sortedUnique(types), ...forbiddenAnnotations.sort()];
  return {
    reason: pluralize(values.length, "forbidden AppArmor profile", "forbidden AppArmor profiles"),
    detail: `${violatorDescriptions.join(" and ")} must not set AppArmor profile type to ${quoteNames(values)}`,
  };
};

export function seLinuxOptions(...allowedTypes: readonly string[]): Check {
  return ({ spec }) => {
    const isForbidden = ({
      type = "",
      user = "",
      role = "",
    }: NonNullable<typeof spec.securityContext>["seLinuxOptions"] & object) =>
      !["", ...allowedTypes].includes(type) || user !== "" || role !== "";
    const podOptions = spec.securityContext?.seLinuxOptions;
    const isPodViolating = podOptions !== undefined && isForbidden(podOptions);
    const violators = containersOf(spec).filter(({ securityContext }) => {
      const options = securityContext?.seLinuxOptions;
      return options !== undefined && isForbidden(options);
    });
    const violatorsText = describeViolators(isPodViolating, violators);
    if (violatorsText === undefined) return undefined;
    const options = [
      isPodViolating ? podOptions : undefined,
      ...violators.map(({ securityContext }) => securityContext?.seLinuxOptions),
    ];
    const types = sortedUnique(options.flatMap((each) => each?.type ?? [])).filter(
      (type) => !["", ...allowedTypes].includes(type),
    );
    const problems = [
      ...(types.length > 0 ? [`${pluralize(types.length, "type", "types")} ${quoteNames(types)}`] : []),
      ...(options.some((each) => each?.user) ? ["user may not be set"] : []),
      ...(options.some((each) => each?.role) ? ["role may not be set"] : []),
    ];
    return {
      reason: "seLinuxOptions",
      detail: `${violatorsText} set forbidden securityContext.seLinuxOptions: ${problems.join("; ")}`,
    };
  };
}

export const procMount: Check = ({ spec }) => {
  const violators = containersOf(spec).filter(
    ({ securityContext }) => (securityContext?.procMount ?? "Default") !== "Default",
  );
  if (violators.length === 0) return undefined;
  const types = quoteNames(sortedUnique(violators.map(({ securityContext }) => securityContext?.procMount ?? "")));
  return {
    reason: "procMount",
    detail: `${describeContainers(violators)} must not set securityContext.procMount to ${types}`,
  };
};

const seccompAnnotationPattern = /^(seccomp|container\.seccomp)\.security\.alpha\.kubernetes\.io\//;

/** Checks the seccomp annotations, which configured seccomp before Kubernetes 1.19. */
export const seccompAnnotation: Check = ({ annotations }) => {
  const violators = Object.entries(annotations)
    .filter(
      ([key, value]) => seccompAnnotationPattern.test(key) && !/^(runtime|docker)\/default$|^localhost\//.test(value),
    )
    .map(([key, value]) => `${key}=${JSON.stringify(value)}`)
    .sort();
  if (violators.length === 0) return undefined;
  const noun = pluralize(violators.length, "annotation", "annotations");
  return { reason: "seccompProfile", detail: `forbidden ${noun} ${violators.join(", ")}` };
};

export const seccompProfile: Check = ({ spec }) => {
  const isForbiddenType = (type: string | undefined) =>
    type !== undefined && type !== "RuntimeDefault" && type !== "Localhost";
  const podProfileType = spec.securityContext?.seccompProfile?.type;
  const violators = containersOf(spec).filter(({ securityContext }) =>
    isForbiddenType(securityContext?.seccompProfile?.type),
  );
  const violatorsText = describeViolators(isForbiddenType(podProfileType), violators);
  if (violatorsText === undefined) return undefined;
  const types = [podProfileType, ...violators.map(({ securityContext }) => securityContext?.seccompProfile?.type)];
  const forbidden = quoteNames(sortedUnique(types.flatMap((type) => (isForbiddenType(type) ? (type ?? []) : []))));
  return {
    reason: "seccompProfile",
    detail: `${violatorsText} must not set securityContext.seccompProfile.type to ${forbidden}`,
  };
};

export function sysctls(...allowed: readonly string[]): Check {
  return ({ spec }) => {
    const violators = (spec.securityContext?.sysctls ?? [])
      .map(({ name }) => name)
      .filter((name) => !allowed.includes(name));
    return violators.length === 0 ? undefined : { reason: "forbidden sysctls", detail: violators.join(", ") };
  };
}

export const hostProcess: Check = ({ spec }) => {
  const violators = containersOf(spec).filter(({ securityContext }) => securityContext?.windowsOptions?.hostProcess);
  const violatorsText = describeViolators(spec.securityContext?.windowsOptions?.hostProcess === true, violators);
  if (violatorsText === undefined) return undefined;
  return {
    reason: "hostProcess",
    detail: `${violatorsText} must not set securityContext.windowsOptions.hostProcess=true`,
  };
};
