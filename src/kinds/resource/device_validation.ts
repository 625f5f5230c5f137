import { stringifyJson } from "../../lib/json/text.ts";
import { byteLength, cIdentifierProblems, labelValueProblems } from "../machinery/names.ts";
import {
  checkDnsLabel,
  checkDnsSubdomain,
  checkDriverName,
  checkName,
  checkOneOf,
  checkQualifiedName,
  type Errors,
  tooManyItemsError,
} from "../machinery/validation.ts";
import { duplicateValue, invalidValue, notSupportedValue, requiredValue, tooLongValue } from "../meta/status_error.ts";
import type { DeepReadonly } from "../schema.ts";
import type {
  DeviceClaim,
  DeviceConstraint,
  DeviceRequest,
  DeviceSelector,
  DeviceToleration,
  ExactDeviceRequest,
  OpaqueDeviceConfiguration,
} from "./device_request.ts";

/**
 * The maximum length of a list of requests, constraints, configurations or selectors in dynamic resource allocation
 * (DRA).
 */
export const maxDraListItems = 32;
const maxSubrequests = 8;
/** The maximum size of a CEL expression or of opaque parameters. */
const maxCelOrOpaqueBytes = 10 * 1024;
const maxIdentifierBytes = 32;
export const deviceTaintEffects: readonly string[] = ["NoExecute", "NoSchedule", "None"];

/** Checks each item of a list. A list that is too long is rejected without checking its items. */
export function checkList<Item>(
  items: readonly Item[] | undefined,
  maxItems: number,
  path: string,
  check: (item: Item, path: string) => Errors,
): Errors {
  if (items === undefined) return [];
  if (items.length > maxItems) return [tooManyItemsError(path, items.length, maxItems)];
  return items.flatMap((item, index) => check(item, `${path}[${index}]`));
}

export function checkUnique<Item>(
  items: readonly Item[] | undefined,
  path: string,
  keyOf: (item: Item) => unknown,
): Errors {
  const seenKeys = new Set<unknown>();
  return (items ?? []).flatMap((item, index) => {
    const key = keyOf(item);
    if (seenKeys.has(key)) return [duplicateValue(`${path}[${index}]`, key)];
    seenKeys.add(key);
    return [];
  });
}

/** Validates an attribute or capacity name, such as "model" or "gpu.example.com/model". */
export function checkAttributeOrCapacityName(name: string, path: string, requiresDomain = false): Errors {
  const [first = "", second, ...extraSegments] = name.split("/");
  const errors: Errors = [];
  const checkIdentifier = (id: string) => [
    ...(byteLength(id) > maxIdentifierBytes ? [tooLongValue(path, maxIdentifierBytes)] : []),
    ...checkName(cIdentifierProblems, id, path),
  ];
  if (second === undefined) errors.push(...checkIdentifier(first));
  else if (extraSegments.length === 0) {
    errors.push(
      ...(first === "" ? [invalidValue(path, "", "the domain must not be empty")] : checkDriverName(first, path)),
      ...(second === "" ? [invalidValue(path, "", "the name must not be empty")] : checkIdentifier(second)),
    );
  }
  if (requiresDomain && second === undefined)
    errors.push(invalidValue(path, name, "a fully qualified name must be a domain and a name separated by a slash"));
  return errors;
}

/** Validates opaque driver data, which must be a JSON object within the size limit. */
export function checkOpaqueObject(value: unknown, path: string): Errors {
  if (value === undefined || value === null) return [requiredValue(path)];
  if (byteLength(stringifyJson(value)) > maxCelOrOpaqueBytes) return [tooLongValue(path, maxCelOrOpaqueBytes)];
  return typeof value === "object" && !Array.isArray(value)
    ? []
    : [invalidValue(path, "<value omitted>", "must be a valid JSON object")];
}

export function validateConfiguration(
  opaque: DeepReadonly<OpaqueDeviceConfiguration> | undefined,
  path: string,
): Errors {
  if (opaque === undefined) return [requiredValue(`${path}.opaque`)];
  return [
    ...checkDriverName(opaque.driver, `${path}.opaque.driver`),
    ...checkOpaqueObject(opaque.parameters, `${path}.opaque.parameters`),
  ];
}

export function validateSelector({ cel }: DeepReadonly<DeviceSelector>, path: string): Errors {
  if (cel === undefined) return [requiredValue(`${path}.cel`)];
  return byteLength(cel.expression) > maxCelOrOpaqueBytes
    ? [tooLongValue(`${path}.cel.expression`, maxCelOrOpaqueBytes)]
    : [];
}

function validateToleration(toleration: DeepReadonly<DeviceToleration>, path: string): Errors {
  const { key = "", operator = "", value = "", effect } = toleration;
  const errors = key === "" ? [] : checkQualifiedName(key, `${path}.key`);
  errors.push(...checkOneOf(operator, ["Equal", "Exists"], `${path}.operator`, "required"));
  if (operator === "Exists" && value !== "")
    errors.push(invalidValue(`${path}.value`, value, "must be empty for operator `Exists`"));
  if (operator === "Equal") errors.push(...checkName(labelValueProblems, value, `${path}.value`));
  return [...errors, ...checkOneOf(effect, deviceTaintEffects, `${path}.effect`, "optional")];
}

