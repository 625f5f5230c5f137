/** Reads the files that an app has now at a mount, because a server's may have changed since the last deploy. */
import type { Mount } from "../../apps/compose/service/mounts.ts";
import { readTar } from "../../lib/tar.ts";
import { isWithin } from "../../wherry_api/storage/host_paths.ts";
import type { Cli } from "../cli.ts";
import { listContainers, specOf } from "../compose/containers.ts";
import type { TargetProject } from "../compose/target.ts";
import { ExitError } from "../errors.ts";
import { streamPod } from "../streams/pod_stream.ts";

export type ServiceMount = Mount & { readonly service: string };

/** `path` is relative to the mount. A link has no `bytes`. */
export interface LiveFile {
  readonly path: string;
  readonly mode: number;
  readonly bytes: Uint8Array | undefined;
}

const timeoutMs = 60_000;
const maxArchiveBytes = 128 * 1024 * 1024;

/** Throws if the files cannot be read completely. */
export async function readLiveFiles(cli: Cli, app: TargetProject, { service, path }: ServiceMount, isFile: boolean) {
  const running = (await listContainers(cli, app)).find(({ name, state }) => name === service && state === "running");
  if (running === undefined) throw new Error(`${service} is not running`);
  const chunks: Uint8Array[] = [];
  let size = 0;
  const write = async (chunk: string | Uint8Array) => {
    size += chunk.length;
    if (size <= maxArchiveBytes) chunks.push(Buffer.from(chunk));
  };
  const terminal = { ...cli.env.terminal, write, writeError: async () => {} };
  const command = ["tar", "cf", "-", ...(isFile ? ["-h", path] : ["-C", path, "."])];
  const flags = { namespace: app.namespace, container: service, quiet: true } as const;
  const { promise: timeout, reject } = Promise.withResolvers<never>();
  const timer = cli.env.clock.schedule(timeoutMs, () => reject(new Error(`tar did not end in ${service}`)));
  try {
    await Promise.race([streamPod(cli, "exec", running.pod, flags, command, terminal), timeout]);
  } catch (error) {
    throw error instanceof ExitError ? new Error(`tar is missing or has failed in ${service}`) : error;
  } finally {
    timer.cancel();
  }
  if (size > maxArchiveBytes) throw new Error(`they are larger than ${maxArchiveBytes / 2 ** 20} MiB`);

  const innerMounts = (specOf(running)?.volumeMounts ?? []).flatMap(({ mountPath }) =>
    mountPath.startsWith(`${path}/`) ? mountPath : [],
  );
  const files: LiveFile[] = [];
  const archive = (async function* () {
    yield* chunks;
  })();
  for await (const entry of readTar(archive, { hardLinks: true })) {
    const name = isFile ? "" : entry.path.replace(/^\.\//, "");
    if (entry.type === "directory" || innerMounts.some((one) => isWithin(`${path}/${name}`, one))) continue;
    const isLink = entry.type === "symlink" || entry.isHardLink;
    const bytes = isLink ? undefined : Buffer.concat(await Array.fromAsync(entry.content));
    files.push({ path: name, mode: entry.mode & 0o777, bytes });
  }
  return files;
}
