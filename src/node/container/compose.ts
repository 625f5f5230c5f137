/**
 * Applies the settings of a Docker Compose service to its container. The settings come from a pod annotation (see
 * wherry_api/deploy/compose_settings.ts). Does no I/O.
 */

import { z } from "zod";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { integerValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import {
  type ContainerSettings,
  composeSettingsAnnotation,
  HealthTiming,
  healthProbes,
  needsHostAccess,
  readComposeSettings,
} from "../../wherry_api/deploy/compose_settings.ts";
import { imagePortName, mayServeHttp } from "../../wherry_api/deploy/image_ports.ts";
import { hostnameOf } from "./config.ts";
import { type AnyContainer, ConfigError } from "./environment.ts";
import type { ContainerConfig, Mount, ObservedContainer, ObservedImage } from "./runtime.ts";

/** The container label that stores the image's health check, so that a restarted kubelet can keep running the check. */
const healthCheckLabel = "io.wherry.health-check";
/** A container label that holds the image's exposed ports, for the pod's status. */
const imagePortsLabel = "io.wherry.image-ports";
const maxImagePorts = 32;
const HealthCheck = HealthTiming.extend({ command: z.array(z.string()) });

/**
 * Returns the container's Compose settings, or undefined if it is not a Compose service. Throws ConfigError if the
 * annotation is invalid, because ignoring it could drop the configured user or a limit.
 */
export function containerSettings(pod: Observed<Pod>, container: AnyContainer): ContainerSettings | undefined {
  const settings = readComposeSettings(pod);
  if (settings === "invalid")
    throw new ConfigError(`the annotation ${composeSettingsAnnotation} is invalid: apply the Compose file again`);
  return settings?.containers[container.name];
}

export interface ComposeInput {
  readonly pod: Observed<Pod>;
  readonly container: AnyContainer;
  readonly image: ObservedImage;
  /** Whether the volume is writable and has no files. */
  isEmptyVolume(volume: string): boolean;
}

export function withComposeSettings(config: ContainerConfig, input: ComposeInput): ContainerConfig {
  const { pod, container, image } = input;
  const settings = containerSettings(pod, container);
  // Set both labels to "", so that the container cannot inherit them from its image. The kubelet builds probes from
  // these labels, and an image must not be able to inject a probe that way.
  const labels = { ...config.labels, [healthCheckLabel]: "", [imagePortsLabel]: "" };
  if (settings === undefined) return { ...config, labels };
  if (needsHostAccess(settings) && !pod.spec.volumes?.some(({ hostPath }) => hostPath !== undefined))
    throw new ConfigError("raised ulimits and GPUs need a pod with a hostPath volume: apply the Compose file again");
  const devices = [...(config.devices ?? [])];
  const mounts = config.mounts.flatMap((mount): Mount[] => {
    const { hostPath, containerPath } = mount;
    const volumeMount = container.volumeMounts?.find(({ mountPath }) => mountPath === containerPath);
    const volume = pod.spec.volumes?.find(({ name }) => name === volumeMount?.name);
    if (volume === undefined || volumeMount?.subPath || volumeMount?.subPathExpr) return [mount];
    const permissions = settings.devices?.[containerPath];
    // Turn a mount into a device only if its volume is a hostPath, so that Pod Security admission still controls access
    // to devices.
    if (permissions !== undefined && volume.hostPath !== undefined) {
      devices.push({ hostPath, containerPath, permissions });
      return [];
    }
    const tmpfs = settings.tmpfs?.[containerPath];
    if (tmpfs !== undefined && volume.emptyDir?.medium === "Memory")
      return [{ ...mount, tmpfs: tmpfsOptionsWithinSpec(tmpfs, mount, volume.emptyDir.sizeLimit) }];
    const isPersistent = (volume.persistentVolumeClaim ?? volume.hostPath ?? volume.nfs) !== undefined;
    // Never copy image files into a read-only hostPath, because an admission policy may allow the hostPath only for
    // reading.
    const isWritable = volume.hostPath === undefined || !mount.readOnly;
    // `settings.fill` lists the mount paths at which an empty volume is populated with the image's files.
    const shouldCopyFromImage =
      (isPersistent || volume.emptyDir) &&
      isWritable &&
      settings.fill?.includes(containerPath) &&
      input.isEmptyVolume(volume.name);
    if (shouldCopyFromImage) return [{ ...mount, fillFromImage: true }];
    return [
      isPersistent && mount.readOnly && !mount.recursiveReadOnly
        ? { ...mount, recursiveReadOnlyIfPossible: true }
        : mount,
    ];
  });
  const healthCheck = settings.imageHealthCheck &&
    image.healthCheck && { ...image.healthCheck, ...settings.imageHealthCheck };
  const { ulimits, deviceRequests, deviceCgroupRules } = settings;
  return {
    ...config,
    env: withoutApiVariables(config.env, input),
    mounts,
    ...(settings.noEntrypoint && config.command === undefined ? { command: [] } : {}),
    ...(settings.noNetwork ? { noNetwork: { hostname: hostnameOf(pod) } } : {}),
    ...(settings.noNewPrivileges ? { security: { ...config.security, noNewPrivileges: true } } : {}),
    ...(ulimits ? { ulimits } : {}),
    ...(deviceRequests ? { deviceRequests } : {}),
    ...(deviceCgroupRules ? { deviceCgroupRules } : {}),
    ...(devices.length > 0 ? { devices } : {}),
    ...(settings.pidsLimit === undefined ? {} : { pidsLimit: settings.pidsLimit }),
    ...(settings.init ? { init: true } : {}),
    labels: {
      ...labels,
      ...(healthCheck ? { [healthCheckLabel]: JSON.stringify(healthCheck) } : {}),
      [imagePortsLabel]: (image.exposedPorts ?? []).slice(0, maxImagePorts).join(","),
    },
  };
}

/**
 * Returns the tmpfs options with the pod spec's `readOnly` and `sizeLimit` applied. The spec takes precedence, because
 * admission control sees only the spec.
 */
function tmpfsOptionsWithinSpec(
  options: readonly string[],
  { readOnly }: Mount,
  sizeLimit: string | undefined,
): string[] {
  const bytes = sizeLimit === undefined ? 0 : integerValue(parseQuantity(sizeLimit));
  const isReplaced = (option: string) => (readOnly && /^r[ow]$/.test(option)) || (bytes > 0 && /^size=/.test(option));
  return [
    ...options.filter((option) => !isReplaced(option)),
    ...(readOnly ? ["ro"] : []),
    ...(bytes > 0 ? [`size=${bytes}`] : []),
  ];
}

/**
 * Removes the KUBERNETES_SERVICE_* and KUBERNETES_PORT* variables if the pod has no service account token. Many
 * applications try to use the API whenever KUBERNETES_SERVICE_HOST is set.
 */
function withoutApiVariables(env: ContainerConfig["env"], { pod, container }: ComposeInput): ContainerConfig["env"] {
  if (pod.spec.automountServiceAccountToken !== false) return env;
  const isDeclared = (name: string) => container.env?.some((variable) => variable.name === name) === true;
  return env.filter(({ name }) => !/^KUBERNETES_(SERVICE_|PORT)/.test(name) || isDeclared(name));
}

/**
 * Returns the ports that a Compose service's image exposes, as the message for a pod condition. Returns undefined if
 * there are none.
 */
export function imagePortsMessage(pod: Observed<Pod>, containers: readonly ObservedContainer[]): string | undefined {
  if (pod.metadata.annotations?.[composeSettingsAnnotation] === undefined) return undefined;
  const service = pod.metadata.labels?.["app.kubernetes.io/name"];
  const [latest] = containers.filter(({ name }) => name === service).sort((a, b) => b.attempt - a.attempt);
  return latest?.labels[imagePortsLabel] || undefined;
}

/**
 * Replaces the placeholder `imagePortName` in the startup probe with the port that it stands for. If the image
 * exposes no such port, the probe is dropped.
 */
function withResolvedStartupProbePort(spec: AnyContainer, labels: ObservedContainer["labels"]): AnyContainer {
  const { startupProbe, ...withoutProbe } = spec;
  const exposedPorts = labels[imagePortsLabel] ?? "";
  if (startupProbe?.tcpSocket?.port !== imagePortName || spec.ports?.some(({ name }) => name === imagePortName))
    return spec;
  const port = exposedPorts.split(",").map(Number).find(mayServeHttp) ?? 0;
  return port > 0 ? { ...spec, startupProbe: { ...startupProbe, tcpSocket: { port } } } : withoutProbe;
}

/**
 * Returns the startup probes that must pass, in order. A declared probe does not displace the one for the image's
 * HEALTHCHECK, because a check that failed once would then be repeated only after its whole interval.
 */
export function startupProbesOf(declaredSpec: AnyContainer, container: ObservedContainer) {
  const { startupProbe: _, ...withoutProbe } = declaredSpec;
  return [
    withResolvedStartupProbePort(declaredSpec, container.labels),
    withImageProbes(withoutProbe, container),
  ].flatMap(({ startupProbe }) => startupProbe ?? []);
}

/** Returns the container's spec with probes added for its image's HEALTHCHECK. */
export function withImageProbes(declaredSpec: AnyContainer, { labels }: ObservedContainer): AnyContainer {
  const spec = withResolvedStartupProbePort(declaredSpec, labels);
  const text = labels[healthCheckLabel];
  if (!text || spec.readinessProbe !== undefined) return spec;
  try {
    const { command, ...timing } = HealthCheck.parse(JSON.parse(text));
    // Escape "$", because probes expand $(NAME) and read "$$" as "$".
    const escapedCommand = command.map((argument) => argument.replaceAll(/\$(?=[$(])/g, () => "$$"));
    return { ...healthProbes(escapedCommand, timing, /* forceStartupProbe */ true), ...spec };
  } catch {
    // Ignore a malformed label. It may be inherited from the image, which can set any value.
    return spec;
  }
}
