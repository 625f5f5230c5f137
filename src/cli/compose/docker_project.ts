/** Inspects and controls a project that runs under Docker Compose on this host. */

import { z } from "zod";
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { Cli } from "../cli.ts";
import { type DockerHost, localDockerFlags, localDockerHost, shellDockerHost } from "../images/docker_hosts.ts";
import { showNotices, warningOf } from "../output/events.ts";
import { readOutput } from "../ssh.ts";
import { DockerConfig, HostConfig } from "./import_settings.ts";
import { dockerOutput } from "./node_images.ts";

const composeLabel = (key: string) => `com.docker.compose.${key}`;
const StringMap = z.record(z.string(), z.string());

const ContainerInspection = z.object({
  Id: z.string(),
  Name: z.string(),
  Created: z.string(),
  Image: z.string(),
  State: z.object({
    Status: z.string(),
    ExitCode: z.number(),
    StartedAt: z.string(),
    Health: z.object({ Status: z.string() }).nullish(),
  }),
  Config: DockerConfig,
  HostConfig,
  Mounts: z.array(
    z.object({
      Type: z.string(),
      Name: z.string().optional(),
      Source: z.string(),
      Destination: z.string(),
      RW: z.boolean().optional(),
    }),
  ),
  NetworkSettings: z.object({ Networks: z.record(z.string(), z.unknown()).nullish() }),
});

