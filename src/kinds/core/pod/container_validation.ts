import { dnsLabelProblems, portNameProblems } from "../../machinery/names.ts";
import { ratcheted } from "../../machinery/ratchet.ts";
import {
  checkLocalPath,
  checkName,
  checkNoBacksteps,
  checkOneOf,
  checkPortNumber,
  type Errors,
  protocols,
  requireName,
} from "../../machinery/validation.ts";
import { duplicateValue, forbiddenValue, invalidValue, notFoundValue, requiredValue } from "../../meta/status_error.ts";
import type { DeepReadonly } from "../../schema.ts";
import type { Container, ContainerPort, EphemeralContainer } from "./container.ts";
import { validateEnv, validateEnvFrom } from "./env_validation.ts";
import { validateProbes } from "./probe_validation.ts";
import { validateResources } from "./resource_validation.ts";
import { validateContainerSecurity } from "./security_validation.ts";
import type { Volume } from "./volume.ts";

/** The pod-level values that container validation needs. */
export interface ContainerValidationContext {
  readonly volumes: ReadonlyMap<string, DeepReadonly<Volume>>;
  readonly claimNames: ReadonlySet<string>;
  readonly graceSeconds: number | bigint | undefined;
  readonly restartPolicy: string | undefined;
  readonly hostUsers: boolean;
  /** True when validating a pod, and false when validating a pod template. */
  readonly isPod: boolean;
}

type AnyContainer = DeepReadonly<Container> | DeepReadonly<EphemeralContainer>;

export function validateContainers(
  containers: readonly DeepReadonly<Container>[],
  context: ContainerValidationContext,
  path: string,
): Errors {
  if (containers.length === 0) return [requiredValue(path)];
  const errors: Errors = [];
  const names = new Set<string>();
  for (const [index, container] of containers.entries()) {
    const at = `${path}[${index}]`;
    errors.push(...validateContainer(container, context, at));
    if (names.has(container.name)) errors.push(duplicateValue(`${at}.name`, container.name));
    names.add(container.name);
    errors.push(...validateProbes(container, context.graceSeconds, at));
    errors.push(...validateRestartPolicy(container, at));
  }
  return [...errors, ...checkHostPorts(containers, path)];
}

export function validateInitContainers(
  containers: readonly DeepReadonly<Container>[],
  regularContainers: readonly DeepReadonly<Container>[],
  context: ContainerValidationContext,
  path: string,
): Errors {
  const errors: Errors = [];
  const names = new Set(regularContainers.map(({ name }) => name));
  for (const [index, container] of containers.entries()) {
    const at = `${path}[${index}]`;
    errors.push(...validateContainer(container, context, at));
    errors.push(...validateRestartPolicy(container, at));
    if (names.has(container.name)) errors.push(duplicateValue(`${at}.name`, container.name));
    else if (container.name !== "") names.add(container.name);
    // Init containers run one at a time, so host ports can conflict only within one container.
    errors.push(...checkHostPorts([container], path));
    if (container.restartPolicy === "Always") {
      errors.push(...validateProbes(container, context.graceSeconds, at));
      continue;
    }
    for (const [policyIndex, { restartPolicy }] of (container.resizePolicy ?? []).entries()) {
      if (restartPolicy !== "RestartContainer") continue;
      const detail = "must not be set to 'RestartContainer' for non-sidecar initContainers";
      // `ratcheted` exempts stored objects that already violated this rule before it was added.
      errors.push(
        ...ratcheted([invalidValue(`${at}.resizePolicy[${policyIndex}].restartPolicy`, restartPolicy, detail)]),
      );
    }
    for (const field of ["lifecycle", "livenessProbe", "readinessProbe", "startupProbe"] as const)
      if (container[field] !== undefined)
        errors.push(
          forbiddenValue(`${at}.${field}`, "may not be set for init containers without restartPolicy=Always"),
        );
  }
  return errors;
}

const forbiddenEphemeralFields = [
  "ports",
  "lifecycle",
  "livenessProbe",
  "readinessProbe",
  "startupProbe",
  "resizePolicy",
  "restartPolicy",
  "restartPolicyRules",
] as const;

export function validateEphemeralContainers(
  containers: readonly DeepReadonly<EphemeralContainer>[],
  regularAndInitContainers: readonly DeepReadonly<Container>[],
  context: ContainerValidationContext,
  path: string,
): Errors {
  const errors: Errors = [];
  const targets = new Set(regularAndInitContainers.map(({ name }) => name));
  const names = new Set(targets);
  for (const [index, container] of containers.entries()) {
    const at = `${path}[${index}]`;
    const forbid = (field: string) =>
      errors.push(forbiddenValue(`${at}.${field}`, "cannot be set for an Ephemeral Container"));
    errors.push(...validateContainer(container, context, at));
    if (names.has(container.name)) errors.push(duplicateValue(`${at}.name`, container.name));
    names.add(container.name);
    const target = container.targetContainerName ?? "";
    if (target !== "" && !targets.has(target)) errors.push(notFoundValue(`${at}.targetContainerName`, target));
    for (const field of forbiddenEphemeralFields) if (container[field] !== undefined) forbid(field);
    if (Object.keys(container.resources ?? {}).length > 0) forbid("resources");
    for (const [mountIndex, mount] of (container.volumeMounts ?? []).entries()) {
      if (mount.subPath) forbid(`volumeMounts[${mountIndex}].subPath`);
      if (mount.subPathExpr) forbid(`volumeMounts[${mountIndex}].subPathExpr`);
    }
  }
  return errors;
}

