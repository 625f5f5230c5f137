import { ComposeError } from "./compose_error.ts";
import type { Context } from "./context.ts";
import { parseEnvFile, parseRawEnvFile } from "./env_file.ts";
import { lookUp } from "./interpolation.ts";
import { replaceServiceHosts } from "./names.ts";
import type { ProjectFiles } from "./project.ts";
import type { HealthCheck, ServiceSpec } from "./service_spec.ts";
import { bytes, cpuQuantity, seconds } from "./units.ts";

type Fields = Readonly<Record<string, unknown>>;

/** An object with this one field if the value is set, or else an empty object. */
export function fieldIfSet(key: string, value: unknown): Fields {
  const isNothing = value === undefined || (Array.isArray(value) && value.length === 0);
  return isNothing ? {} : { [key]: value };
}

/** Keys of settings that hold a host and nothing else. */
const hostKey = /HOST|SERVER|ADDR|URL|ENDPOINT|DOMAIN/i;

/** Kubernetes fills in $(NAME), and reads "$$" as "$"; compose has done with variables when it comes here. */
const literal = (text: string) => text.replaceAll(/\$(?=[$(])/g, () => "$$");

export async function containerOf(
  context: Context,
  files: ProjectFiles,
  service: string,
  spec: ServiceSpec,
  mounts: readonly Fields[],
): Promise<Fields> {
  const { ports = [] } = spec;
  const published = ports.map(({ target, protocol, published: outside, mode, host_ip: ip }) => ({
    containerPort: target,
    protocol: protocol.toUpperCase(),
    ...(mode === "host" && outside !== undefined ? { hostPort: outside, ...fieldIfSet("hostIP", ip) } : {}),
  }));
  const unique = published.filter(
    (one, at) =>
      published.findIndex((other) => other.containerPort === one.containerPort && other.protocol === one.protocol) ===
      at,
  );
  const words = (list: readonly string[] | null | undefined) =>
    list?.map((word) => literal(replaceServiceHosts(word, context.names)));
  return {
    name: context.names.get(service),
    image: imageOf(context, service, spec),
    ...fieldIfSet("imagePullPolicy", pullPolicy(spec)),
    // An empty entrypoint stands for none, also in place of the image's: the command is all there is then.
    ...(spec.entrypoint?.join("") === ""
      ? fieldIfSet("command", words(spec.command))
      : { ...fieldIfSet("command", words(spec.entrypoint)), ...fieldIfSet("args", words(spec.command)) }),
    ...fieldIfSet("workingDir", spec.working_dir),
    ...fieldIfSet("env", await environmentOf(context, files, spec)),
    ...fieldIfSet("ports", unique),
    ...fieldIfSet("resources", resourcesOf(service, spec)),
    ...probesOf(context, service, spec.healthcheck),
    ...fieldIfSet("volumeMounts", mounts),
    ...fieldIfSet("securityContext", securityOf(context, service, spec)),
    ...(spec.stdin_open === true ? { stdin: true } : {}),
    ...(spec.tty === true ? { tty: true } : {}),
  };
}

/** A built image gets the name that Compose would give it. */
export function imageOf({ project }: Pick<Context, "project">, service: string, { image, build }: ServiceSpec): string {
  if (image !== undefined) return image;
  if (build === undefined) throw new ComposeError(`services.${service} has neither image nor build`);
  return `${project.name}-${service}`.toLowerCase();
}

function pullPolicy({ pull_policy: policy, build }: ServiceSpec): string | undefined {
  if (policy === "always" || policy === "daily" || policy === "weekly") return "Always";
  if (policy === "never") return "Never";
  if (policy === "missing" || policy === "if_not_present" || build !== undefined) return "IfNotPresent";
  return undefined;
}

async function environmentOf(context: Context, files: ProjectFiles, spec: ServiceSpec): Promise<Fields[]> {
  const { project, names, note } = context;
  const own = Object.entries(spec.environment ?? {}).map(
    ([name, value]) => [name, value ?? lookUp(project.environment, name)] as const,
  );
  const outer = { ...Object.fromEntries(own.filter(([, value]) => value !== undefined)), ...project.environment };
  const unset = (variable: string) => note(`the variable ${variable} is not set, so an empty string is used`);
  let earlier: Record<string, string> = {};
  for (const { path, required, format } of spec.env_file ?? []) {
    const text = await files.readText(path);
    if (text === undefined && required) throw new ComposeError(`env_file ${path} does not exist`);
    const parse = format === "raw" ? parseRawEnvFile : parseEnvFile;
    earlier = { ...earlier, ...parse(text ?? "", path, outer, { earlier, unset }) };
  }
  // A name that has no value in `environment` or in the shell is unset, even if an env_file has it.
  return Object.entries({ ...earlier, ...Object.fromEntries(own) }).flatMap(([name, value]) =>
    value === undefined ? [] : [{ name, value: literal(replaceServiceHosts(value, names, hostKey.test(name))) }],
  );
}

function resourcesOf(service: string, spec: ServiceSpec): Fields | undefined {
  const where = `services.${service}`;
  const { limits, reservations } = spec.deploy?.resources ?? {};
  const amounts = (cpus: string | undefined, memory: string | undefined) => ({
    ...(cpus === undefined || Number(cpus) === 0 ? {} : { cpu: cpuQuantity(cpus, where) }),
    ...(memory === undefined || memory === "0" ? {} : { memory: bytes(memory, where) }),
  });
  const most = amounts(limits?.cpus ?? spec.cpus, limits?.memory ?? spec.mem_limit);
  // Without a word of its own a limit would be reserved in full: compose reserves nothing.
  const least = amounts(reservations?.cpus, reservations?.memory ?? spec.mem_reservation);
  const requests = { ...Object.fromEntries(Object.keys(most).map((key) => [key, "0"])), ...least };
  if (Object.keys(requests).length === 0) return undefined;
  return { ...(Object.keys(most).length > 0 ? { limits: most } : {}), requests };
}

/** A health check tells whether others may come; Docker restarts nothing because of it, and neither does this. */
function probesOf({ names }: Context, service: string, check: HealthCheck | undefined): Fields {
  if (check?.test === undefined || check.disable === true) return {};
  const [kind = "", ...words] = typeof check.test === "string" ? ["CMD-SHELL", check.test] : check.test;
  if (kind === "NONE") return {};
  const command = kind === "CMD-SHELL" ? ["/bin/sh", "-c", words.join(" ")] : words;
  if (kind !== "CMD" && kind !== "CMD-SHELL")
    throw new ComposeError(
      `services.${service}.healthcheck.test starts with "${kind}": expected CMD, CMD-SHELL or NONE`,
    );
  const where = `services.${service}.healthcheck`;
  const asked = {
    exec: { command: command.map((word) => literal(replaceServiceHosts(word, names))) },
    timeoutSeconds: seconds(check.timeout, where) ?? 30,
  };
  const [every, atFirst] = [seconds(check.interval, where) ?? 30, seconds(check.start_interval, where) ?? 5];
  return {
    readinessProbe: { ...asked, periodSeconds: every, failureThreshold: check.retries || 3 },
    // Nobody is led to a pod before it has passed: with "interval: 5m" each start would close the service for five minutes.
    ...(atFirst < every ? { startupProbe: { ...asked, periodSeconds: atFirst, failureThreshold: forEver } } : {}),
  };
}

/** Tries of a startup probe, after which the container would be ended. */
const forEver = 1_000_000;

function securityOf({ note }: Context, service: string, spec: ServiceSpec): Fields | undefined {
  const { user = "", privileged, read_only: readOnly, cap_add: add, cap_drop: drop, security_opt: options = [] } = spec;
  const [uid, gid] = user.split(":");
  const isNumber = (text: string | undefined): text is string => text !== undefined && /^\d+$/.test(text);
  if (user !== "" && !isNumber(uid) && uid !== "root")
    note(
      `services.${service}.user: the user name "${user}" is not supported, so the image's default user is used. Specify a numeric UID`,
    );
  const capabilities = { ...fieldIfSet("add", add?.map(capability)), ...fieldIfSet("drop", drop?.map(capability)) };
  const found: Record<string, unknown> = {
    ...(isNumber(uid) ? { runAsUser: Number(uid) } : uid === "root" ? { runAsUser: 0 } : {}),
    ...(isNumber(gid) ? { runAsGroup: Number(gid) } : {}),
    ...(privileged === true ? { privileged } : {}),
    ...(readOnly === true ? { readOnlyRootFilesystem: true } : {}),
    ...(Object.keys(capabilities).length > 0 ? { capabilities } : {}),
  };
  for (const option of options) {
    if (/^no-new-privileges([:=]true)?$/.test(option)) found.allowPrivilegeEscalation = false;
    else if (/^seccomp[:=]unconfined$/.test(option)) found.seccompProfile = { type: "Unconfined" };
    else if (/^apparmor[:=]unconfined$/.test(option)) found.appArmorProfile = { type: "Unconfined" };
    else
      note(
        `services.${service}.security_opt: ${option} is not supported and is ignored: set securityContext in the Deployment`,
      );
  }
  return Object.keys(found).length > 0 ? found : undefined;
}

const capability = (name: string) => name.toUpperCase().replace(/^CAP_/, "");
