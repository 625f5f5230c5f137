import { Duplex, Readable } from "node:stream";
import Docker from "dockerode";
import { type Clock, sleep } from "../../../env/clock.ts";
import { backoffDelayMs } from "../../../lib/backoff.ts";
import { type RegistryCredentials, RuntimeError } from "../../container/runtime.ts";
import { statusOf } from "../errors.ts";
import { Version } from "../responses.ts";

/**
 * The minor number of the newest Docker API version that this code was checked against. With an older Docker, the
 * daemon's own API version is used.
 *
 * Keep this at 53 or higher, because only API 1.53 and later report whether an image was pulled or built. Wherry cannot
 * infer this from whether the image has a digest: the containerd image store (the default in Docker 29) gives built
 * images a digest too.
 */
const newestApiMinor = 54;
/** The minor number of the oldest supported API version, which is that of Docker 20.10. */
const oldestApiMinor = 41;
const defaultTimeoutMs = 30_000;
const maxReadRetries = 6;

/** dockerode's low-level HTTP client. */
type Modem = Docker["modem"];

interface RequestOptions {
  readonly query?: Readonly<Record<string, unknown>>;
  readonly body?: unknown;
  readonly file?: Readable;
  readonly isStream?: boolean;
  readonly hijack?: boolean;
  readonly openStdin?: boolean;
  readonly signal?: AbortSignal;
  /** The timeout until the response begins (default: 30 s). */
  readonly timeoutMs?: number;
  readonly credentials?: RegistryCredentials;
}

class TimeoutError extends Error {}

const successStatusCodes = { 101: true, 200: true, 201: true, 204: true, 304: true };

/** The timeout for creating or starting a container, which is slow on an overloaded host. */
export const slowRequestTimeoutMs = 180_000;

/** Sends requests to Docker, with timeouts. Methods throw dockerode's errors, which ../errors.ts converts. */
export class DockerConnection {
  readonly #host: string;
  readonly #clock: Clock;
  #modem: Promise<Modem> | undefined;
  #architecture = "";
  #apiMinor = 0;

  /** `host` is a URL such as "unix:///var/run/docker.sock" or "tcp://127.0.0.1:2375". */
  constructor(host: string, clock: Clock) {
    this.#host = host;
    this.#clock = clock;
  }

  /** The Docker daemon's architecture as a GOARCH value, such as "amd64". */
  async architecture(): Promise<string> {
    await this.#connect();
    return this.#architecture;
  }

  /** True if inspecting an image reports its sources: the repositories that it was pulled from. */
  get reportsImageSources(): boolean {
    return this.#apiMinor >= 53;
  }

  /**
   * True for Docker 26 or later. With the containerd image store, these versions list an image's sources in `docker
   * save` archives.
   */
  get archivesIncludeImageSources(): boolean {
    return this.#apiMinor >= 45;
  }

  /** True for Docker 23 or later, which detects the Linux capabilities that this host lacks. */
  get detectsMissingCapabilities(): boolean {
    return this.#apiMinor >= 42;
  }

  #createClient(version?: string): Docker {
    const url = new URL(this.#host);
    const endpoint =
      url.protocol === "unix:"
        ? { socketPath: url.pathname }
        : { host: url.hostname, port: url.port || "2375", protocol: "http" as const };
    return new Docker(version === undefined ? endpoint : { ...endpoint, version });
  }

