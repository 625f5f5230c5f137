import { interfaceAddressProblems } from "../../lib/ip.ts";
import { NodeSelector } from "../core/pod/node_selector.ts";
import { validateNodeSelector } from "../core/pod/scheduling_validation.ts";
import { defineKind, type Observed } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { byteLength } from "../machinery/names.ts";
import {
  checkDnsLabel,
  checkDriverName,
  checkImmutable,
  checkName,
  checkOneOf,
  type Errors,
  tooManyItemsError,
} from "../machinery/validation.ts";
import { validateConditions } from "../meta/condition_validation.ts";
import { Condition, ObjectMeta } from "../meta/meta.ts";
import { forbiddenValue, invalidValue, requiredValue, tooLongValue } from "../meta/status_error.ts";
import { any, boolean, type Infer, list, map, message, optional, quantity, required, string, time } from "../schema.ts";
import { checkBindingConditions, checkPoolName, checkShareId } from "./device_names.ts";
import { DeviceToleration, OpaqueDeviceConfiguration, ResourceClaimSpec } from "./device_request.ts";
import {
  applyDeviceClaimDefaults,
  checkList,
  checkOpaqueObject,
  checkRequestName,
  checkRequestNames,
  checkUnique,
  maxDraListItems,
  requestNamesOf,
  validateConfiguration,
  validateDeviceClaim,
} from "./device_validation.ts";

export const NetworkDeviceData = message("io.k8s.api.resource.v1.NetworkDeviceData", {
  hardwareAddress: optional(3, string),
  interfaceName: optional(1, string),
  ips: optional(2, list(string), { listType: "atomic" }),
});
export type NetworkDeviceData = Infer<typeof NetworkDeviceData>;

export const AllocatedDeviceStatus = message("io.k8s.api.resource.v1.AllocatedDeviceStatus", {
  conditions: optional(4, list(Condition), { listType: "map", listMapKeys: ["type"] }),
  data: optional(5, any),
  device: required(3, string),
  driver: required(1, string),
  networkData: optional(6, NetworkDeviceData),
  pool: required(2, string),
  shareID: optional(7, string),
});
export type AllocatedDeviceStatus = Infer<typeof AllocatedDeviceStatus>;

export const DeviceAllocationConfiguration = message("io.k8s.api.resource.v1.DeviceAllocationConfiguration", {
  opaque: optional([3, 1], OpaqueDeviceConfiguration),
  requests: optional(2, list(string), { listType: "atomic" }),
  source: required(1, string),
});
export type DeviceAllocationConfiguration = Infer<typeof DeviceAllocationConfiguration>;

export const DeviceRequestAllocationResult = message("io.k8s.api.resource.v1.DeviceRequestAllocationResult", {
  adminAccess: optional(5, boolean),
  bindingConditions: optional(7, list(string), { listType: "atomic" }),
  bindingFailureConditions: optional(8, list(string), { listType: "atomic" }),
  consumedCapacity: optional(10, map(quantity)),
  device: required(4, string),
  driver: required(2, string),
  pool: required(3, string),
  request: required(1, string),
  shareID: optional(9, string),
  skipNodeOperations: optional(11, list(string), { listType: "set", disabledGate: "DRAOptionalNodeOperations" }),
  tolerations: optional(6, list(DeviceToleration), { listType: "atomic" }),
});
export type DeviceRequestAllocationResult = Infer<typeof DeviceRequestAllocationResult>;

export const DeviceAllocationResult = message("io.k8s.api.resource.v1.DeviceAllocationResult", {
  config: optional(2, list(DeviceAllocationConfiguration), { listType: "atomic" }),
  results: optional(1, list(DeviceRequestAllocationResult), { listType: "atomic" }),
});
export type DeviceAllocationResult = Infer<typeof DeviceAllocationResult>;