function validateContainer(container: AnyContainer, context: ContainerValidationContext, path: string): Errors {
  const image = container.image ?? "";
  const errors = requireName(dnsLabelProblems, container.name, `${path}.name`);
  if (image === "") errors.push(requiredValue(`${path}.image`));
  else if (context.isPod && image !== image.trim())
    errors.push(invalidValue(`${path}.image`, image, "must not have leading or trailing whitespace"));
  errors.push(
    ...checkOneOf(
      container.terminationMessagePolicy,
      ["FallbackToLogsOnError", "File"],
      `${path}.terminationMessagePolicy`,
      "required",
    ),
    ...validatePorts(container.ports ?? [], `${path}.ports`),
    ...validateEnv(container.env ?? [], context.volumes, `${path}.env`),
    ...validateEnvFrom(container.envFrom ?? [], `${path}.envFrom`),
    ...validateMounts(container, context, path),
    ...checkOneOf(
      container.imagePullPolicy,
      ["Always", "IfNotPresent", "Never"],
      `${path}.imagePullPolicy`,
      "required",
    ),
    ...validateResources(container.resources, `${path}.resources`, context.claimNames),
    ...validateResizePolicy(container, context, `${path}.resizePolicy`),
    ...validateContainerSecurity(container.securityContext, context.hostUsers, `${path}.securityContext`),
  );
  return errors;
}

function validatePorts(ports: readonly DeepReadonly<ContainerPort>[], path: string): Errors {
  const errors: Errors = [];
  const names = new Set<string>();
  for (const [index, { name = "", containerPort, hostPort = 0, protocol }] of ports.entries()) {
    const at = `${path}[${index}]`;
    if (name !== "") {
      const problems = checkName(portNameProblems, name, `${at}.name`);
      if (problems.length > 0) errors.push(...problems);
      else if (names.has(name)) errors.push(duplicateValue(`${at}.name`, name));
      names.add(name);
    }
    if (containerPort === 0) errors.push(requiredValue(`${at}.containerPort`));
    else errors.push(...checkPortNumber(containerPort, `${at}.containerPort`));
    if (hostPort !== 0) errors.push(...checkPortNumber(hostPort, `${at}.hostPort`));
    errors.push(...checkOneOf(protocol, protocols, `${at}.protocol`, "required"));
  }
  return errors;
}

function checkHostPorts(containers: readonly DeepReadonly<Container>[], path: string): Errors {
  const errors: Errors = [];
  const usedHostPorts = new Set<string>();
  for (const [index, { ports = [] }] of containers.entries()) {
    for (const [portIndex, { hostPort = 0, hostIP = "", protocol }] of ports.entries()) {
      if (hostPort === 0) continue;
      const key = `${protocol}/${hostIP}/${hostPort}`;
      if (usedHostPorts.has(key)) errors.push(duplicateValue(`${path}[${index}].ports[${portIndex}].hostPort`, key));
      usedHostPorts.add(key);
    }
  }
  return errors;
}