  /**
   * Returns the client, and negotiates the API version on first use. The version is negotiated again after a connection
   * failure, because Docker may have been upgraded.
   */
  #connect(): Promise<Modem> {
    const connecting = this.#modem ?? this.#negotiate();
    this.#modem = connecting;
    return connecting;
  }

  async #negotiate(): Promise<Modem> {
    try {
      const response = await this.#dial(this.#createClient().modem, "GET", "/version", { timeoutMs: defaultTimeoutMs });
      const { Version: release, ApiVersion, MinAPIVersion, Arch } = Version.parse(response);
      const minorOf = (version: string) => Number(version.split(".")[1] ?? 0);
      if (minorOf(ApiVersion) < oldestApiMinor)
        throw new RuntimeError(
          "Unavailable",
          `Docker ${release} at ${this.#host} is too old: Wherry requires 20.10 or later. ` +
            "Upgrade Docker (https://docs.docker.com/engine/install/); the node then becomes ready by itself",
        );
      this.#architecture = Arch;
      this.#apiMinor = Math.max(Math.min(minorOf(ApiVersion), newestApiMinor), minorOf(MinAPIVersion));
      return this.#createClient(`v1.${this.#apiMinor}`).modem;
    } catch (error) {
      this.#modem = undefined;
      throw error;
    }
  }

  #dial(modem: Modem, method: string, path: string, options: RequestOptions): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const abort = new AbortController();
      const timer =
        options.timeoutMs === undefined
          ? undefined
          : this.#clock.schedule(options.timeoutMs, () => {
              abort.abort();
              reject(new TimeoutError(`no response to ${method} ${path} within ${(options.timeoutMs ?? 0) / 1000} s`));
            });
      const stop = () => {
        abort.abort();
        reject(new Error("request cancelled"));
      };
      options.signal?.addEventListener("abort", stop, { once: true });
      const cleanUp = () => {
        timer?.cancel();
        options.signal?.removeEventListener("abort", stop);
      };
      modem.dial(
        {
          method,
          path: `${path}?`,
          options: { _query: options.query ?? {}, _body: options.body ?? {} },
          statusCodes: successStatusCodes,
          abortSignal: abort.signal,
          ...(options.file ? { file: options.file } : {}),
          ...(options.isStream ? { isStream: true } : {}),
          ...(options.hijack ? { hijack: true } : {}),
          ...(options.openStdin ? { openStdin: true } : {}),
          ...(options.credentials ? { authconfig: authOf(options.credentials) } : {}),
        },
        (error, response) => {
          cleanUp();
          if (error) reject(error);
          else resolve(response);
        },
      );
    });
  }

  async request(method: string, path: string, options: RequestOptions = {}): Promise<unknown> {
    const modem = await this.#connect();
    try {
      return await this.#dial(modem, method, path, { timeoutMs: defaultTimeoutMs, ...options });
    } catch (error) {
      // After a connection failure, drop the client so that the API version is negotiated again. Keep the client after
      // a timeout: Docker is only slow, and an extra request would add to its load.
      if (statusOf(error) === undefined && !(error instanceof TimeoutError)) this.#modem = undefined;
      throw error;
    }
  }

  /** Sends a GET request, and retries it after a transient error. The pauses add up to about three seconds. */
  async read(path: string, isTransient: (error: unknown) => boolean, options: RequestOptions = {}): Promise<unknown> {
    for (let retry = 0; ; retry++) {
      try {
        return await this.request("GET", path, options);
      } catch (error) {
        if (retry === maxReadRetries || !isTransient(error)) throw error;
      }
      await sleep(this.#clock, backoffDelayMs(retry, 50));
    }
  }

  async stream(method: string, path: string, options: RequestOptions): Promise<Readable> {
    const response = await this.request(method, path, { ...options, isStream: true });
    if (!(response instanceof Readable)) throw new Error(`${method} ${path} did not return a stream`);
    const { signal } = options;
    const stop = () => response.destroy();
    if (signal?.aborted) stop();
    signal?.addEventListener("abort", stop, { once: true });
    response.on("close", () => signal?.removeEventListener("abort", stop));
    // Register a no-op listener, because an unhandled error event would crash the process. Code that reads the stream
    // still gets the error.
    response.on("error", () => undefined);
    return response;
  }

  /** Upgrades the request to a bidirectional stream, which stays open until either side closes it. */
  async hijack(path: string, body: unknown, query: Readonly<Record<string, unknown>>): Promise<Duplex> {
    const response = await this.request("POST", path, { body, query, isStream: true, hijack: true, openStdin: true });
    if (!(response instanceof Duplex)) throw new Error(`POST ${path} did not return a bidirectional stream`);
    response.on("error", () => undefined);
    return response;
  }
}

function authOf({ username, password, serverAddress, identityToken }: RegistryCredentials): Record<string, string> {
  const secret = identityToken === undefined ? { password } : { identitytoken: identityToken };
  return { username, ...secret, serveraddress: serverAddress };
}
