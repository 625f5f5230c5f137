/**
 * The gRPC messages for CSI drivers: the Node service of csi.proto (version 1), and the kubelet's
 * pluginregistration/v1. Enums are plain numbers, because a newer driver may send values that are not listed here.
 */
import {
  bool,
  type Decoded,
  int64,
  message,
  nested,
  oneof,
  repeated,
  repeatedScalar,
  string,
  uint32,
} from "../../protocols/protobuf/schema.ts";

// A map<string, string> is a list of entries on the wire.
const Entry = message("Entry", { key: string(1), value: string(2) });
const stringMap = (fieldNumber: number) => repeated(fieldNumber, Entry);

export type StringMap = Readonly<Record<string, string>>;
export const toEntries = (map: StringMap = {}) => Object.entries(map).map(([key, value]) => ({ key, value }));
export const fromEntries = (entries: readonly Decoded<typeof Entry>[]): StringMap =>
  Object.fromEntries(entries.map(({ key, value }) => [key, value]));

const empty = message("Empty", {});

/** VolumeCapability.AccessMode.Mode */
export const csiAccessModes = {
  singleNodeWriter: 1,
  multiNodeReaderOnly: 3,
  multiNodeMultiWriter: 5,
  singleNodeSingleWriter: 6,
  singleNodeMultiWriter: 7,
} as const;

/** NodeServiceCapability.RPC.Type */
export const nodeCapabilities = {
  stageUnstageVolume: 1,
  getVolumeStats: 2,
  expandVolume: 3,
  volumeCondition: 4,
  singleNodeMultiWriter: 5,
  volumeMountGroup: 6,
} as const;

/** VolumeUsage.Unit */
export const usageUnits = { bytes: 1, inodes: 2 } as const;

const MountVolume = message("MountVolume", {
  fsType: string(1),
  mountFlags: repeatedScalar(string(2)),
  volumeMountGroup: string(3),
});
const AccessMode = message("AccessMode", { mode: uint32(1) });
const VolumeCapability = message("VolumeCapability", {
  block: oneof(nested(1, empty)),
  mount: oneof(nested(2, MountVolume)),
  accessMode: nested(3, AccessMode),
});
const CapacityRange = message("CapacityRange", { requiredBytes: int64(1), limitBytes: int64(2) });
const Rpc = message("Rpc", { type: uint32(1) });
const Capability = message("NodeServiceCapability", { rpc: oneof(nested(1, Rpc)) });
const Topology = message("Topology", { segments: stringMap(1) });
const Usage = message("VolumeUsage", { available: int64(1), total: int64(2), used: int64(3), unit: uint32(4) });
const Condition = message("VolumeCondition", { abnormal: bool(1), message: string(2) });

export const csiNodeService = {
  getInfo: {
    path: "/csi.v1.Node/NodeGetInfo",
    request: empty,
    response: message("NodeGetInfoResponse", {
      nodeId: string(1),
      maxVolumesPerNode: int64(2),
      accessibleTopology: nested(3, Topology),
    }),
  },
  getCapabilities: {
    path: "/csi.v1.Node/NodeGetCapabilities",
    request: empty,
    response: message("NodeGetCapabilitiesResponse", { capabilities: repeated(1, Capability) }),
  },
  stageVolume: {
    path: "/csi.v1.Node/NodeStageVolume",
    request: message("NodeStageVolumeRequest", {
      volumeId: string(1),
      publishContext: stringMap(2),
      stagingTargetPath: string(3),
      volumeCapability: nested(4, VolumeCapability),
      secrets: stringMap(5),
      volumeContext: stringMap(6),
    }),
    response: empty,
  },
  unstageVolume: {
    path: "/csi.v1.Node/NodeUnstageVolume",
    request: message("NodeUnstageVolumeRequest", { volumeId: string(1), stagingTargetPath: string(2) }),
    response: empty,
  },
  publishVolume: {
    path: "/csi.v1.Node/NodePublishVolume",
    request: message("NodePublishVolumeRequest", {
      volumeId: string(1),
      publishContext: stringMap(2),
      stagingTargetPath: string(3),
      targetPath: string(4),
      volumeCapability: nested(5, VolumeCapability),
      readonly: bool(6),
      secrets: stringMap(7),
      volumeContext: stringMap(8),
    }),
    response: empty,
  },
  unpublishVolume: {
    path: "/csi.v1.Node/NodeUnpublishVolume",
    request: message("NodeUnpublishVolumeRequest", { volumeId: string(1), targetPath: string(2) }),
    response: empty,
  },
  getVolumeStats: {
    path: "/csi.v1.Node/NodeGetVolumeStats",
    request: message("NodeGetVolumeStatsRequest", {
      volumeId: string(1),
      volumePath: string(2),
      stagingTargetPath: string(3),
    }),
    response: message("NodeGetVolumeStatsResponse", {
      usage: repeated(1, Usage),
      volumeCondition: nested(2, Condition),
    }),
  },
  expandVolume: {
    path: "/csi.v1.Node/NodeExpandVolume",
    request: message("NodeExpandVolumeRequest", {
      volumeId: string(1),
      volumePath: string(2),
      capacityRange: nested(3, CapacityRange),
      stagingTargetPath: string(4),
      volumeCapability: nested(5, VolumeCapability),
      secrets: stringMap(6),
    }),
    response: message("NodeExpandVolumeResponse", { capacityBytes: int64(1) }),
  },
} as const;

export const pluginRegistration = {
  getInfo: {
    path: "/pluginregistration.Registration/GetInfo",
    request: empty,
    response: message("PluginInfo", {
      type: string(1),
      name: string(2),
      endpoint: string(3),
      supportedVersions: repeatedScalar(string(4)),
    }),
  },
  notify: {
    path: "/pluginregistration.Registration/NotifyRegistrationStatus",
    request: message("RegistrationStatus", { pluginRegistered: bool(1), error: string(2) }),
    response: empty,
  },
} as const;
