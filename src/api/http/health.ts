import { describeError } from "../../env/log.ts";
import { textResponse } from "./respond.ts";

/** One named condition of /readyz; with `live` also of /livez and /healthz, where failing means: restart me. */
export interface HealthCheck {
  readonly name: string;
  readonly live: boolean;
  /** undefined: well. Otherwise what is wrong, in words. */
  check(): string | undefined | Promise<string | undefined>;
}

export type HealthPath = "healthz" | "livez" | "readyz";

const ping: HealthCheck = { name: "ping", live: true, check: () => undefined };

/**
 * "ok", or with ?verbose or a failure one line a check, as Kubernetes prints them. ?exclude=NAME leaves one out. Anybody may ask: what is
 * wrong is told by `healthCheckResponse`.
 */
export async function healthResponse(path: HealthPath, url: URL, checks: readonly HealthCheck[]): Promise<Response> {
  const excluded = new Set(url.searchParams.getAll("exclude"));
  let text = "";
  let failed = false;
  for (const one of checksOf(path, checks)) {
    if (excluded.delete(one.name)) {
      text += `[+]${one.name} excluded: ok\n`;
      continue;
    }
    const isWell = (await faultOf(one)) === undefined;
    failed ||= !isWell;
    text += isWell ? `[+]${one.name} ok\n` : `[-]${one.name} failed: reason withheld\n`;
  }
  if (excluded.size > 0) {
    const names = [...excluded].sort().map((name) => JSON.stringify(name));
    text += `warn: some health checks cannot be excluded: no matches for ${names.join(",")}\n`;
  }
  if (failed) return textResponse(500, `${text}${path} check failed\n`);
  return textResponse(200, url.searchParams.has("verbose") ? `${text}${path} check passed\n` : "ok");
}

/** /readyz/NAME, for who may `get` that path. undefined: there is no such check. */
export async function healthCheckResponse(
  path: HealthPath,
  name: string,
  checks: readonly HealthCheck[],
): Promise<Response | undefined> {
  const one = checksOf(path, checks).find((check) => check.name === name);
  if (one === undefined) return undefined;
  const fault = await faultOf(one);
  return fault === undefined ? textResponse(200, "ok") : textResponse(500, `internal server error: ${fault}\n`);
}

const checksOf = (path: HealthPath, checks: readonly HealthCheck[]) =>
  [ping, ...checks].filter(({ live }) => live || path === "readyz");

async function faultOf(one: HealthCheck): Promise<string | undefined> {
  try {
    return await one.check();
  } catch (error) {
    return describeError(error);
  }
}
