/** Converts a service's ulimits, GPUs and device rules to settings that the node passes to Docker unchanged. */
import type { ContainerSettings, DeviceRequest } from "../../../wherry_api/deploy/compose_settings.ts";
import type { DeviceRequestSpec, ServiceSpec } from "../project/service_spec.ts";
import { ComposeError } from "../syntax/compose_error.ts";

/**
 * A placeholder hostPath volume, which is never mounted. It is added to a pod whose Docker settings need host access,
 * so that Pod Security admission restricts the pod. Admission does not understand those settings, but it does check for
 * hostPath volumes.
 */
export const hostAccessMarkerVolume = { name: "raised-ulimits-or-devices", hostPath: { path: "/dev/null" } };

/** Whether the device is a CDI name, such as "nvidia.com/gpu=all", rather than a path. */
export const isCdiDevice = (source: string) => /^[\w.-]+\/[\w.-]+=\S+$/.test(source);

export function hostSettingsOf(service: string, spec: ServiceSpec): ContainerSettings {
  const ulimits = Object.entries(spec.ulimits ?? {}).map(([name, limit]) => {
    const { soft, hard } = typeof limit === "number" ? { soft: limit, hard: limit } : limit;
    if (hard >= 0 && (soft < 0 || soft > hard))
      throw ComposeError.at(`services.${service}.ulimits.${name}`, `: the soft limit is above the hard limit ${hard}`);
    return { name, soft, hard };
  });
  const { gpus = [], devices = [], device_cgroup_rules: deviceCgroupRules = [] } = spec;
  const cdiDevices = devices.map(({ source }) => source).filter(isCdiDevice);
  const deviceRequests = [
    ...(spec.deploy?.resources?.reservations?.devices ?? []).map(requestOf),
    ...(gpus === "all" ? [{}] : gpus).map((one: DeviceRequestSpec) =>
      requestOf({ ...one, capabilities: [...new Set([...(one.capabilities ?? []), "gpu"])] }),
    ),
    ...(cdiDevices.length === 0 ? [] : [{ driver: "cdi", ids: cdiDevices }]),
  ];
  return {
    ...(ulimits.length === 0 ? {} : { ulimits }),
    ...(deviceRequests.length === 0 ? {} : { deviceRequests }),
    ...(deviceCgroupRules.length === 0 ? {} : { deviceCgroupRules }),
  };
}

function requestOf({
  driver,
  count = "all",
  device_ids: ids,
  capabilities,
  options,
}: DeviceRequestSpec): DeviceRequest {
  const selection = ids === undefined ? { count: count === "all" ? -1 : count } : { ids };
  return { driver, ...selection, capabilities, options };
}
