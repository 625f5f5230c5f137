/** Runs a replay on the host's Docker. A tenant has chosen the image and written the data, so it gets nothing else. */
import { createHash } from "node:crypto";
import { lstat } from "node:fs/promises";
import type { Clock } from "../../../../../env/clock.ts";
import { dockerError, statusOf } from "../../../../../node/docker/errors.ts";
import { type DockerConnection, slowRequestTimeoutMs } from "../../../../../node/docker/real/connection.ts";
import { DockerProcesses } from "../../../../../node/docker/real/processes.ts";
import { InspectedContainer } from "../../../../../node/docker/responses.ts";
import type { ReplayContainers } from "../replay.ts";

const memoryBytes = 2 ** 30;
const slow = { timeoutMs: slowRequestTimeoutMs };

export function dockerReplayContainers(connection: DockerConnection, clock: Clock, dataDir: string): ReplayContainers {
  const name = `wherry-replay-${createHash("sha256").update(dataDir).digest("hex").slice(0, 8)}`;
  const path = `/containers/${name}`;
  const ignoreMissing = (error: unknown) => (statusOf(error) === 404 ? undefined : Promise.reject(error));
  const inspect = () => connection.request("GET", `${path}/json`).then(InspectedContainer.parse, ignoreMissing);
  const processes = new DockerProcesses({ connection, clock, isLocal: true, inspect });
  const remove = () =>
    connection
      .request("DELETE", path, { ...slow, query: { force: true, v: true } })
      .catch((error: unknown) => {
        // 409 means that Docker is already removing the container.
        if (statusOf(error) !== 409) throw error;
        return connection.request("POST", `${path}/wait`, { ...slow, query: { condition: "removed" } });
      })
      .catch(ignoreMissing);
  return {
    async run({ image, directory, command }, work) {
      const { uid, gid } = await lstat(directory);
      if (uid === 0) throw new Error("the data directory belongs to root");
      const body = {
        Image: image,
        Entrypoint: command,
        User: `${uid}:${gid}`,
        WorkingDir: "/wherry-data",
        // The script ends when its input closes, so it does not outlive Wherry.
        OpenStdin: true,
        StdinOnce: true,
        AttachStdin: true,
        Healthcheck: { Test: ["NONE"] },
        HostConfig: {
          AutoRemove: true,
          NetworkMode: "none",
          UsernsMode: "host",
          LogConfig: { Type: "none" },
          CapDrop: ["ALL"],
          SecurityOpt: ["no-new-privileges", "label=disable"],
          ReadonlyRootfs: true,
          Memory: memoryBytes,
          MemorySwap: memoryBytes,
          OomScoreAdj: 1000,
          PidsLimit: 256,
          Tmpfs: { "/tmp": "" },
          Mounts: [{ Type: "bind", Source: directory, Target: "/wherry-data" }],
        },
      };
      const fail = (error: unknown) => Promise.reject(dockerError("start the database's image", error));
      await remove();
      try {
        await connection.request("POST", "/containers/create", { ...slow, query: { name }, body }).catch(fail);
        const stream = await processes.attach(name, { stdin: true, tty: false });
        const started = connection.request("POST", `${path}/start`, slow);
        return await started.then(() => work(stream), fail).finally(() => stream.close());
      } finally {
        await remove();
      }
    },
  };
}
