import { httpHeaderNameProblems } from "../../machinery/names.ts";
import { checkName, checkNotNegative, checkOneOf, checkPort, type Errors } from "../../machinery/validation.ts";
import { forbiddenValue, invalidValue, requiredValue } from "../../meta/status_error.ts";
import type { DeepReadonly } from "../../schema.ts";
import type { Lifecycle, LifecycleHandler, Probe } from "./container.ts";

type Handler = DeepReadonly<Pick<Probe, "exec" | "grpc" | "httpGet" | "tcpSocket"> & Pick<LifecycleHandler, "sleep">>;

function validateHandler(handler: Handler, graceSeconds: number | bigint | undefined, path: string): Errors {
  const errors: Errors = [];
  const { exec, httpGet, tcpSocket, grpc, sleep } = handler;
  const handlers = { exec, httpGet, tcpSocket, grpc, sleep };
  const specifiedHandlers = Object.entries(handlers).filter(([, value]) => value !== undefined);
  if (specifiedHandlers.length === 0) return [requiredValue(path, "must specify a handler type")];
  for (const [name] of specifiedHandlers.slice(1))
    errors.push(forbiddenValue(`${path}.${name}`, "may not specify more than 1 handler type"));
  switch (specifiedHandlers[0]?.[0]) {
    case "exec":
      if ((exec?.command ?? []).length === 0) errors.push(requiredValue(`${path}.exec.command`));
      break;
    case "httpGet": {
      if (httpGet === undefined) break;
      const at = `${path}.httpGet`;
      if (!httpGet.path) errors.push(requiredValue(`${at}.path`));
      errors.push(...checkPort(httpGet.port, `${at}.port`));
      errors.push(...checkOneOf(httpGet.scheme, ["HTTP", "HTTPS"], `${at}.scheme`, "optional"));
      for (const { name } of httpGet.httpHeaders ?? [])
        errors.push(...checkName(httpHeaderNameProblems, name, `${at}.httpHeaders`));
      break;
    }
    case "tcpSocket":
      if (tcpSocket !== undefined) errors.push(...checkPort(tcpSocket.port, `${path}.tcpSocket.port`));
      break;
    case "grpc":
      if (grpc !== undefined) errors.push(...checkPort(grpc.port, `${path}.grpc.port`));
      break;
    case "sleep":
      if (sleep !== undefined && graceSeconds !== undefined && (sleep.seconds < 0 || sleep.seconds > graceSeconds))
        errors.push(
          invalidValue(
            `${path}.sleep`,
            sleep.seconds,
            `must be non-negative and less than terminationGracePeriodSeconds (${graceSeconds})`,
          ),
        );
      break;
  }
  return errors;
}

function validateProbe(probe: DeepReadonly<Probe>, graceSeconds: number | bigint | undefined, path: string): Errors {
  const errors = validateHandler(probe, graceSeconds, path);
  const numericFields = [
    "initialDelaySeconds",
    "timeoutSeconds",
    "periodSeconds",
    "successThreshold",
    "failureThreshold",
  ] as const;
  for (const name of numericFields) errors.push(...checkNotNegative(probe[name], `${path}.${name}`));
  const grace = probe.terminationGracePeriodSeconds;
  if (grace !== undefined && grace <= 0)
    errors.push(invalidValue(`${path}.terminationGracePeriodSeconds`, grace, "must be greater than 0"));
  return errors;
}

interface ContainerProbes {
  readonly livenessProbe?: Probe | undefined;
  readonly readinessProbe?: Probe | undefined;
  readonly startupProbe?: Probe | undefined;
  readonly lifecycle?: Lifecycle | undefined;
}

/** Validates the probes and lifecycle hooks of a regular container or a sidecar. */
export function validateProbes(
  container: DeepReadonly<ContainerProbes>,
  graceSeconds: number | bigint | undefined,
  path: string,
): Errors {
  const errors: Errors = [];
  const { postStart, preStop } = container.lifecycle ?? {};
  if (postStart !== undefined) errors.push(...validateHandler(postStart, graceSeconds, `${path}.lifecycle.postStart`));
  if (preStop !== undefined) errors.push(...validateHandler(preStop, graceSeconds, `${path}.lifecycle.preStop`));
  for (const name of ["livenessProbe", "readinessProbe", "startupProbe"] as const) {
    const probe = container[name];
    if (probe === undefined) continue;
    const at = `${path}.${name}`;
    errors.push(...validateProbe(probe, graceSeconds, at));
    if (name === "readinessProbe") {
      if (probe.terminationGracePeriodSeconds !== undefined)
        errors.push(
          invalidValue(
            `${at}.terminationGracePeriodSeconds`,
            probe.terminationGracePeriodSeconds,
            "must not be set for readinessProbes",
          ),
        );
    } else if (probe.successThreshold !== 1)
      errors.push(invalidValue(`${at}.successThreshold`, probe.successThreshold ?? 0, "must be 1"));
  }
  return errors;
}
