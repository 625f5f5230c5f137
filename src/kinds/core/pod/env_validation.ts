/** Validates a container's environment variables, and the downward API selectors that they share with volumes. */

import { configKeyProblems, dnsLabelProblems, dnsSubdomainProblems, envNameProblems } from "../../machinery/names.ts";
import {
  checkName,
  checkNoBacksteps,
  checkQualifiedName,
  type Errors,
  requireName,
} from "../../machinery/validation.ts";
import { invalidValue, notFoundValue, notSupportedValue, requiredValue } from "../../meta/status_error.ts";
import type { DeepReadonly } from "../../schema.ts";
import type { ObjectFieldSelector, ResourceFieldSelector } from "../reference.ts";
import type { EnvFromSource, EnvVar, FileKeySelector } from "./container.ts";
import type { Volume } from "./volume.ts";

type VolumesByName = ReadonlyMap<string, DeepReadonly<Volume>>;

const envFieldPaths = [
  "metadata.name",
  "metadata.namespace",
  "metadata.uid",
  "spec.nodeName",
  "spec.serviceAccountName",
  "status.hostIP",
  "status.hostIPs",
  "status.podIP",
  "status.podIPs",
];

function validateFileKeyRef(
  { key, volumeName, path: file }: DeepReadonly<FileKeySelector>,
  volumes: VolumesByName,
  path: string,
): Errors {
  const errors = [
    ...requireName(envNameProblems, key, `${path}.key`),
    ...requireName(dnsLabelProblems, volumeName, `${path}.volumeName`),
    ...(file === "" ? [requiredValue(`${path}.path`)] : checkNoBacksteps(file, `${path}.path`)),
  ];
  const volume = volumes.get(volumeName);
  if (volume === undefined) errors.push(notFoundValue(`${path}.volumeName`, volumeName));
  else if (volume.emptyDir === undefined)
    errors.push(invalidValue(`${path}.volumeName`, volumeName, "referenced volume must be of type emptyDir"));
  return errors;
}

export function validateEnv(variables: readonly DeepReadonly<EnvVar>[], volumes: VolumesByName, path: string): Errors {
  const errors: Errors = [];
  for (const [index, { name, value = "", valueFrom }] of variables.entries()) {
    const at = `${path}[${index}]`;
    errors.push(...requireName(envNameProblems, name, `${at}.name`));
    if (valueFrom === undefined) continue;
    const valueFromPath = `${at}.valueFrom`;
    const { fieldRef, resourceFieldRef, configMapKeyRef, secretKeyRef, fileKeyRef } = valueFrom;
    if (fieldRef !== undefined) errors.push(...validateFieldRef(fieldRef, envFieldPaths, `${valueFromPath}.fieldRef`));
    if (resourceFieldRef !== undefined)
      errors.push(...validateResourceFieldRef(resourceFieldRef, `${valueFromPath}.resourceFieldRef`, false));
    for (const [kind, reference] of Object.entries({ configMapKeyRef, secretKeyRef })) {
      if (reference === undefined) continue;
      errors.push(...checkName(dnsSubdomainProblems, reference.name ?? "", `${valueFromPath}.${kind}.name`));
      errors.push(...requireName(configKeyProblems, reference.key, `${valueFromPath}.${kind}.key`));
    }
    if (fileKeyRef !== undefined)
      errors.push(...validateFileKeyRef(fileKeyRef, volumes, `${valueFromPath}.fileKeyRef`));
    const sources = [fieldRef, resourceFieldRef, configMapKeyRef, secretKeyRef, fileKeyRef];
    const count = sources.filter((source) => source !== undefined).length;
    if (count === 0)
      errors.push(
        invalidValue(
          valueFromPath,
          "",
          "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`",
        ),
      );
    else if (value !== "")
      errors.push(invalidValue(valueFromPath, "", "may not be specified when `value` is not empty"));
    else if (count > 1)
      errors.push(invalidValue(valueFromPath, "", "may not have more than one field specified at a time"));
  }
  return errors;
}

