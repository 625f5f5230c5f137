import { validateNodeSelector } from "../core/pod/scheduling_validation.ts";
import { sameValue } from "../machinery/equality.ts";
import { byteLength, labelValueProblems } from "../machinery/names.ts";
import { addQuantities, compareQuantities, parseQuantity } from "../machinery/quantity.ts";
import {
  checkDnsLabel,
  checkDnsSubdomain,
  checkDriverName,
  checkImmutable,
  checkName,
  checkOneOf,
  checkQualifiedName,
  type Errors,
  tooManyItemsError,
} from "../machinery/validation.ts";
import { forbiddenValue, invalidValue, requiredValue, tooLongValue } from "../meta/status_error.ts";
import type { DeepReadonly } from "../schema.ts";
import { checkBindingConditions, checkPoolName } from "./device_names.ts";
import { checkAttributeOrCapacityName, checkList, checkUnique, deviceTaintEffects } from "./device_validation.ts";
import type {
  CapacityRequestPolicy,
  CapacityRequestPolicyRange,
  Counter,
  Device,
  DeviceAttribute,
  DeviceCapacity,
  DeviceTaint,
  ResourceSliceSpec,
} from "./resource_slice_spec.ts";

type Spec = DeepReadonly<ResourceSliceSpec>;

const maxDevices = 128;
/**
 * Replaces `maxDevices` if any device in the slice has taints or consumes counters. The limit is lower, because such
 * devices take more space to store.
 */
const maxDevicesWithTaintsOrCounters = 64;
const maxCounterSets = 8;
const maxCounters = 32;
const maxCounterConsumptions = 2;
const maxAttributesAndCapacities = 32;
const maxTaints = 16;
const maxValidValues = 10;
const maxAttributeBytes = 64;

const semver =
  /^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(-(0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*)(\.(0|[1-9]\d*|\d*[a-zA-Z-][0-9a-zA-Z-]*))*)?(\+[0-9a-zA-Z-]+(\.[0-9a-zA-Z-]+)*)?$/;

export function validateSliceSpec(spec: Spec, old: Spec | undefined): Errors {
  const { driver, pool, devices, sharedCounters } = spec;
  const errors = [...checkDriverName(driver, "spec.driver"), ...checkPoolName(pool.name, "spec.pool.name")];
  if (pool.resourceSliceCount <= 0)
    errors.push(invalidValue("spec.pool.resourceSliceCount", pool.resourceSliceCount, "must be greater than zero"));
  if (pool.generation < 0)
    errors.push(invalidValue("spec.pool.generation", pool.generation, "must be greater than or equal to zero"));
  if (old !== undefined)
    errors.push(
      ...checkImmutable(pool.name, old.pool.name, "spec.pool.name"),
      ...checkImmutable(driver, old.driver, "spec.driver"),
      ...checkImmutable(spec.nodeName, old.nodeName, "spec.nodeName"),
    );
  errors.push(...validateNodeSelection(spec));
  if (sharedCounters !== undefined && devices !== undefined)
    errors.push(invalidValue("spec", "", "only one of `sharedCounters` or `devices` is allowed"));
  const hasTaintsOrCounters = devices?.some(
    ({ taints = [], consumesCounters = [] }) => taints.length + consumesCounters.length > 0,
  );
  errors.push(
    ...checkList(
      devices,
      hasTaintsOrCounters ? maxDevicesWithTaintsOrCounters : maxDevices,
      "spec.devices",
      (device, fieldPath) =>
        validateDevice(
          device,
          old?.devices?.find(({ name }) => name === device.name),
          spec.perDeviceNodeSelection === true,
          fieldPath,
        ),
    ),
    ...checkUnique(devices, "spec.devices", ({ name }) => name),
    ...checkList(sharedCounters, maxCounterSets, "spec.sharedCounters", ({ name, counters }, fieldPath) => [
      ...(name === "" ? [requiredValue(`${fieldPath}.name`)] : checkDnsLabel(name, `${fieldPath}.name`)),
      ...validateCounters(counters, `${fieldPath}.counters`),
    ]),
    ...checkUnique(sharedCounters, "spec.sharedCounters", ({ name }) => name),
  );
  return errors;
}

/** Checks that exactly one field specifies which nodes can access the devices. */
function validateNodeSelection(spec: Spec): Errors {
  const errors: Errors = [];
  const specifiedFields: string[] = [];
  if (spec.nodeName !== undefined) {
    if (spec.nodeName === "")
      errors.push(invalidValue("spec.nodeName", "", "must be either unset or set to a non-empty string"));
    else specifiedFields.push("`nodeName`");
    if (spec.nodeName !== "") errors.push(...checkDnsSubdomain(spec.nodeName, "spec.nodeName"));
  }
  if (spec.nodeSelector !== undefined) {
    specifiedFields.push("`nodeSelector`");
    errors.push(...validateNodeSelector(spec.nodeSelector, "spec.nodeSelector"));
    const { nodeSelectorTerms: terms } = spec.nodeSelector;
    if (terms.length !== 1)
      errors.push(
        invalidValue("spec.nodeSelector.nodeSelectorTerms", terms, "must have exactly one node selector term"),
      );
  }
  for (const field of ["allNodes", "perDeviceNodeSelection"] as const) {
    if (spec[field] === true) specifiedFields.push(`\`${field}\``);
    if (spec[field] === false) errors.push(invalidValue(`spec.${field}`, false, "must be either unset or set to true"));
  }
  const exactlyOneMessage =
    "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required";
  if (specifiedFields.length === 0) errors.push(requiredValue("spec", exactlyOneMessage));
  if (specifiedFields.length > 1)
    errors.push(
      invalidValue("spec", `{${specifiedFields.join(", ")}}`, `${exactlyOneMessage}, but multiple fields are set`),
    );
  return errors;
}

