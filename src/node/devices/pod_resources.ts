/** The pod-resources service, which reports each container's devices to monitoring agents. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { GrpcError, type GrpcMethods, grpcCodes, type UnaryMethod } from "../../protocols/grpc/grpc.ts";
import { isSidecar } from "../pod/actions.ts";
import type { Checkpoint } from "./checkpoint.ts";
import { podResources } from "./messages.ts";
import { type DevicePlugins, healthyDevices } from "./plugins.ts";

export interface PodResourcesSources {
  readonly checkpoint: Checkpoint;
  readonly plugins: DevicePlugins;
  activePods(): readonly Observed<Pod>[];
}

export function podResourcesMethods({ checkpoint, plugins, activePods }: PodResourcesSources): GrpcMethods {
  /** Builds the response entries for devices. As in Kubernetes, a device has one entry for each of its NUMA nodes. */
  const deviceEntries = (resourceName: string, ids: readonly string[]) => {
    const numaNodesById = new Map(plugins.find(resourceName)?.devices.map(({ id, numaNodes }) => [id, numaNodes]));
    return ids.flatMap((id) => {
      const entry = { resourceName, deviceIds: [id] };
      const numaNodes = numaNodesById.get(id) ?? [];
      return numaNodes.length === 0
        ? [entry]
        : numaNodes.map((node) => ({ ...entry, topology: { nodes: [{ id: node }] } }));
    });
  };
  const podEntry = ({ metadata, spec }: Observed<Pod>) => ({
    name: metadata.name,
    namespace: metadata.namespace ?? "",
    containers: [...(spec.initContainers ?? []).filter(isSidecar), ...spec.containers].map(({ name }) => ({
      name,
      devices: checkpoint.state.assignments
        .filter(({ podUid, container }) => podUid === metadata.uid && container === name)
        .flatMap(({ resource, deviceIds }) => deviceEntries(resource, deviceIds)),
    })),
  });
  const { list, get, getAllocatable } = podResources;
  const getAllocatableDevices = () => {
    const idsOf = (resource: string) => healthyDevices(plugins.find(resource)).map(({ id }) => id);
    const devices = checkpoint.state.resources.flatMap((resource) => deviceEntries(resource, idsOf(resource)));
    return getAllocatable.response.encode({ devices });
  };
  const getPod = (bytes: Uint8Array) => {
    const { name, namespace } = get.request.decode(bytes);
    const pod = activePods().find(({ metadata }) => metadata.name === name && metadata.namespace === namespace);
    if (pod === undefined) throw new GrpcError(grpcCodes.unknown, `pod ${name} in namespace ${namespace} not found`);
    return get.response.encode({ pod: podEntry(pod) });
  };
  return new Map<string, UnaryMethod>([
    [list.path, { kind: "unary", handle: () => list.response.encode({ pods: activePods().map(podEntry) }) }],
    [getAllocatable.path, { kind: "unary", handle: getAllocatableDevices }],
    [get.path, { kind: "unary", handle: getPod }],
  ]);
}