export function validateEnvFrom(sources: readonly DeepReadonly<EnvFromSource>[], path: string): Errors {
  const errors: Errors = [];
  for (const [index, { prefix = "", configMapRef, secretRef }] of sources.entries()) {
    const at = `${path}[${index}]`;
    if (prefix !== "") errors.push(...checkName(envNameProblems, prefix, `${at}.prefix`));
    if (configMapRef !== undefined)
      errors.push(...requireName(dnsSubdomainProblems, configMapRef.name, `${at}.configMapRef.name`));
    if (secretRef !== undefined)
      errors.push(...requireName(dnsSubdomainProblems, secretRef.name, `${at}.secretRef.name`));
    if (configMapRef === undefined && secretRef === undefined)
      errors.push(invalidValue(path, "", "must specify one of: `configMapRef` or `secretRef`"));
    if (configMapRef !== undefined && secretRef !== undefined)
      errors.push(invalidValue(path, "", "may not have more than one field specified at a time"));
  }
  return errors;
}

/**
 * Validates a downward API field selector. `allowed` lists the supported plain paths; a single label or annotation,
 * such as `metadata.labels['app']`, is always allowed.
 */
export function validateFieldRef(
  { apiVersion = "", fieldPath }: DeepReadonly<ObjectFieldSelector>,
  allowed: readonly string[],
  path: string,
): Errors {
  if (apiVersion === "") return [requiredValue(`${path}.apiVersion`)];
  if (fieldPath === "") return [requiredValue(`${path}.fieldPath`)];
  if (apiVersion !== "v1")
    return [
      invalidValue(
        `${path}.fieldPath`,
        fieldPath,
        `error converting fieldPath: unsupported pod version: ${apiVersion}`,
      ),
    ];
  const [, mapField, key] = /^([^[]*)\['(.*)'\]$/.exec(fieldPath) ?? [];
  if (mapField === "metadata.annotations") return checkQualifiedName((key ?? "").toLowerCase(), path);
  if (mapField === "metadata.labels") return checkQualifiedName(key ?? "", path);
  if (mapField !== undefined)
    return [
      invalidValue(
        `${path}.fieldPath`,
        fieldPath,
        "error converting fieldPath: field label does not support subscript",
      ),
    ];
  return allowed.includes(fieldPath) ? [] : [notSupportedValue(`${path}.fieldPath`, fieldPath, allowed)];
}

const resourceFields = ["cpu", "memory", "ephemeral-storage"].flatMap((name) => [`limits.${name}`, `requests.${name}`]);

const byteDivisors = [
  "1",
  ...["", "i"].flatMap((binary) => [...(binary ? "KMGTPE" : "kMGTPE")].map((unit) => `1${unit}${binary}`)),
];

export function validateResourceFieldRef(
  { containerName = "", resource, divisor = "0" }: DeepReadonly<ResourceFieldSelector>,
  path: string,
  inVolume: boolean,
): Errors {
  if (inVolume && containerName === "") return [requiredValue(`${path}.containerName`)];
  if (resource === "") return [requiredValue(`${path}.resource`)];
  if (!resourceFields.includes(resource) && !/^(limits|requests)\.hugepages-/.test(resource))
    return [notSupportedValue(`${path}.resource`, resource, resourceFields)];
  if (divisor === "0" || divisor === "") return [];
  const isCpu = resource.endsWith(".cpu");
  if ((isCpu ? ["1m", "1"] : byteDivisors).includes(divisor)) return [];
  const resourceDescription = resource.endsWith(".memory")
    ? "memory"
    : resource.endsWith("storage")
      ? "local ephemeral storage"
      : "hugepages";
  return [
    invalidValue(
      `${path}.divisor`,
      resource,
      isCpu
        ? "only divisor's values 1m and 1 are supported with the cpu resource"
        : `only divisor's values ${byteDivisors.join(", ")} are supported with the ${resourceDescription} resource`,
    ),
  ];
}
