import { describeError } from "../../env/log.ts";
import { textResponse } from "./respond.ts";

/**
 * A named check that /readyz runs. If `affectsLiveness` is true, /livez and /healthz run it too, and its failure means
 * that the server should be restarted.
 */
export interface HealthCheck {
  readonly name: string;
  readonly affectsLiveness: boolean;
  /** True for a check that is too costly for anonymous clients. Only /readyz/NAME runs it. */
  readonly isOnRequest?: boolean;
  /** Returns undefined if healthy, otherwise a description of the problem. */
  check(): string | undefined | Promise<string | undefined>;
}

export type HealthPath = "healthz" | "livez" | "readyz";

const ping: HealthCheck = { name: "ping", affectsLiveness: true, check: () => undefined };

/**
 * Responds with "ok", or with one line per check in Kubernetes' format if a check fails or ?verbose is set.
 * ?exclude=NAME skips a check. The reason for a failure is withheld, because anonymous clients can call this.
 */
export async function healthResponse(path: HealthPath, url: URL, checks: readonly HealthCheck[]): Promise<Response> {
  const excluded = new Set(url.searchParams.getAll("exclude"));
  let text = "";
  let failed = false;
  for (const healthCheck of checksOf(path, checks).filter(({ isOnRequest }) => !isOnRequest)) {
    if (excluded.delete(healthCheck.name)) {
      text += `[+]${healthCheck.name} excluded: ok\n`;
      continue;
    }
    const isHealthy = (await runCheck(healthCheck)) === undefined;
    failed ||= !isHealthy;
    text += isHealthy ? `[+]${healthCheck.name} ok\n` : `[-]${healthCheck.name} failed: reason withheld\n`;
  }
  if (excluded.size > 0) {
    const names = [...excluded].sort().map((name) => JSON.stringify(name));
    text += `warn: some health checks cannot be excluded: no matches for ${names.join(",")}\n`;
  }
  if (failed) return textResponse(500, `${text}${path} check failed\n`);
  return textResponse(200, url.searchParams.has("verbose") ? `${text}${path} check passed\n` : "ok");
}

/**
 * Serves a single check, such as /readyz/NAME, including the reason for a failure. The caller has already checked that
 * the user may `get` that path. Returns undefined if the check does not exist.
 */
export async function healthCheckResponse(
  path: HealthPath,
  name: string,
  checks: readonly HealthCheck[],
): Promise<Response | undefined> {
  const namedCheck = checksOf(path, checks).find((check) => check.name === name);
  if (namedCheck === undefined) return undefined;
  const problem = await runCheck(namedCheck);
  return problem === undefined ? textResponse(200, "ok") : textResponse(500, `internal server error: ${problem}\n`);
}

/** The body of /metrics/slis: the current result of each check of /healthz, /livez and /readyz. */
export async function healthCheckMetrics(checks: readonly HealthCheck[]): Promise<string> {
  const lines = [
    "# HELP kubernetes_healthcheck [STABLE] This metric records the result of a single healthcheck.",
    "# TYPE kubernetes_healthcheck gauge",
  ];
  for (const check of checksOf("readyz", checks).filter(({ isOnRequest }) => !isOnRequest)) {
    const value = (await runCheck(check)) === undefined ? 1 : 0;
    for (const type of check.affectsLiveness ? ["healthz", "livez", "readyz"] : ["readyz"])
      lines.push(`kubernetes_healthcheck{name="${check.name}",type="${type}"} ${value}`);
  }
  return `${lines.join("\n")}\n`;
}

const checksOf = (path: HealthPath, checks: readonly HealthCheck[]) =>
  [ping, ...checks].filter(({ affectsLiveness }) => affectsLiveness || path === "readyz");

async function runCheck(checkToRun: HealthCheck): Promise<string | undefined> {
  try {
    return await checkToRun.check();
  } catch (error) {
    return describeError(error);
  }
}
