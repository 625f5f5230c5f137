/** Applies the settings of a Compose service (kinds/core/pod/compose_settings.ts) to its container. Pure. */
import { z } from "zod";
import {
  type ContainerSettings,
  composeSettingsAnnotation,
  HealthTiming,
  healthProbes,
  readComposeSettings,
} from "../../kinds/core/pod/compose_settings.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { type AnyContainer, ConfigError } from "./environment.ts";
import type { ContainerConfig, Mount, ObservedContainer, ObservedImage } from "./runtime.ts";

/** On a container: the health check of its image, so that a restarted kubelet goes on probing it. */
const healthCheckLabel = "io.wherry.health-check";
const HealthCheck = HealthTiming.extend({ command: z.array(z.string()) });

/** Throws ConfigError if the annotation is invalid, because it may name the user or a limit. */
export function containerSettings(pod: Observed<Pod>, container: AnyContainer): ContainerSettings {
  const settings = readComposeSettings(pod);
  if (settings === "invalid")
    throw new ConfigError(`the annotation ${composeSettingsAnnotation} is invalid: apply the Compose file again`);
  return settings?.containers[container.name] ?? {};
}

export interface ComposeInput {
  readonly pod: Observed<Pod>;
  readonly container: AnyContainer;
  readonly image: ObservedImage;
  /** Whether the volume is writable and has no files. */
  isEmpty(volume: string): boolean;
}

export function withComposeSettings(config: ContainerConfig, input: ComposeInput): ContainerConfig {
  const { pod, container, image } = input;
  const settings = containerSettings(pod, container);
  if (Object.keys(settings).length === 0) return config;
  const devices = [...(config.devices ?? [])];
  const mounts = config.mounts.flatMap((mount): Mount[] => {
    const { hostPath, containerPath } = mount;
    const wanted = container.volumeMounts?.find(({ mountPath }) => mountPath === containerPath);
    const volume = pod.spec.volumes?.find(({ name }) => name === wanted?.name);
    if (volume === undefined || wanted?.subPath || wanted?.subPathExpr) return [mount];
    const permissions = settings.devices?.[containerPath];
    // Only a hostPath can be a device, so that Pod Security still decides who gets one.
    if (permissions !== undefined && volume.hostPath !== undefined) {
      devices.push({ hostPath, containerPath, permissions });
      return [];
    }
    const tmpfs = settings.tmpfs?.[containerPath];
    if (tmpfs !== undefined && volume.emptyDir?.medium === "Memory") return [{ ...mount, tmpfs }];
    const isData = (volume.persistentVolumeClaim ?? volume.hostPath ?? volume.nfs) !== undefined;
    const isFilled = isData && settings.fill?.includes(containerPath) && input.isEmpty(volume.name);
    return [isFilled ? { ...mount, fillFromImage: true } : mount];
  });
  const check = settings.imageHealthCheck &&
    image.healthCheck && { ...image.healthCheck, ...settings.imageHealthCheck };
  return {
    ...config,
    mounts,
    ...(devices.length > 0 ? { devices } : {}),
    ...(settings.pidsLimit === undefined ? {} : { pidsLimit: settings.pidsLimit }),
    ...(settings.init ? { init: true } : {}),
    labels: { ...config.labels, ...(check ? { [healthCheckLabel]: JSON.stringify(check) } : {}) },
  };
}

/** The container's spec, with the probes for the health check of its image. */
export function withImageProbes(spec: AnyContainer, { labels }: ObservedContainer): AnyContainer {
  const text = labels[healthCheckLabel];
  if (text === undefined || spec.readinessProbe !== undefined) return spec;
  try {
    const { command, ...timing } = HealthCheck.parse(JSON.parse(text));
    // Probes expand $(NAME), and read "$$" as "$".
    const literal = command.map((word) => word.replaceAll(/\$(?=[$(])/g, () => "$$"));
    return { ...healthProbes(literal, timing, true), ...spec };
  } catch {
    // Containers inherit the labels of their image, which can be anything.
    return spec;
  }
}
