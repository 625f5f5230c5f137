/**
 * Compares a Docker container's settings with its service in the Compose files. They can differ if the files or their
 * variables have changed since the container was created. Does no I/O.
 */
import { z } from "zod";
import type { Project } from "../../apps/compose/project/project.ts";
import type { ServiceSpec } from "../../apps/compose/project/service_spec.ts";
import { byteCount, durationSeconds } from "../../apps/compose/syntax/units.ts";
import { canonicalJson } from "../../lib/json/fields.ts";
import { dockerName } from "./canonical_form.ts";

const optionalString = z.string().nullish();
const optionalNumber = z.number().nullish();
const optionalBoolean = z.boolean().nullish();
const optionalStrings = z.array(z.string()).nullish();
const optionalMap = z.record(z.string(), z.string()).nullish();

/** The `Config` section of Docker's inspect output. Images and containers both have this section. */
export const DockerConfig = z.object({
  Env: optionalStrings,
  Labels: optionalMap,
  Cmd: optionalStrings,
  Entrypoint: optionalStrings,
  User: optionalString,
  WorkingDir: optionalString,
  Hostname: optionalString,
  StopSignal: optionalString,
  StopTimeout: optionalNumber,
  Healthcheck: z.object({ Test: optionalStrings }).nullish(),
});
export type DockerConfig = z.infer<typeof DockerConfig>;

export const HostConfig = z.object({
  NetworkMode: optionalString,
  PidMode: optionalString,
  IpcMode: optionalString,
  Privileged: optionalBoolean,
  ReadonlyRootfs: optionalBoolean,
  Init: optionalBoolean,
  CapAdd: optionalStrings,
  CapDrop: optionalStrings,
  GroupAdd: optionalStrings,
  SecurityOpt: optionalStrings,
  Sysctls: optionalMap,
  Tmpfs: optionalMap,
  Dns: optionalStrings,
  DnsSearch: optionalStrings,
  ExtraHosts: optionalStrings,
  Memory: optionalNumber,
  NanoCpus: optionalNumber,
  PidsLimit: optionalNumber,
  ShmSize: optionalNumber,
  RestartPolicy: z.object({ Name: z.string(), MaximumRetryCount: z.number() }),
  PortBindings: z
    .record(z.string(), z.array(z.object({ HostIp: optionalString, HostPort: optionalString })).nullish())
    .nullish(),
  Devices: z.array(z.object({ PathOnHost: z.string() })).nullish(),
  Ulimits: z.array(z.object({ Name: z.string(), Soft: z.number(), Hard: z.number() })).nullish(),
});

export interface ContainerSettings {
  readonly config: DockerConfig;
  readonly hostConfig: z.infer<typeof HostConfig>;
  readonly mounts: readonly {
    readonly Source: string;
    readonly Destination: string;
    readonly RW?: boolean | undefined;
  }[];
  readonly networks: readonly string[];
}

export interface Difference {
  /** The key in the Compose file. */
  readonly key: string;
  /** The container's value and the file's value. Undefined for settings that may contain a password. */
  readonly values: { readonly running: string; readonly file: string } | undefined;
}

type Maybe<T> = T | null | undefined;
const sortedUnique = (list: Maybe<readonly string[]>) => [...new Set(list ?? [])].sort();
const pairsOf = (values: Maybe<Readonly<Record<string, string | null>>>) =>
  sortedUnique(Object.entries(values ?? {}).map(([key, value]) => `${key}=${value ?? ""}`));
const normalizeCapabilities = (list: Maybe<readonly string[]>) =>
  sortedUnique(list?.map((entry) => entry.toUpperCase().replace("CAP_", "")));
const normalizePath = (path: string) => path.replaceAll(/\/+/g, "/").replace(/(?<=.)\/$/, "");
/**
 * Reduces a network, PID or IPC mode to "shared", "host" or "", because Docker does not store the file's value
 * verbatim. It stores "container:ID" for "service:NAME", and its own default if the file sets no mode.
 */
const normalizeMode = (mode: Maybe<string>) =>
  /^(service|container):/.test(mode ?? "") ? "shared" : mode === "host" ? mode : "";
/**
 * Formats a port mapping for comparison. A range of published ports is reduced to its first port, because the Compose
 * parser keeps only that port.
 */
