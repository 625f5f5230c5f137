/** Registers a node's handlers for the restore requests that operations.ts defines. */

import type { OperationHandlers } from "../../../cluster/rpc/operation.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { DockerVolumes } from "../../../node/image_volumes/docker_volumes.ts";
import { type ImageLoader, loadSavedImage } from "./images/load_image.ts";
import { NodeRestore, type NodeRestoreOptions } from "./node_restore.ts";
import {
  commitData,
  describeStorage,
  discardStage,
  downloadDump,
  ensureDockerVolume,
  findClaimDirectories,
  findServiceDirectories,
  inspectPostgresData,
  inspectTarget,
  listFiles,
  listSnapshots,
  loadImage,
  maxListedFiles,
  prepareForFork,
  stageCopy,
  stageData,
  stageTrashedFile,
} from "./operations.ts";
import { hasPostgresLinks } from "./postgres_links.ts";

export interface ServeRestoreOptions extends NodeRestoreOptions, ImageLoader {
  readonly baseDirectory: string;
  readonly docker: Pick<DockerVolumes, "ensure"> | undefined;
}

export function serveRestore(handlers: OperationHandlers, options: ServeRestoreOptions): void {
  const { restic, docker, files, pool, baseDirectory } = options;
  const nodeRestore = new NodeRestore(options);
  handlers.handle(listSnapshots, ({ repository }, { signal }) => restic.open(repository, signal).snapshots());
  handlers.handle(listFiles, async ({ repository, snapshot, path = "" }, { signal }) => {
    const all = await restic.open(repository, signal).ls(snapshot, path);
    // The first entry is `path` itself, which does not count towards the limit.
    return { entries: all.slice(0, maxListedFiles + 1), omitted: Math.max(0, all.length - maxListedFiles - 1) };
  });
  handlers.handle(describeStorage, async () => ({ baseDirectory }));
  handlers.handle(ensureDockerVolume, async ({ name }) => {
    if (docker === undefined) throw new StatusError(501, "NotImplemented", "this node has no Docker volumes");
    return { directory: await docker.ensure(name) };
  });
  handlers.handle(inspectTarget, ({ target }) => nodeRestore.inspect(target));
  handlers.handle(inspectPostgresData, async (storage) => {
    const directory = "path" in storage ? await files.resolve(storage.path) : pool.dataPath(storage.volume);
    return { hasLinks: await hasPostgresLinks(files, directory) };
  });
  handlers.handle(findClaimDirectories, async ({ directory, namespace, claim }) => {
    const found: string[] = [];
    for (const base of new Set([directory, baseDirectory]))
      for (const name of await files.list(base)) {
        if (!name.startsWith("pvc-") || !name.endsWith(`_${namespace}_${claim}`)) continue;
        if ((await files.list(`${base}/${name}`)).length > 0) found.push(`${base}/${name}`);
      }
    return found;
  });
  handlers.handle(findServiceDirectories, async ({ directory, namespace, project, service }) => {
    const prefix = `wherry_${namespace}_${project}_${service}_`;
    const found: string[] = [];
    for (const name of await files.list(directory)) {
      if (!name.startsWith(prefix) || name.slice(prefix.length).includes("_")) continue;
      if ((await files.list(`${directory}/${name}/_data`)).length > 0) found.push(`${directory}/${name}/_data`);
    }
    return found;
  });
  handlers.handle(stageData, (request, context) => nodeRestore.stage(request, context));
  handlers.handle(stageCopy, (request) => nodeRestore.stageCopy(request));
  handlers.handle(stageTrashedFile, (request) => nodeRestore.stageTrashedFile(request));
  handlers.handle(prepareForFork, async () => {
    await nodeRestore.removeAbandonedForkStages(baseDirectory);
    return { freeBytes: await files.freeBytes(baseDirectory) };
  });
  // A commit moves the staged data into place. The commit continues even if the client disconnects, because stopping
  // halfway would leave the volume unusable, and finishing takes little time.
  handlers.handle(commitData, (request) => nodeRestore.commit(request));
  handlers.handle(discardStage, async ({ target, stageId }) => {
    await nodeRestore.discard(target, stageId);
    return {};
  });
  handlers.handle(loadImage, async ({ repository, snapshot, image }, { signal }) => {
    const read = () => restic.open(repository, signal).dump(snapshot);
    return { isLoaded: await loadSavedImage(options, { snapshot, image }, read, signal) };
  });
  handlers.serve(downloadDump, async ({ repository, snapshot }, signal) =>
    restic.open(repository, signal).dump(snapshot),
  );
}
