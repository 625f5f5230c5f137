/** The gRPC messages of the kubelet's deviceplugin/v1beta1 and podresources/v1 APIs. */
import {
  bool,
  int64,
  message,
  nested,
  repeated,
  repeatedScalar,
  string,
  uint32,
} from "../../protocols/protobuf/schema.ts";

export const apiVersion = "v1beta1";

const empty = message("Empty", {});
const stringMap = (fieldNumber: number) =>
  repeated(fieldNumber, message("Entry", { key: string(1), value: string(2) }));
const Topology = message("TopologyInfo", { nodes: repeated(1, message("NUMANode", { id: int64(1) })) });
const DeviceIds = message("DeviceIds", { deviceIds: repeatedScalar(string(1)) });

export const registerRpc = {
  path: "/v1beta1.Registration/Register",
  request: message("RegisterRequest", { version: string(1), endpoint: string(2), resourceName: string(3) }),
  response: empty,
} as const;

const ContainerAllocation = message("ContainerAllocateResponse", {
  envs: stringMap(1),
  mounts: repeated(2, message("Mount", { containerPath: string(1), hostPath: string(2), readOnly: bool(3) })),
  devices: repeated(
    3,
    message("DeviceSpec", { containerPath: string(1), hostPath: string(2), permissions: string(3) }),
  ),
  annotations: stringMap(4),
  cdiDevices: repeated(5, message("CDIDevice", { name: string(1) })),
});

const ContainerPreferredAllocationRequest = message("ContainerPreferredAllocationRequest", {
  available: repeatedScalar(string(1)),
  mustInclude: repeatedScalar(string(2)),
  size: uint32(3),
});

export const devicePlugin = {
  getOptions: {
    path: "/v1beta1.DevicePlugin/GetDevicePluginOptions",
    request: empty,
    // `supportsPreferredAllocation` is the proto field `get_preferred_allocation_available`.
    response: message("DevicePluginOptions", { preStartRequired: bool(1), supportsPreferredAllocation: bool(2) }),
  },
  listAndWatch: {
    path: "/v1beta1.DevicePlugin/ListAndWatch",
    request: empty,
    response: message("ListAndWatchResponse", {
      devices: repeated(1, message("Device", { id: string(1), health: string(2), topology: nested(3, Topology) })),
    }),
  },
  getPreferredAllocation: {
    path: "/v1beta1.DevicePlugin/GetPreferredAllocation",
    request: message("PreferredAllocationRequest", { containers: repeated(1, ContainerPreferredAllocationRequest) }),
    response: message("PreferredAllocationResponse", { containers: repeated(1, DeviceIds) }),
  },
  allocate: {
    path: "/v1beta1.DevicePlugin/Allocate",
    request: message("AllocateRequest", { containers: repeated(1, DeviceIds) }),
    response: message("AllocateResponse", { containers: repeated(1, ContainerAllocation) }),
  },
  preStart: { path: "/v1beta1.DevicePlugin/PreStartContainer", request: DeviceIds, response: empty },
} as const;

const ContainerDevices = message("ContainerDevices", {
  resourceName: string(1),
  deviceIds: repeatedScalar(string(2)),
  topology: nested(3, Topology),
});
const PodResources = message("PodResources", {
  name: string(1),
  namespace: string(2),
  containers: repeated(3, message("ContainerResources", { name: string(1), devices: repeated(2, ContainerDevices) })),
});

export const podResources = {
  list: {
    path: "/v1.PodResourcesLister/List",
    request: empty,
    response: message("ListPodResourcesResponse", { pods: repeated(1, PodResources) }),
  },
  getAllocatable: {
    path: "/v1.PodResourcesLister/GetAllocatableResources",
    request: empty,
    response: message("AllocatableResourcesResponse", { devices: repeated(1, ContainerDevices) }),
  },
  get: {
    path: "/v1.PodResourcesLister/Get",
    request: message("GetPodResourcesRequest", { name: string(1), namespace: string(2) }),
    response: message("GetPodResourcesResponse", { pod: nested(1, PodResources) }),
  },
} as const;