const formatPort = (ip: Maybe<string>, published: Maybe<string | number>, target: string) =>
  `${ip || "0.0.0.0"}:${Number.parseInt(String(published), 10) || "any"}->${target}`;
/**
 * Normalizes security options for comparison: unifies their syntax, and drops "label=disable", which Docker adds to
 * privileged containers.
 */
const normalizeSecurityOptions = (list: Maybe<readonly string[]>) =>
  sortedUnique(
    list
      ?.map((entry) => entry.replace(":", "=").replace(/=true$/, ""))
      .filter((entry) => !/^label=disable$/.test(entry)),
  );
const sensitiveKeys = ["command", "entrypoint", "healthcheck", "labels"];

export function differencesOf(
  project: Project,
  spec: ServiceSpec,
  running: ContainerSettings,
  image: DockerConfig,
): Difference[] {
  const { config, hostConfig: host } = running;
  const limits = spec.deploy?.resources?.limits;
  const { test, disable } = spec.healthcheck ?? {};
  const healthcheckTest = disable ? ["NONE"] : typeof test === "string" ? ["CMD-SHELL", test] : test;
  const userLabels = (labels: Maybe<Readonly<Record<string, string | null>>>) =>
    pairsOf(labels).filter((entry) => !/^(com\.docker\.|desktop\.docker\.io\/)/.test(entry));
  const networkKeys = Object.keys(spec.networks ?? {});
  const networks = (networkKeys.length > 0 ? networkKeys : ["default"]).map((key) =>
    dockerName(project, key, project.networks[key] ?? {}),
  );
  const volumes = (spec.volumes ?? []).filter(({ type }) => type !== "tmpfs");
  const mountOf = (path: string, isWritable: boolean) => `${normalizePath(path)}:${isWritable ? "rw" : "ro"}`;
  const declaredMounts = running.mounts.filter((entry) =>
    volumes.some(({ target }) => normalizePath(target) === normalizePath(entry.Destination)),
  );
  const { Name: policy, MaximumRetryCount: retries } = host.RestartPolicy;
  const argsOf = (list: Maybe<readonly string[]>) => (list?.join("") ? list : []);
  // For each Compose key, the two values to compare, or false to skip the key.
  const valuePairs: Record<string, readonly [running: unknown, file: unknown] | false> = {
    ports: [
      sortedUnique(
        Object.entries(host.PortBindings ?? {}).flatMap(([target, bindings]) =>
          (bindings ?? []).map(({ HostIp, HostPort }) => formatPort(HostIp, HostPort, target)),
        ),
      ),
      sortedUnique(
        spec.ports?.map((entry) => formatPort(entry.host_ip, entry.published, `${entry.target}/${entry.protocol}`)),
      ),
    ],
    entrypoint: [argsOf(config.Entrypoint), argsOf(spec.entrypoint ?? image.Entrypoint)],
    command: [
      argsOf(config.Cmd),
      argsOf(spec.command?.length ? spec.command : spec.entrypoint?.length ? [] : image.Cmd),
    ],
    healthcheck: [
      config.Healthcheck?.Test ?? [],
      healthcheckTest?.length ? healthcheckTest : (image.Healthcheck?.Test ?? []),
    ],
    labels: !spec.label_file && [userLabels(config.Labels), userLabels({ ...image.Labels, ...spec.labels })],
    user: [config.User ?? "", spec.user || (image.User ?? "")],
    working_dir: [normalizePath(config.WorkingDir || "/"), normalizePath(spec.working_dir || image.WorkingDir || "/")],
    hostname: !spec.network_mode && [config.Hostname?.replace(/^[\da-f]{12}$/, "") ?? "", spec.hostname ?? ""],
    network_mode: [
      host.NetworkMode === "none" ? "none" : normalizeMode(host.NetworkMode),
      spec.network_mode === "none" ? "none" : normalizeMode(spec.network_mode),
    ],
    networks: !spec.network_mode && [sortedUnique(running.networks), sortedUnique(networks)],
    volumes: [
      sortedUnique(declaredMounts.map(({ Destination, RW }) => mountOf(Destination, RW !== false))),
      sortedUnique(volumes.map(({ target, read_only: isReadOnly }) => mountOf(target, !isReadOnly))),
    ],
    ...Object.fromEntries(
      (["secrets", "configs"] as const).map((kind) => {
        const files = sortedUnique(
          spec[kind]?.flatMap(({ source }) => String(project[kind][source]?.file ?? "") || []),
        );
        return [kind, [files.filter((file) => running.mounts.some(({ Source }) => Source === file)), files] as const];
      }),
    ),
    tmpfs: [
      sortedUnique(Object.keys(host.Tmpfs ?? {})),
      sortedUnique(spec.tmpfs?.map((entry) => entry.split(":")[0] ?? "")),
    ],
    restart: !spec.deploy?.restart_policy && [
      retries > 0 ? `${policy}:${retries}` : policy || "no",
      spec.restart?.replace("false", "no").replace(/:0$/, "") || "no",
    ],
    privileged: [host.Privileged === true, spec.privileged === true],
    read_only: [host.ReadonlyRootfs === true, spec.read_only === true],
    init: [host.Init === true, spec.init === true],
    pid: [normalizeMode(host.PidMode), normalizeMode(spec.pid)],
    ipc: [normalizeMode(host.IpcMode), normalizeMode(spec.ipc)],
    cap_add: [normalizeCapabilities(host.CapAdd), normalizeCapabilities(spec.cap_add)],
    cap_drop: [normalizeCapabilities(host.CapDrop), normalizeCapabilities(spec.cap_drop)],
    group_add: [sortedUnique(host.GroupAdd), sortedUnique(spec.group_add)],
    security_opt: [normalizeSecurityOptions(host.SecurityOpt), normalizeSecurityOptions(spec.security_opt)],
    sysctls: [pairsOf(host.Sysctls), pairsOf(spec.sysctls)],
    devices: [
      sortedUnique(host.Devices?.map(({ PathOnHost }) => PathOnHost)),
      sortedUnique(spec.devices?.map(({ source }) => source).filter((source) => source.startsWith("/"))),
    ],
    dns: [sortedUnique(host.Dns), sortedUnique(spec.dns)],
    dns_search: [sortedUnique(host.DnsSearch), sortedUnique(spec.dns_search)],
    extra_hosts: [sortedUnique(host.ExtraHosts?.map((entry) => entry.replace(/[:=]/, "="))), pairsOf(spec.extra_hosts)],
    mem_limit: [host.Memory ?? 0, byteCount(limits?.memory ?? spec.mem_limit ?? 0, "mem_limit")],
    cpus: [Math.round((host.NanoCpus ?? 0) / 1e6) / 1000, Number(Number(limits?.cpus ?? spec.cpus ?? 0).toFixed(3))],
    pids_limit: [Math.max(0, host.PidsLimit ?? 0), Math.max(0, limits?.pids ?? spec.pids_limit ?? 0)],
    // Compare shm_size and ulimits only if the file sets them, because the daemon's defaults apply otherwise.
    shm_size: spec.shm_size !== undefined && [host.ShmSize, byteCount(spec.shm_size, "shm_size")],
    ulimits: spec.ulimits !== undefined && [
      sortedUnique(
        host.Ulimits?.filter(({ Name }) => spec.ulimits?.[Name] !== undefined).map(
          (entry) => `${entry.Name}=${entry.Soft}:${entry.Hard}`,
        ),
      ),
      sortedUnique(
        Object.entries(spec.ulimits).map(([name, entry]) =>
          typeof entry === "number" ? `${name}=${entry}:${entry}` : `${name}=${entry.soft}:${entry.hard}`,
        ),
      ),
    ],
    stop_signal: [config.StopSignal ?? "", spec.stop_signal || (image.StopSignal ?? "")],
    stop_grace_period: spec.stop_grace_period !== undefined && [
      Math.max(1, config.StopTimeout ?? 10),
      Math.max(1, durationSeconds(spec.stop_grace_period, "stop_grace_period") ?? 0),
    ],
  };
  const show = (value: unknown) => [value].flat().join(", ") || "none";
  return Object.entries(valuePairs).flatMap(([key, pair]) =>
    pair === false || canonicalJson(pair[0]) === canonicalJson(pair[1])
      ? []
      : [{ key, values: sensitiveKeys.includes(key) ? undefined : { running: show(pair[0]), file: show(pair[1]) } }],
  );
}
