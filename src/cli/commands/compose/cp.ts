import { objectName } from "../../../apps/compose/project/names.ts";
import type { Cli } from "../../cli.ts";
import { type Container, listOneOffContainers, runningContainers } from "../../compose/containers.ts";
import { unpackDownload } from "../../compose/download.ts";
import { isInLocalDocker } from "../../compose/node_images.ts";
import { composeCommand, parseCount } from "../../compose/project_flags.ts";
import { findTarget } from "../../compose/target.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { localDockerFlags } from "../../images/docker_hosts.ts";
import { absolutePath, baseName, directoryOf, isOnDrive } from "../../path.ts";
import { shellQuote } from "../../ssh.ts";
import { copyIn, copyOut, runTar } from "../pods/cp.ts";

interface Transfer {
  readonly container: Container;
  readonly isUpload: boolean;
  /** A path, or "-" for a tar archive on standard input or output. */
  readonly local: string;
  readonly remote: string;
}

/** Parses PATH or SERVICE:PATH. As in Docker, a local path that contains a colon must start with "/" or ".". */
function parseLocation({ env }: Cli, text: string): { readonly service?: string; readonly path: string } {
  if (isOnDrive(env.workingDirectory, text)) return { path: text };
  const [, service, path = text] = /^([^/.:][^:]*):(.*)$/s.exec(text) ?? [];
  return service === undefined ? { path } : { service, path };
}

export function define(cli: Cli) {
  return composeCommand("Copy files to or from a service's running containers. Away from their node, they need tar")
    .argument("<from>", "PATH or SERVICE:PATH, or - for a tar archive on standard input")
    .argument("<to>", "PATH or SERVICE:PATH, or - for a tar archive on standard output")
    .option("--index <number>", "Replica to use, counted from 1 (default: copy to all, and from the first)", parseCount)
    .option("--all", "Also copy to the containers of run")
    .option("-a, --archive", "Copy the files' owners; works only on the pod's node")
    .option("-L, --follow-link", "Follow the source if it is a symbolic link; works only on the pod's node")
    .addHelpText("after", "\nExample:\n  wherry compose cp db:/tmp/dump.sql .")
    .action(async (source, destination, flags) => {
      const from = parseLocation(cli, source);
      const to = parseLocation(cli, destination);
      const service = from.service ?? to.service;
      if (from.service && to.service) throw new Error("copying between services is not supported");
      if (service === undefined) throw new Error("unknown copy direction: write one of the paths as SERVICE:PATH");
      if (from.path === "" || to.path === "") throw new UsageError("the source and the destination need a path");
      const isUpload = to.service !== undefined;
      const [local, remote] = isUpload ? [from.path, to.path] : [to.path, from.path];
      const target = await findTarget(cli, flags);
      // "One-off" containers are those that `compose run` started.
      const oneOffs = (flags.all ? await listOneOffContainers(cli, target) : []).filter(
        ({ name, state }) => name === objectName(service) && state === "running",
      );
      const replicas = await runningContainers(cli, target, service, flags.index).catch((error: unknown) =>
        oneOffs.length > 0 ? [] : Promise.reject(error),
      );
      const containers = [...replicas, ...oneOffs].slice(0, isUpload ? undefined : 1);
      if (local === "-" && containers.length > 1)
        throw new UsageError(
          `standard input can be copied to only one container of ${service}. Choose it with --index`,
        );
      const dockerFlags = [...(flags.archive ? ["--archive"] : []), ...(flags.followLink ? ["--follow-link"] : [])];
      const areLocal = await Promise.all(containers.map((candidate) => isInLocalDocker(cli, candidate)));
      if (dockerFlags[0] !== undefined && areLocal.includes(false))
        throw new Error(
          `${dockerFlags[0]} needs Docker, so nothing was copied. Run the command as root on the node ${containers[areLocal.indexOf(false)]?.pod.spec.nodeName}`,
        );
      for (const [index, container] of containers.entries()) {
        // Make the container path absolute. Docker resolves a relative path from "/", but tar would resolve it from the
        // container's working directory.
        const transfer = { container, isUpload, local, remote: remote.replace(/^\/?/, "/") };
        await (areLocal[index] ? copyWithDocker(cli, transfer, dockerFlags) : copyWithTar(cli, transfer));
      }
    });
}

async function copyWithDocker(cli: Cli, { container, isUpload, local, remote }: Transfer, flags: readonly string[]) {
  const paths = [`${container.id}:${remote}`, local];
  const args = [
    "docker",
    ...(await localDockerFlags(cli)),
    "cp",
    ...flags,
    "--",
    ...(isUpload ? paths.reverse() : paths),
  ];
  if ((await cli.env.hostInspector.run(args.map(shellQuote).join(" "))) !== 0) throw new ExitError(1);
}

/**
 * Copies files by running tar in the container. Follows the rules of `docker cp`: if the destination is an existing
 * directory, the source is copied into it, and "SOURCE/." means the contents of SOURCE.
 */
async function copyWithTar(cli: Cli, { container, isUpload, local, remote }: Transfer): Promise<void> {
  const { files, terminal, workingDirectory } = cli.env;
  const { name: pod, namespace } = container.pod.metadata;
  const containerFlags = { namespace, container: container.name };
  const copiesContents = /(^|[\\/])\.$/.test(isUpload ? local : remote);
  const path = absolutePath("/", remote);
  if (local === "-") {
    const args = isUpload ? ["-xf", "-", "-C", path] : ["-cf", "-", "-C", directoryOf(path), baseName(path) || "."];
    return runTar(cli, pod, { ...containerFlags, stdin: isUpload || undefined }, ["tar", ...args], terminal);
  }
  const flags = { container: container.name, preserve: true, copiesContents };
  if (isUpload) {
    // If the source is a file and the destination ends with "/", append the file's name. As with `docker cp`, the
    // destination directory must then already exist.
    const copiesIntoDirectory =
      remote.endsWith("/") && (await files.kindOf(absolutePath(workingDirectory, local))) === "file";
    const to = copiesIntoDirectory ? absolutePath(path, baseName(absolutePath(workingDirectory, local))) : path;
    return copyIn(cli, local, { namespace, pod, path: to }, flags);
  }
  // Append "/." so that tar follows a symbolic link to a directory, and fails if the path is a file.
  const source = path !== "/" && /\/\.?$/.test(remote) ? `${path}/.` : path;
  const download = { workingDirectory, destinationPath: local, name: copiesContents ? "" : baseName(path) };
  await copyOut(cli, { namespace, pod, path: source }, flags, (entries) => unpackDownload(files, entries, download));
}