function validateDevice(
  device: DeepReadonly<Device>,
  old: DeepReadonly<Device> | undefined,
  isPerDeviceNodeSelection: boolean,
  path: string,
): Errors {
  const { attributes = {}, capacity = {}, taints = [], consumesCounters } = device;
  const errors = checkDnsLabel(device.name, `${path}.name`);
  const attributeAndCapacityCount = Object.keys(attributes).length + Object.keys(capacity).length;
  if (attributeAndCapacityCount > maxAttributesAndCapacities)
    errors.push(
      invalidValue(
        path,
        attributeAndCapacityCount,
        `the total number of attributes and capacities must not exceed ${maxAttributesAndCapacities}`,
      ),
    );
  for (const [name, attribute] of Object.entries(attributes)) {
    const fieldPath = `${path}.attributes[${name}]`;
    errors.push(...checkAttributeOrCapacityName(name, fieldPath), ...validateAttribute(attribute, fieldPath));
  }
  for (const [name, amount] of Object.entries(capacity)) {
    const fieldPath = `${path}.capacity[${name}]`;
    errors.push(
      ...checkAttributeOrCapacityName(name, fieldPath),
      ...validateCapacity(amount, device.allowMultipleAllocations === true, fieldPath),
    );
  }
  // Unchanged taints are not validated again, because they may have been stored under looser rules.
  if (old === undefined || !sameValue(old.taints, taints))
    errors.push(...checkList(taints, maxTaints, `${path}.taints`, validateTaint));
  errors.push(
    ...checkList(
      consumesCounters,
      maxCounterConsumptions,
      `${path}.consumesCounters`,
      ({ counterSet, counters }, fieldPath) => [
        ...(counterSet === ""
          ? [requiredValue(`${fieldPath}.counterSet`)]
          : checkDnsLabel(counterSet, `${fieldPath}.counterSet`)),
        ...validateCounters(counters, `${fieldPath}.counters`),
      ],
    ),
    ...checkUnique(consumesCounters, `${path}.consumesCounters`, ({ counterSet }) => counterSet),
    ...(isPerDeviceNodeSelection ? validateDeviceNodeSelection(device, path) : forbidDeviceNodeSelection(device, path)),
    ...checkBindingConditions(device, path),
  );
  return errors;
}

function validateDeviceNodeSelection({ nodeName, nodeSelector, allNodes }: DeepReadonly<Device>, path: string): Errors {
  const errors: Errors = [];
  const specifiedFields: string[] = [];
  if (nodeName === "") errors.push(invalidValue(`${path}.nodeName`, "", "must not be empty"));
  else if (nodeName !== undefined) {
    specifiedFields.push("`nodeName`");
    errors.push(...checkDnsSubdomain(nodeName, `${path}.nodeName`));
  }
  if (nodeSelector !== undefined) {
    specifiedFields.push("`nodeSelector`");
    errors.push(...validateNodeSelector(nodeSelector, `${path}.nodeSelector`));
  }
  if (allNodes === true) specifiedFields.push("`allNodes`");
  if (allNodes === false) errors.push(invalidValue(`${path}.allNodes`, false, "must be either unset or set to true"));
  const exactlyOneMessage =
    "exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when `perDeviceNodeSelection` is set to true in the ResourceSlice spec";
  if (specifiedFields.length === 0) errors.push(requiredValue(path, exactlyOneMessage));
  if (specifiedFields.length > 1) errors.push(invalidValue(path, `{${specifiedFields.join(", ")}}`, exactlyOneMessage));
  return errors;
}

function forbidDeviceNodeSelection({ nodeName, nodeSelector, allNodes }: DeepReadonly<Device>, path: string): Errors {
  if (nodeName === undefined && nodeSelector === undefined && allNodes === undefined) return [];
  return [
    invalidValue(
      path,
      null,
      "`nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true in the ResourceSlice spec",
    ),
  ];
}

function validateAttribute(attribute: DeepReadonly<DeviceAttribute>, path: string): Errors {
  const { string, version } = attribute;
  const errors: Errors = [];
  if (version !== undefined && !semver.test(version))
    errors.push(invalidValue(`${path}.version`, version, "must be a string compatible with semver.org spec 2.0.0"));
  for (const [field, text] of Object.entries({ string, version }))
    if (text !== undefined && byteLength(text) > maxAttributeBytes)
      errors.push(tooLongValue(`${path}.${field}`, maxAttributeBytes));
  const valueCount = Object.values(attribute).filter((value) => value !== undefined).length;
  if (valueCount !== 1)
    errors.push(invalidValue(path, valueCount === 0 ? "" : attribute, "exactly one value must be specified"));
  return errors;
}

