import { z } from "zod";
import type { NoteTag } from "../../../wherry_api/deploy/note.ts";
import { ComposeError } from "../syntax/compose_error.ts";
import type { YamlMapping } from "../syntax/short_syntax.ts";
import { adviceByUnsupportedKey, ignoredKeys } from "./unsupported.ts";

/**
 * Lenient scalar schemas. After YAML parsing and interpolation, a number or a boolean may be a string, and vice versa.
 */
const text = z.union([z.string(), z.number(), z.boolean()]).transform(String);
const number = z.union([z.number(), z.string().regex(/^-?\d+(\.\d+)?$/)]).transform(Number);
const boolean = z.union([z.boolean(), z.enum(["true", "false"]).transform((word) => word === "true")]);
const textList = z.array(text);
const integer = number.pipe(z.number().int());
const textMap = z.record(z.string(), text.nullable());

export const PortSpec = z.object({
  target: number,
  published: number.optional(),
  host_ip: z.string().optional(),
  protocol: z.enum(["tcp", "udp"]).default("tcp"),
  mode: z.string().optional(),
});
export type PortSpec = z.infer<typeof PortSpec>;

export const VolumeSpec = z.object({
  type: z.enum(["volume", "bind", "tmpfs"]),
  source: z.string().optional(),
  target: z.string(),
  read_only: boolean.optional(),
  volume: z.object({ subpath: z.string().optional(), nocopy: boolean.optional() }).optional(),
  bind: z.object({ propagation: z.string().optional(), create_host_path: boolean.optional() }).optional(),
  /** An extension from the Coolify platform: inline file content, which is mounted if `source` does not exist. */
  content: z.string().optional(),
  tmpfs: z.object({ size: text.optional(), mode: number.optional() }).optional(),
});
export type VolumeSpec = z.infer<typeof VolumeSpec>;

const FileSpec = z.object({
  source: z.string(),
  target: z.string().optional(),
  mode: z.union([z.number(), z.string().transform((digits) => Number.parseInt(digits, 8))]).optional(),
  uid: text.optional(),
  gid: text.optional(),
});
export type ConfigOrSecretRef = z.infer<typeof FileSpec>;

const DeviceRequestSpec = z.object({
  driver: z.string().optional(),
  count: z.union([z.literal("all"), integer]).optional(),
  device_ids: textList.optional(),
  capabilities: textList.optional(),
  options: z.record(z.string(), text).optional(),
});
export type DeviceRequestSpec = z.infer<typeof DeviceRequestSpec>;

const Ulimits = z.record(
  z
    .string()
    .regex(/^(as|core|cpu|data|fsize|locks|memlock|msgqueue|nice|nofile|nproc|rss|rtprio|rttime|sigpending|stack)$/),
  z.union([integer, z.object({ soft: integer, hard: integer })]),
);

const ResourceAmounts = z.object({ cpus: text.optional(), memory: text.optional() });

const Deploy = z.object({
  mode: z.enum(["global", "replicated", "replicated-job", "global-job"]).optional(),
  replicas: number.optional(),
  labels: textMap.optional(),
  update_config: z.object({ order: z.enum(["start-first", "stop-first"]).optional() }).optional(),
  endpoint_mode: z.string().optional(),
  placement: z.object({ constraints: textList.optional() }).optional(),
  resources: z
    .object({
      limits: ResourceAmounts.extend({ pids: number.optional() }).optional(),
      reservations: ResourceAmounts.extend({ devices: z.array(DeviceRequestSpec).optional() }).optional(),
    })
    .optional(),
  restart_policy: z.object({ condition: z.string().optional() }).optional(),
});

const HealthCheck = z.object({
  test: z.union([z.string(), textList]).optional(),
  interval: text.optional(),
  timeout: text.optional(),
  retries: number.optional(),
  // `start_period` is accepted but has no effect. Wherry needs no such grace period, because it ignores all failures
  // until the health check has passed once.
  start_period: text.optional(),
  start_interval: text.optional(),
  disable: boolean.optional(),
});
export type HealthCheck = z.infer<typeof HealthCheck>;