function validateMounts(container: AnyContainer, { volumes }: ContainerValidationContext, path: string): Errors {
  const errors: Errors = [];
  const devices = container.volumeDevices ?? [];
  const mounts = container.volumeMounts ?? [];
  const mountPaths = new Set<string>();
  for (const [index, mount] of mounts.entries()) {
    const { name, mountPath, subPath = "", subPathExpr = "", mountPropagation } = mount;
    const at = `${path}.volumeMounts[${index}]`;
    if (name === "") errors.push(requiredValue(`${at}.name`));
    const volume = volumes.get(name);
    if (volume === undefined) errors.push(notFoundValue(`${at}.name`, name));
    if (mountPath === "") errors.push(requiredValue(`${at}.mountPath`));
    if (mountPaths.has(mountPath)) errors.push(invalidValue(`${at}.mountPath`, mountPath, "must be unique"));
    mountPaths.add(mountPath);
    if (devices.some((device) => device.name === name))
      errors.push(invalidValue(`${at}.name`, name, "must not already exist in volumeDevices"));
    if (devices.some((device) => device.devicePath === mountPath))
      errors.push(invalidValue(`${at}.mountPath`, mountPath, "must not already exist as a path in volumeDevices"));
    if (subPath !== "") errors.push(...checkLocalPath(subPath, `${at}.subPath`));
    if (subPathExpr !== "") {
      if (subPath !== "")
        errors.push(invalidValue(`${at}.subPathExpr`, subPathExpr, "subPathExpr and subPath are mutually exclusive"));
      errors.push(...checkLocalPath(subPathExpr, `${at}.subPathExpr`));
    }
    errors.push(
      ...checkOneOf(
        mountPropagation,
        ["Bidirectional", "HostToContainer", "None"],
        `${at}.mountPropagation`,
        "optional",
      ),
    );
    if (mountPropagation === "Bidirectional" && container.securityContext?.privileged !== true)
      errors.push(
        forbiddenValue(
          `${at}.mountPropagation`,
          "Bidirectional mount propagation is available only to privileged containers",
        ),
      );
    const { readOnly, recursiveReadOnly } = mount;
    const modePath = `${at}.recursiveReadOnly`;
    errors.push(...checkOneOf(recursiveReadOnly, ["Disabled", "Enabled", "IfPossible"], modePath, "optional"));
    if (recursiveReadOnly === "Enabled" || recursiveReadOnly === "IfPossible") {
      if (!readOnly) errors.push(forbiddenValue(modePath, "may only be specified when readOnly is true"));
      if ((mountPropagation ?? "None") !== "None")
        errors.push(forbiddenValue(modePath, "may only be specified when mountPropagation is None or not specified"));
    }
  }
  const devicePaths = new Set<string>();
  const deviceNames = new Set<string>();
  for (const [index, { name, devicePath }] of devices.entries()) {
    const at = `${path}.volumeDevices[${index}]`;
    const volume = volumes.get(name);
    if (name === "") errors.push(requiredValue(`${at}.name`));
    if (deviceNames.has(name)) errors.push(invalidValue(`${at}.name`, name, "must be unique"));
    deviceNames.add(name);
    if (volume === undefined) errors.push(notFoundValue(`${at}.name`, name));
    else if (volume.persistentVolumeClaim === undefined && volume.ephemeral === undefined)
      errors.push(
        invalidValue(
          `${at}.name`,
          name,
          "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode",
        ),
      );
    if (devicePath === "") errors.push(requiredValue(`${at}.devicePath`));
    if (devicePaths.has(devicePath)) errors.push(invalidValue(`${at}.devicePath`, devicePath, "must be unique"));
    devicePaths.add(devicePath);
    errors.push(...checkNoBacksteps(devicePath, `${at}.devicePath`));
  }
  return errors;
}

const maxRules = 20;
const maxExitCodes = 255;

function validateRestartPolicy({ restartPolicy, restartPolicyRules: rules = [] }: DeepReadonly<Container>, at: string) {
  const errors = [...checkOneOf(restartPolicy, ["Always", "Never", "OnFailure"], `${at}.restartPolicy`, "optional")];
  if (rules.length > 0 && restartPolicy === undefined)
    errors.push(requiredValue(`${at}.restartPolicy`, "must specify restartPolicy when restart rules are used"));
  if (rules.length > maxRules)
    errors.push(invalidValue(`${at}.restartPolicyRules`, rules.length, `must have at most ${maxRules} items`));
  for (const [index, { action, exitCodes }] of rules.entries()) {
    const path = `${at}.restartPolicyRules[${index}]`;
    errors.push(...checkOneOf(action, ["Restart"], `${path}.action`, "required"));
    if (exitCodes === undefined) {
      errors.push(requiredValue(`${path}.exitCodes`, "must be specified"));
      continue;
    }
    errors.push(...checkOneOf(exitCodes.operator, ["In", "NotIn"], `${path}.exitCodes.operator`, "required"));
    const count = exitCodes.values?.length ?? 0;
    if (count > maxExitCodes)
      errors.push(invalidValue(`${path}.exitCodes.values`, count, `must have at most ${maxExitCodes} items`));
  }
  return errors;
}

function validateResizePolicy(container: AnyContainer, context: ContainerValidationContext, path: string): Errors {
  const errors: Errors = [];
  const resourceNames = new Set<string>();
  for (const [index, { resourceName, restartPolicy }] of (container.resizePolicy ?? []).entries()) {
    if (resourceNames.has(resourceName)) errors.push(duplicateValue(`${path}[${index}]`, resourceName));
    resourceNames.add(resourceName);
    errors.push(
      ...checkOneOf(resourceName, ["cpu", "memory"], path, "required"),
      ...checkOneOf(restartPolicy, ["NotRequired", "RestartContainer"], path, "required"),
    );
    if (context.restartPolicy === "Never" && restartPolicy !== "NotRequired")
      errors.push(invalidValue(path, restartPolicy, "must be 'NotRequired' when pod `restartPolicy` is 'Never'"));
  }
  return errors;
}