export function validateTaint({ key, value = "", effect }: DeepReadonly<DeviceTaint>, path: string): Errors {
  return [
    ...checkQualifiedName(key, `${path}.key`),
    ...checkName(labelValueProblems, value, `${path}.value`),
    ...checkOneOf(effect, deviceTaintEffects, `${path}.effect`, "required"),
  ];
}

function validateCounters(counters: Readonly<Record<string, DeepReadonly<Counter>>>, path: string): Errors {
  const names = Object.keys(counters);
  if (names.length === 0) return [requiredValue(path)];
  if (names.length > maxCounters) return [tooManyItemsError(path, names.length, maxCounters)];
  return names.flatMap((name) => checkDnsLabel(name, `${path}[${name}]`));
}

function validateCapacity(
  { value, requestPolicy }: DeepReadonly<DeviceCapacity>,
  allowMultipleAllocations: boolean,
  path: string,
) {
  if (requestPolicy === undefined) return [];
  const fieldPath = `${path}.requestPolicy`;
  return allowMultipleAllocations
    ? validatePolicy(value, requestPolicy, fieldPath)
    : [forbiddenValue(fieldPath, "allowMultipleAllocations must be true")];
}

const isLessThan = (a: string, b: string) => compareQuantities(parseQuantity(a), parseQuantity(b)) < 0;

/**
 * Validates the requestPolicy of a shareable device. The policy defines how much capacity a claim may request, and the
 * default amount.
 */
function validatePolicy(capacity: string, policy: DeepReadonly<CapacityRequestPolicy>, path: string): Errors {
  const { default: defaultValue, validValues = [], validRange } = policy;
  if (validValues.length > 0 && validRange !== undefined)
    return [
      forbiddenValue(
        path,
        'exactly one policy can be specified, cannot specify "validValues" and "validRange" at the same time',
      ),
    ];
  if (validValues.length > 0)
    return defaultValue === undefined
      ? [requiredValue(`${path}.default`, "required when validValues is defined")]
      : validateValues(defaultValue, capacity, validValues, `${path}.validValues`);
  if (validRange === undefined) return [];
  return defaultValue === undefined
    ? [requiredValue(`${path}.default`, "required when validRange is defined")]
    : validateRange(defaultValue, capacity, validRange, `${path}.validRange`);
}

function validateValues(defaultValue: string, capacity: string, values: readonly string[], path: string): Errors {
  const errors: Errors = [];
  for (const [index, value] of values.entries()) {
    const previous = values[index - 1];
    if (previous !== undefined && isLessThan(value, previous))
      errors.push(invalidValue(`${path}[${index}]`, value, "values must be sorted in ascending order"));
  }
  errors.push(
    ...checkList(values, maxValidValues, path, (value, fieldPath) =>
      isLessThan(capacity, value)
        ? [invalidValue(fieldPath, value, `option is larger than capacity value: ${capacity}`)]
        : [],
    ),
    ...checkUnique(values, path, (value) => value),
  );
  if (!values.some((value) => !isLessThan(value, defaultValue) && !isLessThan(defaultValue, value)))
    errors.push(invalidValue(path, defaultValue, "default value is not valid according to the requestPolicy"));
  return errors;
}

function validateRange(
  defaultValue: string,
  capacity: string,
  { min, max, step }: DeepReadonly<CapacityRequestPolicyRange>,
  path: string,
): Errors {
  const errors: Errors = [];
  const reportInvalid = (field: string, value: string, detail: string) =>
    errors.push(invalidValue(`${path}.${field}`, value, detail));
  if (isLessThan(capacity, min)) reportInvalid("min", min, `min is larger than capacity value: ${capacity}`);
  if (isLessThan(defaultValue, min)) reportInvalid("min", defaultValue, `default is less than min: ${min}`);
  if (max !== undefined) {
    if (isLessThan(max, min)) reportInvalid("max", min, `min is larger than max: ${max}`);
    if (isLessThan(capacity, max)) reportInvalid("max", max, `max is larger than capacity value: ${capacity}`);
    if (isLessThan(max, defaultValue)) reportInvalid("max", defaultValue, `default is more than max: ${max}`);
  }
  if (step === undefined) return errors;
  const minQuantity = parseQuantity(min);
  const stepQuantity = parseQuantity(step);
  if (compareQuantities(addQuantities(minQuantity, stepQuantity), parseQuantity(capacity)) > 0)
    reportInvalid("step", step, `one step ${step} is larger than capacity value: ${capacity}`);
  for (const value of max === undefined ? [defaultValue] : [defaultValue, max])
    if (stepQuantity.nanos <= 0n || (parseQuantity(value).nanos - minQuantity.nanos) % stepQuantity.nanos !== 0n)
      reportInvalid("step", value, `value is not a multiple of a given step (${step}) from (${min})`);
  return errors;
}