function containerOf({
  Id,
  Name,
  Created,
  Image,
  State,
  Config,
  HostConfig,
  Mounts,
  NetworkSettings,
}: z.infer<typeof ContainerInspection>) {
  const labelValue = (key: string) => Config.Labels?.[composeLabel(key)] || undefined;
  const { Name: policy, MaximumRetryCount: retries } = HostConfig.RestartPolicy;
  return {
    id: Id,
    name: Name.replace(/^\//, ""),
    project: labelValue("project"),
    service: labelValue("service") ?? "",
    number: Number(labelValue("container-number") ?? 1),
    isOneOff: labelValue("oneoff") === "True",
    files: labelValue("project.config_files")?.split(","),
    directory: labelValue("project.working_dir"),
    envFiles: labelValue("project.environment_file")?.split(","),
    createdMs: Date.parse(Created),
    imageId: Image,
    variables: Config.Env ?? [],
    isRunning: ["running", "paused", "restarting"].includes(State.Status),
    /** True if the container is running and healthy. It is then expected to work after the import too. */
    isHealthy: State.Status === "running" && (State.Health?.Status ?? "healthy") === "healthy",
    exitCode: State.ExitCode,
    startedAt: State.StartedAt,
    restart: retries > 0 ? `${policy}:${retries}` : policy || "no",
    config: Config,
    hostConfig: HostConfig,
    mounts: Mounts,
    networks: Object.keys(NetworkSettings.Networks ?? {}),
  };
}
export type DockerContainer = ReturnType<typeof containerOf>;

const Volume = z.object({
  Name: z.string(),
  Driver: z.string(),
  Mountpoint: z.string(),
  Options: StringMap.nullish(),
});
export type DockerVolume = z.infer<typeof Volume>;

/**
 * Runs a program without a shell, and returns its output. If `program` is "docker", it connects to the node's Docker
 * daemon and has a timeout. Other programs have no timeout, because they only work on local files.
 */
export async function runProgram(
  cli: Cli,
  action: string,
  program: string,
  ...args: readonly string[]
): Promise<string> {
  if (program !== "docker") return readOutput(cli.env.commandRunner.start(program, args), action);
  const command = (await localDockerHost(cli)).docker(args);
  return dockerOutput(cli, command, action, args[0] === "stop" ? stopTimeoutMs : undefined);
}

const stopTimeoutMs = 3_600_000;

const lines = (text: string) => text.split("\n").filter((line) => line !== "");

const maxListAttempts = 10;

/** Lists containers, including stopped ones. `filter` is as for `docker ps`. `host` defaults to the node's daemon. */
export async function dockerContainers(cli: Cli, filter: string, host?: DockerHost): Promise<DockerContainer[]> {
  const { docker } = host ?? (await localDockerHost(cli));
  const inspectAll = async (attemptsLeft: number): Promise<string> => {
    const listing = docker(["ps", "-aq", "--no-trunc", `--filter=${filter}`]);
    const ids = lines(await dockerOutput(cli, listing, "list Docker's containers"));
    if (ids.length === 0) return "[]";
    return dockerOutput(cli, docker(["container", "inspect", ...ids]), "inspect Docker's containers").catch((error) => {
      // A container can be removed between the two commands.
      if (attemptsLeft === 1 || !/no such container/i.test(describeError(error))) throw error;
      return inspectAll(attemptsLeft - 1);
    });
  };
  const text = await inspectAll(maxListAttempts);
  return z
    .array(ContainerInspection)
    .parse(JSON.parse(text))
    .map(containerOf)
    .sort((a, b) => a.service.localeCompare(b.service) || a.number - b.number);
}

/**
 * Lists the project's containers. It filters by the container-number label, which only Compose sets. The project label
 * is not enough: Compose also sets it on built images, and every container of such an image inherits it.
 */
export const projectContainers = async (cli: Cli, project: string, host?: DockerHost) =>
  (await dockerContainers(cli, `label=${composeLabel("container-number")}`, host)).filter(
    (container) => container.project === project,
  );

export const listProjectsHint = async (cli: Cli) =>
  `To list its projects, run: ${["docker", ...(await localDockerFlags(cli))].join(" ")} compose ls -a`;

export async function dockerVolumes(cli: Cli, names: readonly string[]): Promise<DockerVolume[]> {
  const allNames = lines(await runProgram(cli, "list Docker's volumes", "docker", "volume", "ls", "--quiet"));
  const existingNames = allNames.filter((name) => names.includes(name));
  if (existingNames.length === 0) return [];
  const text = await runProgram(cli, "inspect Docker's volumes", "docker", "volume", "inspect", "--", ...existingNames);
  return z.array(Volume).parse(JSON.parse(text));
}

export const projectVolumeNames = async (cli: Cli, project: string) =>
  lines(
    await runProgram(
      cli,
      "list Docker's volumes",
      "docker",
      "volume",
      "ls",
      "-q",
      `--filter=label=${composeLabel("project")}=${project}`,
    ),
  );

/**
 * Warns if Docker Compose has a project of the same name on this host. A project's first `wherry compose up` creates
 * empty volumes, so without the warning the user might think that the Docker project's data was lost.
 */
export async function warnOfDockerProject(cli: Cli, project: string): Promise<void> {
  if ((await cli.env.runningNodeDataDir()) === undefined) return;
  const volumes = await projectVolumeNames(cli, project).catch(() => []);
  const containers = await projectContainers(cli, project).catch(() => []);
  if (volumes.length + containers.length === 0) return;
  await showNotices(
    cli,
    warningOf`DockerProjectExists: Docker Compose also has a project ${project} on this host, and up does not use its volumes. To take it over, run "wherry compose down -v" and then "wherry compose import"`,
  );
}

/**
 * Throws if a Docker Compose container writes to one of these directories, because a second writer could corrupt the
 * data.
 */
export async function checkNotWrittenByDocker(
  cli: Cli,
  project: string,
  directories: readonly string[],
): Promise<void> {
  if (directories.length === 0 || (await cli.env.runningNodeDataDir()) === undefined) return;
  // Check the node's Docker daemon and the shell's, because any daemon on this host can mount the directories.
  const hosts = [await localDockerHost(cli), shellDockerHost(cli)];
  const lists = await Promise.all(hosts.map((host) => projectContainers(cli, project, host).catch(() => [])));
  for (const { name, isRunning, mounts } of lists.flat()) {
    const sharedMount = mounts.find(({ RW, Source }) => RW && directories.includes(Source));
    if (isRunning && sharedMount !== undefined)
      throw new Error(
        `nothing was changed, because ${name} runs under Docker Compose and writes to ${sharedMount.Source}. Run "docker compose down" first, or use "wherry compose import"`,
      );
  }
}

const maxStartAttempts = 15;

/**
 * Starts a Docker container. Retries on failure, because Wherry's proxy keeps a port bound for a moment after its
 * Service is deleted.
 */
export async function startContainer(cli: Cli, { id, name }: Pick<DockerContainer, "id" | "name">): Promise<void> {
  for (let attempt = 1; ; attempt++)
    try {
      return void (await runProgram(cli, `start ${name}`, "docker", "start", id));
    } catch (error) {
      if (attempt === maxStartAttempts) throw error;
      await sleep(cli.env.clock, 1000);
    }
}
