/** Listens on the API port while this server waits for the other servers, so that clients learn why it is not ready. */

import { createHash, timingSafeEqual } from "node:crypto";
import { type CredentialOptions, loadAdminToken, loadCa } from "../../api/credentials.ts";
import { type HealthCheck, healthCheckResponse, healthResponse } from "../../api/http/health.ts";
import { versionInfo } from "../../api/http/version.ts";
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { ClusterStore } from "../../store/cluster.ts";
import { type ApiPortEnv, loadCertificate } from "../api/api_port.ts";
import type { Config } from "../config/config.ts";
import { listMembers } from "./member_list.ts";
import { adminTokenOf } from "./token_flag.ts";

/**
 * How long to wait before listening. If all servers are up, the store is ready within this time, and the listener never
 * starts.
 */
const listenDelayMs = 2000;

type StartingStore = Pick<ClusterStore, "status" | "members" | "connections" | "fullDisks" | "noLeaderReason"> & {
  readonly ready: Promise<void>;
};

/**
 * Serves the API port until the store is ready or has failed, and then frees the port for the real API. Meanwhile, API
 * requests get a 503 response with an explanation, and a client with the admin token can list the members.
 */
export async function serveUntilStoreReady(
  store: StartingStore,
  config: Config,
  env: ApiPortEnv,
  credentials: CredentialOptions,
  storeStartup: Promise<unknown>,
  stopSignal: AbortSignal,
): Promise<void> {
  const { clock, log } = env;
  const stopped = Promise.withResolvers<void>();
  stopSignal.addEventListener("abort", () => stopped.resolve(), { once: true });
  const finished = Promise.race([storeStartup, stopped.promise]).then(
    () => true,
    () => true,
  );
  if (await Promise.race([finished, sleep(clock, listenDelayMs).then(() => false)])) return;
  try {
    const ca = await loadCa(env.pki, credentials);
    const token = await loadAdminToken(credentials, adminTokenOf(config));
    const certificate = await loadCertificate({ api: { ca }, credentials }, config, env);
    const listener = await env.http.listen(
      {
        address: config.bindAddress,
        dualStack: true,
        port: config.httpsListenPort,
        tls: { ...certificate, clientCaPem: ca.certificatePem },
      },
      {
        fetch: (request) => respond(request, store, token, env),
        upgrade: async () => unavailableResponse("This server is waiting for the other servers"),
      },
    );
    await finished;
    await listener.close(0);
  } catch (error) {
    // Log at debug level only, because the API server reports a problem with the port or the credentials when it
    // starts.
    log.debug("cannot serve status on the API port while waiting for the other servers", {
      error: describeError(error),
    });
  }
}

const checks: readonly HealthCheck[] = [
  { name: "etcd-readiness", affectsLiveness: false, check: () => "this server is waiting for the other servers" },
];

async function respond(
  request: Request,
  store: StartingStore,
  token: string,
  { version, clock }: ApiPortEnv,
): Promise<Response> {
  const url = new URL(request.url);
  const { pathname } = url;
  const [, endpoint, checkName] = /^\/(healthz|livez|readyz)(?:\/([\w-]+))?$/.exec(pathname) ?? [];
  if (endpoint === "healthz" || endpoint === "livez" || endpoint === "readyz") {
    if (checkName === undefined) return healthResponse(endpoint, url, checks);
    return (
      (await healthCheckResponse(endpoint, checkName, checks)) ??
      unavailableResponse("This server is waiting for the other servers")
    );
  }
  if (pathname === "/version") return Response.json(versionInfo({ version }));
  const isAdmin = constantTimeEquals(request.headers.get("authorization") ?? "", `Bearer ${token}`);
  if (!isAdmin)
    return unavailableResponse(
      "This server is waiting for the other servers of its cluster. Run wherry status on it to see which are unreachable",
    );
  if (pathname === "/wherry/v1/members") return Response.json(listMembers(store, clock));
  // If this server's own disk is full, the directory that has run out of space.
  const fullDirectory = store.fullDisks().get(store.status().memberId);
  const reason =
    fullDirectory === undefined || store.status().leaderId === 0n
      ? store.noLeaderReason()
      : `The disk of ${fullDirectory} is full, so this server cannot catch up and start: free up disk space, or use another server`;
  // Repeat the reason in a Warning header. For a failed discovery request, kubectl hides the message but prints
  // warnings.
  if (/^\/apis?$/.test(pathname)) return unavailableResponse(reason, { warning: `299 - ${JSON.stringify(reason)}` });
  return unavailableResponse(reason);
}

/** Builds a 503 response. It omits Retry-After, because kubectl would retry ten times before it prints the message. */
function unavailableResponse(message: string, headers: HeadersInit = {}): Response {
  const status = {
    kind: "Status",
    apiVersion: "v1",
    metadata: {},
    status: "Failure",
    message,
    reason: "ServiceUnavailable",
    code: 503,
  };
  return Response.json(status, { status: 503, headers });
}

function constantTimeEquals(actual: string, expected: string): boolean {
  const hash = (text: string) => createHash("sha256").update(text).digest();
  return timingSafeEqual(hash(actual), hash(expected));
}
