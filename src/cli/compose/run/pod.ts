/** Builds the pod and NetworkPolicy for `compose run` from a service's workload. Does no I/O. */

import type { PortSpec } from "../../../apps/compose/project/service_spec.ts";
import { escapeVariableReferences } from "../../../apps/compose/service/environment.ts";
import { isLoopback } from "../../../apps/compose/service/ports.ts";
import { podTemplateOf } from "../../../apps/model/objects/usage.ts";
import type { AnyObject } from "../../../client/rest/object.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import { oneOffLabel, runsServiceCommandLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { composeSettingsAnnotation, composeSettingsOf } from "../../../wherry_api/deploy/compose_settings.ts";
import { composeServiceLabel } from "../../../wherry_api/storage/image_volumes.ts";
import { containersIn } from "../workload_fields.ts";

/** A label whose value is the pod's name. The pod's NetworkPolicy selects the pod by this label. */
const runLabel = "compose.wherry.io/run";

export interface ExtraMount {
  readonly path: string;
  readonly isReadOnly: boolean;
  /** The volume source for the pod spec, such as `{ hostPath }`. */
  readonly source: Readonly<Record<string, unknown>>;
}

export interface Overrides {
  readonly name: string;
  /** If empty, the service's command is used. */
  readonly command: readonly string[];
  /** An empty list removes the entrypoint. If undefined, the service's entrypoint is used. */
  readonly entrypoint: readonly string[] | undefined;
  /**
   * True if the Compose file has `entrypoint: []`. Normally, the container's `command` field holds the Compose
   * entrypoint. Without an entrypoint, that field holds the Compose command instead.
   */
  readonly hasNoEntrypoint: boolean;
  readonly variables: Readonly<Record<string, string>>;
  readonly labels: Readonly<Record<string, string>>;
  readonly user: string | undefined;
  readonly workdir: string | undefined;
  readonly capAdd: readonly string[];
  readonly capDrop: readonly string[];
  readonly ports: readonly PortSpec[];
  /** Extra mounts, which replace the service's mounts at the same paths. */
  readonly mounts: readonly ExtraMount[];
  readonly node: string | undefined;
  /** The terminal options for attaching to the container. Undefined with `compose run --detach`. */
  readonly attach: { readonly stdin: boolean; readonly tty: boolean } | undefined;
}

