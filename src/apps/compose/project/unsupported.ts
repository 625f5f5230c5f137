/** Compose keys that Kubernetes or Wherry does not support, with advice for each. Every ignored key is reported. */

import { isRecord } from "../../../lib/record.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import type { YamlMapping } from "../syntax/short_syntax.ts";
import type { Project } from "./project.ts";

/** The unsupported keys of a service, with the advice for each. */
export const adviceByUnsupportedKey: Readonly<Record<string, string>> = {
  attach: "use wherry logs -f to follow the output",
  blkio_config: "disk I/O cannot be limited",
  cgroup: "the server assigns cgroups to containers",
  cgroup_parent: "the server assigns cgroups to containers",
  cpu_count: "use cpus",
  cpu_percent: "use cpus",
  cpu_rt_period: "containers cannot use real-time scheduling",
  cpu_rt_runtime: "containers cannot use real-time scheduling",
  cpu_shares: "use deploy.resources.reservations.cpus",
  cpuset: "containers cannot be pinned to CPUs",
  credential_spec: "it applies only to Windows",
  develop: "it is for local development; rebuild the image instead",
  external_links: "reach Services in other namespaces as NAME.NAMESPACE",
  isolation: "it applies only to Windows",
  logging: "the server stores container logs; read them with wherry logs",
  mac_address: "the server assigns each pod's MAC address",
  mem_swappiness: "the host's setting applies",
  memswap_limit: "containers cannot use swap beyond their memory limit",
  models: "run the model as a separate service",
  oom_kill_disable: "a container that exceeds its memory limit is killed",
  oom_score_adj: "the score is derived from the memory reservation",
  post_start: "set lifecycle.postStart in the Deployment",
  pre_start: "add an init container to the Deployment",
  pre_stop: "set lifecycle.preStop in the Deployment",
  provider: "run it as a service",
  pull_refresh_after: "use pull_policy: always to pull at every start",
  storage_opt: "set an ephemeral-storage limit in the Deployment",
  use_api_socket: "mount /var/run/docker.sock if the container needs it",
  uts: "each pod has its own hostname",
};

const singleNetworkAdvice = "all pods use the cluster network and get their IP addresses from it";

/**
 * Advice for unsupported nested keys. The first pattern that matches the key's path applies. User-chosen names and list
 * indexes are removed from the path before matching, so "depends_on.db.restart" becomes "depends_on.restart".
 */
const nestedKeyAdvice: readonly (readonly [RegExp, string])[] = [
  [/^build\.cache_(from|to)$/, "each node has its own build cache"],
  [/^build\.platforms$/, "the server's platform is used"],
  [/^build\.network$/, "steps have a network, but not the host's. To run a step without it, use RUN --network=none"],
  [/^build\./, "if the build needs it, use docker build and wherry push"],
  [/^depends_on\.restart$/, "a service is not restarted with its dependencies; use wherry rollout restart"],
  [/^deploy\.placement\./, "set affinity and topologySpreadConstraints in the Deployment"],
  [/^deploy\.resources\./, "install a device plugin, and add its resource to the container's limits"],
  [/^deploy\.restart_policy\./, "a container that exits is restarted without a limit, after a delay of up to a minute"],
  [/^deploy\.rollback_config$/, "wherry deploy rolls a failed release back, and wherry rollback does so on request"],
  [/^deploy\.update_config\./, "only order is used"],
  [
    /^networks\.ipv[46]_address$/,
    "nothing responds at that address. Use the service's name instead, wherever a setting refers to the address",
  ],
  [/^networks\./, singleNetworkAdvice],
  [/^ports\.(name|app_protocol)$/, "ports are named after their numbers"],
  [/^volumes\.bind\.selinux$/, "the files are not relabelled. If Docker uses SELinux, label them with chcon"],
  [/^volumes\.bind\./, "the directory is mounted unchanged"],
  [/^volumes\.consistency$/, "it applies only to Docker Desktop"],
];

const unknownKeyAdvice = "the key is unknown";
const isReportableKey = (key: string, value: unknown) => value !== null && value !== undefined && !key.startsWith("x-");

/**
 * Returns the path of each nested key that is in `original` but not in `parsed`, and the advice for it.
 */
export function ignoredKeys(original: unknown, parsed: unknown, path: readonly string[] = []): [string, string][] {
  if (Array.isArray(original) && Array.isArray(parsed))
    return original.flatMap((one, at) => ignoredKeys(one, parsed[at], path));
  if (!isRecord(original) || !isRecord(parsed)) return [];
  return Object.entries(original).flatMap(([key, value]): [string, string][] => {
    if (key in parsed) return ignoredKeys(value, parsed[key], [...path, key]);
    if (path.length === 0 || !isReportableKey(key, value)) return [];
    const [first = ""] = path;
    const pathWithoutNames = ["depends_on", "networks"].includes(first) ? `${first}.${key}` : [...path, key].join(".");
    const advice = nestedKeyAdvice.find(([pattern]) => pattern.test(pathWithoutNames))?.[1] ?? unknownKeyAdvice;
    return [[[...path, key].join("."), advice]];
  });
}

const configAndSecretKeys = ["file", "environment", "content", "external", "name"];
/** For each top-level section: its supported keys, and the advice to give for any other key. */
const sections = {
  volumes: [
    ["name", "external", "driver_opts"],
    "the volume becomes a PersistentVolumeClaim of the default storage class",
  ],
  configs: [configAndSecretKeys, "it becomes a plain Secret"],
  secrets: [configAndSecretKeys, "it becomes a plain Secret"],
  networks: [["name", "internal", "external"], singleNetworkAdvice],
} as const;

/** Notes for ignored keys outside `services`. */
export function ignoredProjectKeyNotes(project: Project): Note[] {
  const isDefaultDriver = (key: string, value: unknown) =>
    key === "driver" && ["local", "default", "bridge", "overlay"].includes(String(value));
  const notesFor = (sectionName: keyof typeof sections, name: string, entry: YamlMapping) => {
    const [supportedKeys, advice]: readonly [readonly string[], string] = sections[sectionName];
    return Object.entries(entry)
      .filter(
        ([key, value]) => isReportableKey(key, value) && !supportedKeys.includes(key) && !isDefaultDriver(key, value),
      )
      .map(([key]) => noteOf`IgnoredKey: ${sectionName}.${name}.${key} is not supported and is ignored: ${advice}`);
  };
  return [
    ...(["volumes", "configs", "secrets", "networks"] as const).flatMap((sectionName) =>
      Object.entries(project[sectionName]).flatMap(([name, entry]) => notesFor(sectionName, name, entry)),
    ),
    ...Object.entries(project.networks)
      .filter(([, { external }]) => Boolean(external) && external !== "false")
      .map(
        ([name]) =>
          noteOf`ExternalNetwork: networks.${name} connects to other projects in this cluster, but not to plain Docker containers`,
      ),
    ...project.otherKeys.map(
      (key) =>
        noteOf`IgnoredKey: ${key} is not supported and is ignored: ${adviceByUnsupportedKey[key] ?? unknownKeyAdvice}`,
    ),
  ];
}
