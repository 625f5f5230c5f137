import { RuntimeError, type RuntimeErrorCode } from "../container/runtime.ts";

/** An error from dockerode. It has a status code only if Docker responded. */
interface DockerFailure {
  readonly message: string;
  readonly statusCode?: number;
}

function asFailure(error: unknown): DockerFailure {
  if (!(error instanceof Error)) return { message: String(error) };
  const statusCode = "statusCode" in error && typeof error.statusCode === "number" ? error.statusCode : undefined;
  // Strip dockerode's prefix. For example, "(HTTP code 404) no such container - No such container: x" becomes "No such
  // container: x".
  const message = error.message.replace(/^\(HTTP code \d+\) [^-]*- /, "").trim();
  return statusCode === undefined ? { message } : { message, statusCode };
}

const runtimeLayers =
  /^(?:(?:failed to create (?:task for container|shim task)|OCI runtime create failed|runc create failed|unable to start container process|error during container init): )+(.+?)(?:: unknown)?$/s;

/** Docker, containerd and runc each put their own step before the cause of a failed start. Returns only the cause. */
export const startFailureCause = (message: string): string => message.replace(runtimeLayers, "$1");

/** Docker's HTTP status, or undefined if it did not respond. */
export function statusOf(error: unknown): number | undefined {
  return asFailure(error).statusCode;
}

/**
 * Converts a failed request to a RuntimeError. `action` describes the request, for example "create the container web".
 * `phase` is "start" if the request was to start a container.
 */
export function dockerError(action: string, error: unknown, phase: "start" | "other" = "other"): RuntimeError {
  if (error instanceof RuntimeError) return error;
  const { message, statusCode } = asFailure(error);
  const code = ((): RuntimeErrorCode => {
    if (statusCode === undefined) return "Unavailable";
    if (/no such image/i.test(message)) return "ImageNotFound";
    if (statusCode === 404 && phase === "other") return "NotFound";
    if (phase === "start") return "StartFailed";
    if (statusCode === 400) return "InvalidArgument";
    if (statusCode === 503) return "Unavailable";
    return "Unknown";
  })();
  const reason = statusCode === undefined ? `Docker is not responding: ${message}` : startFailureCause(message);
  // Do not set a cause: the message already includes Docker's error, which would then be printed twice.
  return new RuntimeError(code, `Cannot ${action}: ${reason}`);
}

/** The containerd store fails a read like this if an image is loaded or removed meanwhile. */
export const isConcurrentChange = (error: unknown) => /data changed during operation/.test(asFailure(error).message);

/** The containerd store drops the registry's error code, and GHCR's message then has only `retry-after`. */
export const isRateLimited = (text: string) => /toomanyrequests|too many requests|rate limit|retry-after:/i.test(text);

/** Converts the error text of a failed pull to a RuntimeError. An unrecognised text is treated as a missing image. */
export function pullError(image: string, text: string, cause?: unknown): RuntimeError {
  const isUnreachable =
    /dial tcp|no such host|i\/o timeout|connection refused|connection reset|network is unreachable|no route to host/i.test(
      text,
    ) ||
    /TLS handshake|Client\.Timeout|context deadline exceeded|server misbehaving|temporary failure|: EOF$|50\d /i.test(
      text,
    );
  const code =
    isUnreachable || isRateLimited(text)
      ? "RegistryUnavailable"
      : /invalid reference format/i.test(text)
        ? "InvalidArgument"
        : "ImageNotFound";
  return new RuntimeError(code, `Cannot pull the image "${image}": ${text}`, cause);
}