/** The supported keys of a service, in the long syntax. */
const fields = {
  annotations: textMap.optional(),
  build: z
    .object({
      context: z.string(),
      dockerfile: z.string().optional(),
      target: z.string().optional(),
      args: textMap.optional(),
      dockerfile_inline: z.string().optional(),
      secrets: z.array(z.object({ source: text, target: text.optional() })).optional(),
      additional_contexts: z.record(z.string(), z.string()).optional(),
      labels: z
        .record(
          z.string(),
          text.nullable().transform((value) => value ?? ""),
        )
        .optional(),
      no_cache: boolean.optional(),
      pull: boolean.optional(),
    })
    .optional(),
  cap_add: textList.optional(),
  cap_drop: textList.optional(),
  command: textList.nullish(),
  configs: z.array(FileSpec).optional(),
  container_name: text.optional(),
  cpu_period: number.optional(),
  cpu_quota: number.optional(),
  cpus: text.optional(),
  depends_on: z
    .record(
      z.string(),
      z.object({
        condition: z
          .enum(["service_started", "service_healthy", "service_completed_successfully"])
          .default("service_started"),
        required: boolean.default(true),
      }),
    )
    .optional(),
  deploy: Deploy.optional(),
  device_cgroup_rules: textList.optional(),
  devices: z
    .array(
      z.object({
        source: z.string(),
        target: z.string().optional(),
        permissions: z
          .string()
          .regex(/^[rwm]{1,3}$/)
          .default("rwm"),
      }),
    )
    .optional(),
  dns: textList.optional(),
  dns_opt: textList.optional(),
  domainname: text.optional(),
  dns_search: textList.optional(),
  entrypoint: textList.nullish(),
  env_file: z
    .array(z.object({ path: z.string(), required: boolean.default(true), format: z.literal("raw").optional() }))
    .optional(),
  environment: textMap.optional(),
  expose: textList.optional(),
  extra_hosts: textMap.optional(),
  gpus: z.union([z.literal("all"), z.array(DeviceRequestSpec)]).optional(),
  group_add: textList.optional(),
  healthcheck: HealthCheck.optional(),
  hostname: text.optional(),
  image: text.optional(),
  init: boolean.optional(),
  ipc: text.optional(),
  label_file: textList.optional(),
  labels: textMap.optional(),
  links: textList.optional(),
  mem_limit: text.optional(),
  mem_reservation: text.optional(),
  network_mode: text.optional(),
  networks: z.record(z.string(), z.object({ aliases: textList.optional() })).optional(),
  pid: text.optional(),
  pids_limit: number.optional(),
  platform: text.optional(),
  ports: z.array(PortSpec).optional(),
  privileged: boolean.optional(),
  profiles: textList.optional(),
  pull_policy: text.optional(),
  read_only: boolean.optional(),
  restart: text
    .pipe(
      z
        .string()
        .regex(
          /^(no|false|always|unless-stopped|on-failure(:\d+)?|)$/,
          "expected no, always, on-failure or unless-stopped",
        ),
    )
    .optional(),
  runtime: text.optional(),
  scale: number.optional(),
  secrets: z.array(FileSpec).optional(),
  security_opt: textList.optional(),
  shm_size: text.optional(),
  stdin_open: boolean.optional(),
  stop_grace_period: text.optional(),
  stop_signal: text.optional(),
  sysctls: textMap.optional(),
  tmpfs: textList.optional(),
  tty: boolean.optional(),
  ulimits: Ulimits.optional(),
  user: text.optional(),
  userns_mode: text.optional(),
  volumes: z.array(VolumeSpec).optional(),
  volumes_from: textList.optional(),
  working_dir: text.optional(),
};
const ServiceSpec = z.object(fields);
export type ServiceSpec = z.infer<typeof ServiceSpec>;

/**
 * Validates a service's definition and returns its spec. Makes a note for each unsupported key. Throws
 * ComposeError for an invalid value, or for a key that is not in the Compose specification.
 */
export function readService(name: string, service: YamlMapping, note: NoteTag): ServiceSpec {
  for (const key of Object.keys(service)) {
    if (key in fields || key.startsWith("x-") || service[key] === null) continue;
    const reason = adviceByUnsupportedKey[key];
    if (reason === undefined)
      throw ComposeError.at(`services.${name}.${key}`, ": the Compose specification has no such key");
    note`IgnoredKey: services.${name}.${key} is not supported and is ignored: ${reason}`;
  }
  const parsed = ServiceSpec.safeParse(service, { reportInput: true });
  if (parsed.success) {
    if (parsed.data.platform)
      note`IgnoredPlatform: services.${name}.platform selects no image: a server prefers its own platform`;
    for (const [key, advice] of ignoredKeys(service, parsed.data))
      note`IgnoredKey: services.${name}.${key} is not supported and is ignored: ${advice}`;
    return parsed.data;
  }
  const [issue] = parsed.error.issues;
  const fieldPath = `services.${name}.${issue?.path.join(".")}`;
  if (issue?.input === null || issue?.input === "")
    throw ComposeError.at(fieldPath, " is empty: give it a value, or remove the key");
  if (issue?.input === undefined) throw ComposeError.at(fieldPath, " is missing");
  throw ComposeError.at(fieldPath, ` cannot be ${JSON.stringify(issue.input)}: ${issue.message}`);
}

/** Whether another service waits for `service` to complete, as an app waits for its database migration. */
export const isRunToCompletionDependency = (specs: ReadonlyMap<string, ServiceSpec>, service: string): boolean =>
  [...specs.values()].some(
    ({ depends_on: dependsOn }) => dependsOn?.[service]?.condition === "service_completed_successfully",
  );