export const AllocationResult = message("io.k8s.api.resource.v1.AllocationResult", {
  allocationTimestamp: optional(5, time),
  devices: optional(1, DeviceAllocationResult),
  nodeSelector: optional(3, NodeSelector),
});
export type AllocationResult = Infer<typeof AllocationResult>;

export const ResourceClaimConsumerReference = message("io.k8s.api.resource.v1.ResourceClaimConsumerReference", {
  apiGroup: optional(1, string),
  name: required(4, string),
  resource: required(3, string),
  uid: required(5, string),
});
export type ResourceClaimConsumerReference = Infer<typeof ResourceClaimConsumerReference>;

export const ResourceClaimStatus = message("io.k8s.api.resource.v1.ResourceClaimStatus", {
  allocation: optional(1, AllocationResult),
  devices: optional(4, list(AllocatedDeviceStatus), {
    listType: "map",
    listMapKeys: ["driver", "device", "pool", "shareID"],
  }),
  reservedFor: optional(2, list(ResourceClaimConsumerReference), {
    patchMergeKey: "uid",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["uid"],
  }),
});
export type ResourceClaimStatus = Infer<typeof ResourceClaimStatus>;

export const ResourceClaim = message("io.k8s.api.resource.v1.ResourceClaim", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, ResourceClaimSpec),
  status: optional(3, ResourceClaimStatus),
});
export type ResourceClaim = Infer<typeof ResourceClaim>;

const maxConsumers = 256;
const maxConditions = 8;
const maxAddresses = 16;

interface DeviceId {
  readonly driver: string;
  readonly pool: string;
  readonly device: string;
  readonly shareID?: string | undefined;
}
const formatDeviceId = ({ driver, pool, device, shareID }: DeviceId) =>
  [driver, pool, device, ...(shareID ? [shareID] : [])].join("/");

function validateAllocation(allocation: AllocationResult, claim: ResourceClaim, path: string): Errors {
  const { devices = {}, nodeSelector } = allocation;
  const requestNames = requestNamesOf(claim.spec.devices ?? {});
  return [
    ...checkList(devices.results, maxDraListItems, `${path}.devices.results`, (result, itemPath) => [
      ...checkRequestName(result.request, requestNames, `${itemPath}.request`),
      ...checkDriverName(result.driver, `${itemPath}.driver`),
      ...checkPoolName(result.pool, `${itemPath}.pool`),
      ...checkDnsLabel(result.device, `${itemPath}.device`),
      ...checkBindingConditions(result, itemPath),
      ...checkShareId(result.shareID, `${itemPath}.shareID`),
    ]),
    // The limit is doubled, because this list has the configurations of both the DeviceClass and the ResourceClaim.
    ...checkList(
      devices.config,
      2 * maxDraListItems,
      `${path}.devices.config`,
      ({ source, requests, opaque }, itemPath) => [
        ...checkOneOf(source, ["FromClaim", "FromClass"], `${itemPath}.source`, "required"),
        ...checkRequestNames(requests, requestNames, `${itemPath}.requests`),
        ...validateConfiguration(opaque, itemPath),
      ],
    ),
    ...(nodeSelector === undefined ? [] : validateNodeSelector(nodeSelector, `${path}.nodeSelector`)),
  ];
}