function validateExactRequest(request: DeepReadonly<ExactDeviceRequest>, path: string): Errors {
  const { deviceClassName, selectors, allocationMode = "", count = 0, tolerations = [] } = request;
  const errors =
    deviceClassName === ""
      ? [requiredValue(`${path}.deviceClassName`)]
      : checkDnsSubdomain(deviceClassName, `${path}.deviceClassName`);
  errors.push(...checkList(selectors, maxDraListItems, `${path}.selectors`, validateSelector));
  if (allocationMode === "All") {
    if (count !== 0)
      errors.push(invalidValue(`${path}.count`, count, "must not be specified when allocationMode is 'All'"));
  } else if (allocationMode === "ExactCount") {
    if (count <= 0) errors.push(invalidValue(`${path}.count`, count, "must be greater than zero"));
  } else errors.push(notSupportedValue(`${path}.allocationMode`, allocationMode, ["All", "ExactCount"]));
  for (const [index, toleration] of tolerations.entries())
    errors.push(...validateToleration(toleration, `${path}.tolerations[${index}]`));
  return errors;
}

function validateRequest({ name, exactly, firstAvailable = [] }: DeepReadonly<DeviceRequest>, path: string): Errors {
  const errors = checkDnsLabel(name, `${path}.name`);
  const exactlyOneMessage = "exactly one of `exactly` or `firstAvailable` is required";
  const hasAlternatives = firstAvailable.length > 0;
  if (exactly === undefined && !hasAlternatives) errors.push(requiredValue(path, exactlyOneMessage));
  else if (exactly !== undefined && hasAlternatives)
    errors.push(invalidValue(path, null, `${exactlyOneMessage}, but multiple fields are set`));
  else if (exactly !== undefined) errors.push(...validateExactRequest(exactly, `${path}.exactly`));
  else {
    const subrequestsPath = `${path}.firstAvailable`;
    errors.push(
      ...checkList(firstAvailable, maxSubrequests, subrequestsPath, (subrequest, path) => [
        ...checkDnsLabel(subrequest.name, `${path}.name`),
        ...validateExactRequest(subrequest, path),
      ]),
      ...checkUnique(firstAvailable, subrequestsPath, ({ name }) => name),
    );
  }
  return errors;
}

/** The names of the requests ("gpu") and their subrequests ("gpu/large"). */
export function requestNamesOf({ requests = [] }: DeepReadonly<DeviceClaim>): ReadonlySet<string> {
  return new Set(
    requests.flatMap(({ name, firstAvailable = [] }) => [
      name,
      ...firstAvailable.map((subrequest) => `${name}/${subrequest.name}`),
    ]),
  );
}

/** Validates a list of references to a claim's requests. Each name must be unique and must be in `declaredNames`. */
export function checkRequestNames(
  names: readonly string[] | undefined,
  declaredNames: ReadonlySet<string>,
  path: string,
) {
  return [
    ...checkList(names, maxDraListItems, path, (name, itemPath) => checkRequestName(name, declaredNames, itemPath)),
    ...checkUnique(names, path, (name) => name),
  ];
}

export function checkRequestName(name: string, declaredNames: ReadonlySet<string>, path: string): Errors {
  const unknownRequestError = () =>
    invalidValue(
      path,
      name,
      "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'",
    );
  const parts = name.split("/");
  if (parts.length > 2) return [unknownRequestError()];
  return [
    ...parts.flatMap((part) => checkDnsLabel(part, path)),
    ...(declaredNames.has(name) ? [] : [unknownRequestError()]),
  ];
}

function validateConstraint(
  constraint: DeepReadonly<DeviceConstraint>,
  declaredNames: ReadonlySet<string>,
  path: string,
) {
  const { requests, matchAttribute, distinctAttribute } = constraint;
  const errors = checkRequestNames(requests, declaredNames, `${path}.requests`);
  for (const [field, attribute] of Object.entries({ matchAttribute, distinctAttribute }))
    if (attribute !== undefined) errors.push(...checkAttributeOrCapacityName(attribute, `${path}.${field}`, true));
  if (matchAttribute === undefined && distinctAttribute === undefined)
    errors.push(requiredValue(`${path}.matchAttribute`));
  return errors;
}

export function validateDeviceClaim(claim: DeepReadonly<DeviceClaim>, path: string): Errors {
  const { requests, constraints, config } = claim;
  const declaredNames = requestNamesOf(claim);
  return [
    ...checkList(requests, maxDraListItems, `${path}.requests`, validateRequest),
    ...checkUnique(requests, `${path}.requests`, ({ name }) => name),
    ...checkList(constraints, maxDraListItems, `${path}.constraints`, (constraint, constraintPath) =>
      validateConstraint(constraint, declaredNames, constraintPath),
    ),
    ...checkList(config, maxDraListItems, `${path}.config`, ({ requests, opaque }, configPath) => [
      ...checkRequestNames(requests, declaredNames, `${configPath}.requests`),
      ...validateConfiguration(opaque, configPath),
    ]),
  ];
}

/** Applies Kubernetes' defaults to a claim. By default, each request is for exactly one device. */
export function applyDeviceClaimDefaults({ requests = [] }: DeviceClaim): void {
  for (const { exactly, firstAvailable = [] } of requests)
    for (const request of exactly === undefined ? firstAvailable : [exactly, ...firstAvailable]) {
      request.allocationMode ||= "ExactCount";
      if (request.allocationMode === "ExactCount") request.count ||= 1;
      for (const toleration of request.tolerations ?? []) toleration.operator ||= "Equal";
    }
}
