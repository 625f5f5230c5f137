import { Duplex, Readable } from "node:stream";
import Docker from "dockerode";
import type { Clock } from "../../../env/clock.ts";
import { type RegistryCredentials, RuntimeError } from "../../container/runtime.ts";
import { statusOf } from "../errors.ts";
import { Version } from "../responses.ts";

/**
 * API 1.54 is the newest whose changes were read for this file; an older Engine is spoken to in its own. From 1.53 on an image
 * tells where it came from. Only there can an image that was built here be told from a pulled one where containerd keeps the
 * images (the default of Engine 29), which gives each a digest.
 */
const newestApiMinor = 54;
/** Docker 20.10. */
const oldestApiMinor = 41;
const shortMs = 30_000;

type Modem = Docker["modem"];

interface Call {
  readonly query?: Readonly<Record<string, unknown>>;
  readonly body?: unknown;
  readonly file?: Readable;
  readonly isStream?: boolean;
  readonly hijack?: boolean;
  readonly openStdin?: boolean;
  readonly signal?: AbortSignal;
  /** For the answer to begin. Default 30 s. */
  readonly timeoutMs?: number;
  readonly login?: RegistryCredentials;
}

class Timeout extends Error {}

const accepted = { 101: true, 200: true, 201: true, 204: true, 304: true };

/** The timeout of a create or start, which is slow on an overloaded host. */
export const slowRequestMs = 180_000;

/** Sends requests to Docker, with timeouts. They reject with dockerode's errors, which ../errors.ts converts. */
export class DockerConnection {
  readonly #host: string;
  readonly #clock: Clock;
  #modem: Promise<Modem> | undefined;
  #architecture = "";
  #minor = 0;

  /** `host`: "unix:///var/run/docker.sock" or "tcp://127.0.0.1:2375". */
  constructor(host: string, clock: Clock) {
    this.#host = host;
    this.#clock = clock;
  }

  /** The Engine's, in Go's words: "amd64". */
  async architecture(): Promise<string> {
    await this.#connect();
    return this.#architecture;
  }

  /** The Engine tells where an image came from, if it knows. */
  get reportsOrigins(): boolean {
    return this.#minor >= 53;
  }

  /** Docker 26 or later, whose containerd store writes an image's source repositories into its archive. */
  get exportsOrigins(): boolean {
    return this.#minor >= 45;
  }

  /** Docker 23 or later, which knows the capabilities that this host lacks. */
  get knowsMissingCapabilities(): boolean {
    return this.#minor >= 42;
  }

  #docker(version?: string): Docker {
    const at = new URL(this.#host);
    const where =
      at.protocol === "unix:"
        ? { socketPath: at.pathname }
        : { host: at.hostname, port: at.port || "2375", protocol: "http" as const };
    return new Docker(version === undefined ? where : { ...where, version });
  }

  /** Agrees on an API version; again after a failure, because the Engine may have been replaced. */
  #connect(): Promise<Modem> {
    const connecting = this.#modem ?? this.#negotiate();
    this.#modem = connecting;
    return connecting;
  }

  async #negotiate(): Promise<Modem> {
    try {
      const answer = await this.#dial(this.#docker().modem, "GET", "/version", { timeoutMs: shortMs });
      const { Version: release, ApiVersion, MinAPIVersion, Arch } = Version.parse(answer);
      const minorOf = (version: string) => Number(version.split(".")[1] ?? 0);
      if (minorOf(ApiVersion) < oldestApiMinor)
        throw new RuntimeError(
          "Unavailable",
          `Docker ${release} at ${this.#host} is too old: Wherry requires 20.10 or later. ` +
            "Upgrade Docker (https://docs.docker.com/engine/install/); the node then becomes ready by itself",
        );
      this.#architecture = Arch;
      this.#minor = Math.max(Math.min(minorOf(ApiVersion), newestApiMinor), minorOf(MinAPIVersion));
      return this.#docker(`v1.${this.#minor}`).modem;
    } catch (error) {
      this.#modem = undefined;
      throw error;
    }
  }

  #dial(modem: Modem, method: string, path: string, call: Call): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const abort = new AbortController();
      const timer =
        call.timeoutMs === undefined
          ? undefined
          : this.#clock.schedule(call.timeoutMs, () => {
              abort.abort();
              reject(new Timeout(`no response to ${method} ${path} within ${(call.timeoutMs ?? 0) / 1000} s`));
            });
      const stop = () => {
        abort.abort();
        reject(new Error("request cancelled"));
      };
      call.signal?.addEventListener("abort", stop, { once: true });
      const release = () => {
        timer?.cancel();
        call.signal?.removeEventListener("abort", stop);
      };
      modem.dial(
        {
          method,
          path: `${path}?`,
          options: { _query: call.query ?? {}, _body: call.body ?? {} },
          statusCodes: accepted,
          abortSignal: abort.signal,
          ...(call.file ? { file: call.file } : {}),
          ...(call.isStream ? { isStream: true } : {}),
          ...(call.hijack ? { hijack: true } : {}),
          ...(call.openStdin ? { openStdin: true } : {}),
          ...(call.login ? { authconfig: authOf(call.login) } : {}),
        },
        (error, answer) => {
          release();
          if (error) reject(error);
          else resolve(answer);
        },
      );
    });
  }

  async request(method: string, path: string, call: Call = {}): Promise<unknown> {
    const modem = await this.#connect();
    try {
      return await this.#dial(modem, method, path, { timeoutMs: shortMs, ...call });
    } catch (error) {
      // A Docker that is only slow has not been replaced, and one more request for each retry would slow it further.
      if (statusOf(error) === undefined && !(error instanceof Timeout)) this.#modem = undefined;
      throw error;
    }
  }

  async stream(method: string, path: string, call: Call): Promise<Readable> {
    const answer = await this.request(method, path, { ...call, isStream: true });
    if (!(answer instanceof Readable)) throw new Error(`${method} ${path} did not return a stream`);
    const { signal } = call;
    const stop = () => answer.destroy();
    if (signal?.aborted) stop();
    signal?.addEventListener("abort", stop, { once: true });
    answer.on("close", () => signal?.removeEventListener("abort", stop));
    // A stream that is cut while nobody reads must not end the process; the reader gets the error.
    answer.on("error", () => undefined);
    return answer;
  }

  /** Both ways, until one side ends it. */
  async hijack(path: string, body: unknown, query: Readonly<Record<string, unknown>>): Promise<Duplex> {
    const answer = await this.request("POST", path, { body, query, isStream: true, hijack: true, openStdin: true });
    if (!(answer instanceof Duplex)) throw new Error(`POST ${path} did not return a bidirectional stream`);
    answer.on("error", () => undefined);
    return answer;
  }
}

function authOf({ username, password, serverAddress, identityToken }: RegistryCredentials): Record<string, string> {
  const secret = identityToken === undefined ? { password } : { identitytoken: identityToken };
  return { username, ...secret, serveraddress: serverAddress };
}
