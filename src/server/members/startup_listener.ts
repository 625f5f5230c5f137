/** Listens on the API port while this server waits for the others, so that clients learn why it is not ready. */

import { createHash, timingSafeEqual } from "node:crypto";
import { type CredentialOptions, loadAdminToken, loadCa } from "../../api/credentials.ts";
import { type HealthCheck, healthCheckResponse, healthResponse } from "../../api/http/health.ts";
import { versionInfo } from "../../api/http/version.ts";
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { ClusterStore } from "../../store/cluster.ts";
import { type ApiPortEnv, loadCertificate } from "../api/api_port.ts";
import type { Config } from "../process/config.ts";
import { listMembers } from "./member_list.ts";
import { adminTokenOf } from "./token_flag.ts";

/** A start with all servers there takes less. */
const soonMs = 2000;

type Waiting = Pick<ClusterStore, "status" | "members" | "connections" | "fullDisks" | "noLeaderReason"> & {
  readonly ready: Promise<void>;
};

/**
 * Resolves when the store is ready, or cannot become so, and the port is free for the API. Until then every request is answered with 503 and words; who
 * shows the administrator's token is told of the members too.
 */
export async function serveUntilStoreReady(
  store: Waiting,
  config: Config,
  env: ApiPortEnv,
  credentials: CredentialOptions,
  settled: Promise<unknown>,
  ending: AbortSignal,
): Promise<void> {
  const { clock, log } = env;
  const ended = Promise.withResolvers<void>();
  ending.addEventListener("abort", () => ended.resolve(), { once: true });
  const isOver = Promise.race([settled, ended.promise]).then(
    () => true,
    () => true,
  );
  if (await Promise.race([isOver, sleep(clock, soonMs).then(() => false)])) return;
  try {
    const ca = await loadCa(env.pki, credentials);
    const token = await loadAdminToken(credentials, adminTokenOf(config));
    const certificate = await loadCertificate({ api: { ca }, credentials }, config, env);
    const listening = await env.http.listen(
      {
        address: config.bindAddress,
        dualStack: true,
        port: config.httpsListenPort,
        tls: { ...certificate, clientCaPem: ca.certificatePem },
      },
      {
        fetch: (request) => answer(request, store, token, env),
        upgrade: async () => rejection("This server is waiting for the other servers"),
      },
    );
    await isOver;
    await listening.close(0);
  } catch (error) {
    // The API itself will say what is wrong with the port, or with the credentials.
    log.debug("cannot serve status on the API port while waiting for the other servers", {
      error: describeError(error),
    });
  }
}

const checks: readonly HealthCheck[] = [
  { name: "etcd-readiness", live: false, check: () => "this server is waiting for the other servers" },
];

async function answer(
  request: Request,
  store: Waiting,
  token: string,
  { version, clock }: ApiPortEnv,
): Promise<Response> {
  const url = new URL(request.url);
  const { pathname } = url;
  const [, health, check] = /^\/(healthz|livez|readyz)(?:\/([\w-]+))?$/.exec(pathname) ?? [];
  if (health === "healthz" || health === "livez" || health === "readyz") {
    if (check === undefined) return healthResponse(health, url, checks);
    return (
      (await healthCheckResponse(health, check, checks)) ?? rejection("This server is waiting for the other servers")
    );
  }
  if (pathname === "/version") return Response.json(versionInfo({ version }));
  const isAdmin = holds(request.headers.get("authorization") ?? "", `Bearer ${token}`);
  if (!isAdmin)
    return rejection(
      "This server is waiting for the other servers of its cluster. Run wherry status on it to see which are unreachable",
    );
  if (pathname === "/wherry/v1/members") return Response.json(listMembers(store, clock));
  const fullDisk = store.fullDisks().get(store.status().memberId);
  const why =
    fullDisk === undefined || store.status().leaderId === 0n
      ? store.noLeaderReason()
      : `The disk of ${fullDisk} is full, so this server cannot catch up and start: free up disk space, or use another server`;
  // Of a refusal to say which kinds there are kubectl shows no word; of warnings it does.
  if (/^\/apis?$/.test(pathname)) return rejection(why, { warning: `299 - ${JSON.stringify(why)}` });
  return rejection(why);
}

/** Without Retry-After: kubectl would ask ten times before it says a word. */
function rejection(message: string, headers: HeadersInit = {}): Response {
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

function holds(shown: string, wanted: string): boolean {
  const hash = (text: string) => createHash("sha256").update(text).digest();
  return timingSafeEqual(hash(shown), hash(wanted));
}
