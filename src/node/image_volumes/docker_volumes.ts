/** The Docker operations needed to manage the volumes of an image's VOLUME instructions. Methods throw RuntimeError. */
import { z } from "zod";
import { labels } from "../container/names.ts";
import { dockerError, statusOf } from "../docker/errors.ts";

export interface MountedVolume {
  readonly name: string;
  readonly containerPath: string;
}

export interface DockerVolumes {
  /** The newest container of that name in the pod, running or not. */
  newestContainer(
    podUid: string,
    name: string,
  ): Promise<{ readonly id: string; readonly volumes: readonly MountedVolume[] } | undefined>;
  /** The containers that mount the volume, running or not. */
  containersUsing(volume: string): Promise<{ readonly id: string; readonly state: string }[]>;
  exists(volume: string): Promise<boolean>;
  /** Creates the volume if it does not exist. Returns its directory on the host. */
  ensure(volume: string): Promise<string>;
  remove(volume: string): Promise<void>;
  /** Removes a container without removing its anonymous volumes. */
  removeContainerKeepingVolumes(id: string): Promise<void>;
}

/** The part of DockerConnection that this file uses. */
interface Connection {
  request(
    method: "GET" | "POST" | "DELETE",
    path: string,
    call?: { readonly query?: Readonly<Record<string, unknown>>; readonly body?: unknown; readonly timeoutMs?: number },
  ): Promise<unknown>;
}

const Containers = z.array(
  z.object({
    Id: z.string(),
    State: z.string(),
    Labels: z.record(z.string(), z.string()).nullish(),
    Mounts: z.array(z.object({ Type: z.string(), Name: z.string().optional(), Destination: z.string() })).nullish(),
  }),
);
const Volume = z.object({ Mountpoint: z.string() });
const VolumeList = z.object({ Volumes: z.array(z.object({ Name: z.string() })).nullish() });
const removalTimeoutMs = 180_000;

/**
 * Returns the sorted names of a cluster's volumes: the volumes with the cluster's label, and the volumes that its
 * containers mount.
 */
export async function volumesOfCluster(connection: Connection, clusterUid: string): Promise<string[]> {
  const filters = { label: [`${labels.cluster}=${clusterUid}`] };
  try {
    const { Volumes } = VolumeList.parse(await connection.request("GET", "/volumes", { query: { filters } }));
    const query = { all: true, filters };
    const containers = Containers.parse(await connection.request("GET", "/containers/json", { query }));
    const volumes = [...(Volumes ?? []), ...containers.flatMap(({ Mounts }) => Mounts ?? [])];
    return [...new Set(volumes.flatMap(({ Name }) => Name || []))].sort();
  } catch (error) {
    throw dockerError("list the volumes", error);
  }
}

export function dockerVolumes(connection: Connection, clusterUid: string): DockerVolumes {
  /** Sends a request to Docker. If `mayBeAbsent` is true, a 404 returns undefined instead of throwing. */
  const request = async (action: string, requestArguments: Parameters<Connection["request"]>, mayBeAbsent = false) => {
    try {
      return await connection.request(...requestArguments);
    } catch (error) {
      if (mayBeAbsent && statusOf(error) === 404) return undefined;
      throw dockerError(action, error);
    }
  };
  const listContainers = async (filters: Readonly<Record<string, readonly string[]>>) =>
    Containers.parse(
      await request("list the containers", ["GET", "/containers/json", { query: { all: true, filters } }]),
    );
  const inspect = (volume: string) =>
    request(`inspect the volume ${volume}`, ["GET", `/volumes/${volume}`], /* mayBeAbsent */ true);

  return {
    async newestContainer(podUid, name) {
      const found = await listContainers({
        label: [`${labels.cluster}=${clusterUid}`, `${labels.podUid}=${podUid}`, `${labels.containerName}=${name}`],
      });
      const attemptOf = ({ Labels }: (typeof found)[number]) => Number(Labels?.[labels.attempt] ?? 0);
      const [newest] = found.sort((a, b) => attemptOf(b) - attemptOf(a));
      const volumes = (newest?.Mounts ?? []).flatMap(({ Type, Name, Destination }) =>
        Type === "volume" && Name !== undefined ? [{ name: Name, containerPath: Destination }] : [],
      );
      return newest && { id: newest.Id, volumes };
    },

    containersUsing: async (volume) =>
      (await listContainers({ volume: [volume] })).map(({ Id, State }) => ({ id: Id, state: State })),
    exists: async (volume) => (await inspect(volume)) !== undefined,

    async ensure(volume) {
      const body = { Name: volume, Labels: { [labels.cluster]: clusterUid } };
      const found =
        (await inspect(volume)) ??
        (await request(`create the volume ${volume}`, ["POST", "/volumes/create", { body }]));
      return Volume.parse(found).Mountpoint;
    },

    async remove(volume) {
      await request(
        `remove the volume ${volume}`,
        ["DELETE", `/volumes/${volume}`, { timeoutMs: removalTimeoutMs }],
        /* mayBeAbsent */ true,
      );
    },

    async removeContainerKeepingVolumes(id) {
      const requestOptions = { query: { force: true }, timeoutMs: removalTimeoutMs };
      await request(
        `remove the container ${id}`,
        ["DELETE", `/containers/${id}`, requestOptions],
        /* mayBeAbsent */ true,
      );
    },
  };
}