function validateDevice(device: AllocatedDeviceStatus, allocatedIds: ReadonlySet<string>, path: string): Errors {
  const { conditions = [], data, networkData = {} } = device;
  const errors = [
    ...checkDriverName(device.driver, `${path}.driver`),
    ...checkPoolName(device.pool, `${path}.pool`),
    ...checkDnsLabel(device.device, `${path}.device`),
    ...checkShareId(device.shareID, `${path}.shareID`),
  ];
  if (!allocatedIds.has(formatDeviceId(device)))
    errors.push(invalidValue(path, formatDeviceId(device), "must be an allocated device in the claim"));
  if (conditions.length > maxConditions)
    errors.push(tooManyItemsError(`${path}.conditions`, conditions.length, maxConditions));
  errors.push(...validateConditions(conditions, `${path}.conditions`));
  if (data !== undefined) errors.push(...checkOpaqueObject(data, `${path}.data`));
  const { interfaceName = "", hardwareAddress = "", ips } = networkData;
  const networkPath = `${path}.networkData`;
  if (byteLength(interfaceName) > 256) errors.push(tooLongValue(`${networkPath}.interfaceName`, 256));
  if (byteLength(hardwareAddress) > 128) errors.push(tooLongValue(`${networkPath}.hardwareAddress`, 128));
  errors.push(
    ...checkList(ips, maxAddresses, `${networkPath}.ips`, (address, itemPath) =>
      checkName(interfaceAddressProblems, address, itemPath),
    ),
    ...checkUnique(ips, `${networkPath}.ips`, (address) => address),
  );
  return errors;
}

function validateStatus(claim: ResourceClaim, old: Observed<ResourceClaim> | undefined): Errors {
  const { allocation, reservedFor = [], devices } = claim.status ?? {};
  const errors = [
    ...checkList(reservedFor, maxConsumers, "status.reservedFor", (consumer, itemPath) =>
      (["resource", "name", "uid"] as const)
        .filter((field) => consumer[field] === "")
        .map((field) => requiredValue(`${itemPath}.${field}`)),
    ),
    ...checkUnique(reservedFor, "status.reservedFor", ({ uid }) => uid),
  ];
  const allocatedIds = new Set(allocation?.devices?.results?.map(formatDeviceId));
  for (const [index, device] of (devices ?? []).entries())
    errors.push(...validateDevice(device, allocatedIds, `status.devices[${index}]`));
  errors.push(...checkUnique(devices, "status.devices", formatDeviceId));
  const oldStatus = old?.status;
  if (reservedFor.length > 0 && allocation === undefined)
    errors.push(forbiddenValue("status.reservedFor", "may not be specified when `allocated` is not set"));
  else if (claim.metadata?.deletionTimestamp !== undefined) {
    const reservedUids = new Set(oldStatus?.reservedFor?.map(({ uid }) => uid));
    if (reservedFor.some(({ uid }) => !reservedUids.has(uid)))
      errors.push(
        forbiddenValue(
          "status.reservedFor",
          "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set",
        ),
      );
  }
  if (allocation === undefined) return errors;
  return oldStatus?.allocation === undefined
    ? [...errors, ...validateAllocation(allocation, claim, "status.allocation")]
    : [...errors, ...checkImmutable(allocation, oldStatus.allocation, "status.allocation")];
}

export const resourceClaimKind = defineKind<typeof ResourceClaim>({
  group: "resource.k8s.io",
  version: "v1",
  kind: "ResourceClaim",
  plural: "resourceclaims",
  singular: "resourceclaim",
  returnsDeletedObject: true,
  namespaced: true,
  schema: ResourceClaim,
  status: true,
  columns: [
    nameColumn,
    {
      name: "State",
      type: "string",
      description: "Whether the claim is allocated, and whether it is reserved.",
      cell({ metadata: { deletionTimestamp }, status: { allocation, reservedFor = [] } }) {
        const states = deletionTimestamp === undefined ? [] : ["deleted"];
        if (allocation !== undefined) states.push("allocated", ...(reservedFor.length > 0 ? ["reserved"] : []));
        else if (deletionTimestamp === undefined) states.push("pending");
        return states.join(",");
      },
    },
    ageColumn,
  ],
  defaults({ spec }) {
    spec.devices ??= {};
    applyDeviceClaimDefaults(spec.devices);
  },
  validate: ({ spec }, { old }) =>
    old === undefined
      ? validateDeviceClaim(spec.devices ?? {}, "spec.devices")
      : checkImmutable(spec, old.spec, "spec"),
  validateStatus: (claim, { old }) => validateStatus(claim, old),
});