export function oneOffPod(workload: AnyObject, service: string, overrides: Overrides): AnyObject {
  const template = podTemplateOf(workload);
  const serviceContainer = containersIn(workload).find(({ name }) => name === service);
  if (template === undefined || serviceContainer === undefined)
    throw new Error(`the service ${service} has no container`);
  const metadata = fieldOf(workload, "spec", "template", "metadata");
  const storedSettings = composeSettingsOf(isRecord(metadata) ? { metadata } : {});
  // Drop `ownHosts`, which makes the service's hostnames resolve to the pod's own address. In a `compose run` pod,
  // those names must resolve to the running service instead.
  const { ownHosts: _ownHosts, containers: containerSettings = {}, ...podSettings } = storedSettings ?? {};
  const { staysExited: _stays, imageHealthCheck: _check, ...serviceSettings } = containerSettings[service] ?? {};
  const { readinessProbe: _ready, startupProbe: _startup, restartPolicy: _sidecar, ...container } = serviceContainer;
  const { runAsUser, runAsGroup, capabilities, ...security } = container.securityContext ?? {};

  const command = overrides.command.map(escapeVariableReferences);
  const lacksEntrypoint = overrides.entrypoint ? overrides.entrypoint.length === 0 : overrides.hasNoEntrypoint;
  const overridesCommandLine = overrides.entrypoint !== undefined || command.length > 0;
  const invocation = lacksEntrypoint
    ? { command, args: undefined }
    : { command: overrides.entrypoint?.map(escapeVariableReferences) ?? container.command, args: command };
  const runsServiceCommand =
    !overridesCommandLine ||
    equalJson([invocation.command ?? [], invocation.args ?? []], [container.command ?? [], container.args ?? []]);
  const extraMounts = overrides.mounts.map((mount, index) => ({ ...mount, name: `run${index}` }));
  const volumeMounts = [
    ...(container.volumeMounts ?? []).filter(({ mountPath }) => !extraMounts.some(({ path }) => path === mountPath)),
    ...extraMounts.map(({ name, path, isReadOnly }) => ({ name, mountPath: path, readOnly: isReadOnly })),
  ];
  // Drop the PVC volumes that the container does not mount. Keep unmounted hostPath volumes, so that Pod Security
  // admission still checks them.
  const volumes = (template.spec.volumes ?? []).filter(
    ({ name, persistentVolumeClaim }) => !persistentVolumeClaim || volumeMounts.some((item) => item.name === name),
  );
  const settings = {
    ...serviceSettings,
    ...(overridesCommandLine ? { noEntrypoint: lacksEntrypoint && command.length === 0 } : {}),
    ...(overrides.user === undefined ? {} : { user: overrides.user }),
    // `fill` lists the mounts that are filled with the image's files when they are empty, as Docker does for volumes.
    fill: [
      ...(serviceSettings.fill ?? []).filter((path) => !extraMounts.some((item) => item.path === path)),
      ...extraMounts.filter(({ source }) => !source.hostPath).map(({ path }) => path),
    ],
    awaitsAttach: overrides.attach !== undefined,
  };
  const { [composeServiceLabel]: _name, ...labels } = template.labels;
  const annotations = fieldOf(metadata, "annotations");
  const { initContainers: _sidecars, ...spec } = template.spec;
  const normalizeCapability = (name: string) => name.toUpperCase().replace(/^CAP_/, "");
  const addedCapabilities = overrides.capAdd.map(normalizeCapability);
  const droppedCapabilities = overrides.capDrop.map(normalizeCapability);
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      name: overrides.name,
      labels: {
        ...labels,
        [oneOffLabel]: service,
        [runLabel]: overrides.name,
        ...(runsServiceCommand ? { [runsServiceCommandLabel]: "true" } : {}),
      },
      annotations: {
        ...(isRecord(annotations) ? annotations : {}),
        ...overrides.labels,
        [composeSettingsAnnotation]: JSON.stringify({ ...podSettings, containers: { [service]: settings } }),
      },
    },
    spec: {
      ...spec,
      restartPolicy: "Never",
      nodeSelector: {
        ...spec.nodeSelector,
        ...(overrides.node === undefined ? {} : { "kubernetes.io/hostname": overrides.node }),
      },
      volumes: [...volumes, ...extraMounts.map(({ name, source }) => ({ name, ...source }))],
      containers: [
        {
          ...container,
          ...(overridesCommandLine ? invocation : {}),
          workingDir: overrides.workdir ?? container.workingDir,
          env: [
            ...(container.env ?? []).filter(({ name }) => !Object.hasOwn(overrides.variables, name)),
            ...Object.entries(overrides.variables).map(([name, value]) => ({
              name,
              value: escapeVariableReferences(value),
            })),
          ],
          ports: overrides.ports.map(({ target, published, host_ip: hostIP, protocol }) => ({
            containerPort: target,
            hostPort: published,
            hostIP,
            protocol: protocol.toUpperCase(),
          })),
          volumeMounts,
          securityContext: {
            ...security,
            ...(overrides.user === undefined ? { runAsUser, runAsGroup } : {}),
            capabilities: {
              add: [
                ...(capabilities?.add ?? []).filter((item) => !droppedCapabilities.includes(item)),
                ...addedCapabilities,
              ],
              drop: [
                ...(capabilities?.drop ?? []).filter((item) => !addedCapabilities.includes(item)),
                ...droppedCapabilities,
              ],
            },
          },
          stdin: overrides.attach?.stdin,
          stdinOnce: overrides.attach?.stdin,
          tty: overrides.attach?.tty,
        },
      ],
    },
  };
}

/**
 * Copies the service's NetworkPolicy for the `compose run` pod, because the original does not select that pod. In the
 * copy, the ports that are open to all sources are the pod's published ports instead of the service's.
 */
export function oneOffPolicy(policy: AnyObject, { name, ports }: Pick<Overrides, "name" | "ports">): AnyObject {
  const rulesWithPeers = [fieldOf(policy, "spec", "ingress") ?? []].flat().filter((rule) => fieldOf(rule, "from"));
  const publishedPorts = ports
    .filter((port) => !isLoopback(port))
    .map(({ target, protocol }) => ({ port: target, protocol: protocol.toUpperCase() }));
  return {
    apiVersion: "networking.k8s.io/v1",
    kind: "NetworkPolicy",
    metadata: { name },
    spec: {
      ...(isRecord(policy.spec) ? policy.spec : {}),
      podSelector: { matchLabels: { [runLabel]: name } },
      ingress: [...rulesWithPeers, ...(publishedPorts.length === 0 ? [] : [{ ports: publishedPorts }])],
    },
  };
}
