/**
 * Sends plain HTTP requests to a simulated server, using a credential of the test's choice. The caller must advance the
 * clock.
 */
import { type Clock, sleep } from "../env/clock.ts";
import type { Peer } from "../env/http.ts";
import { connectionPair } from "./devices/raw_connection.ts";
import type { SimulatedNode } from "./node.ts";

export interface Credential {
  readonly headers?: Readonly<Record<string, string>>;
  /** A client certificate, which the server treats as verified by TLS. */
  readonly certificate?: Peer["certificate"];
  /** The client's source IP. */
  readonly address?: string;
}

export interface ApiRequest {
  readonly method: string;
  readonly path: string;
  readonly body?: unknown;
  /** Default: the API port. */
  readonly port?: number;
  /** The protocol to switch to. */
  readonly upgrade?: string;
}

export interface ApiResponse {
  readonly status: number;
  /** The response body. It is empty for a watch. */
  readonly text: string;
}

const streamProtocols = "v4.channel.k8s.io, portforward.k8s.io";

export const bearer = (token: string | undefined): Credential => ({ headers: { authorization: `Bearer ${token}` } });
export const isSuccess = ({ status }: ApiResponse) => status < 400;

export async function send(
  clock: Clock,
  server: SimulatedNode,
  { headers, certificate, address = "192.0.2.200" }: Credential,
  { method, path, body, port = server.config.httpsListenPort, upgrade }: ApiRequest,
): Promise<ApiResponse> {
  const done = new AbortController();
  const origin = `https://${server.address}:${port}`;
  const isMergePatch = method === "PATCH" && path.startsWith("/api");
  const request = new Request(origin + path, {
    method,
    signal: done.signal,
    headers: {
      origin,
      "content-type": isMergePatch ? "application/merge-patch+json" : "application/json",
      ...(upgrade === undefined
        ? {}
        : { connection: "Upgrade", upgrade, "x-stream-protocol-version": streamProtocols }),
      ...headers,
    },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  const peer = { address, ...(certificate === undefined ? {} : { certificate }) };
  try {
    if (upgrade !== undefined) {
      const { status, upgradedConnection, body } = await server.http.upgrade(port, request, peer, () =>
        connectionPair(clock, () => true),
      );
      upgradedConnection?.close();
      return { status, text: await new Response(body).text() };
    }
    const response = await server.http.fetch(port, request, peer);
    if (!response.ok || !path.includes("watch=true")) return { status: response.status, text: await response.text() };
    await response.body?.cancel();
    return { status: response.status, text: "" };
  } finally {
    done.abort();
  }
}

/** Sends API requests as the administrator. `json` throws if a request fails, and does not validate the response. */
export class AdminApi {
  readonly #clock: Clock;
  readonly #server: () => SimulatedNode;

  constructor(clock: Clock, server: () => SimulatedNode) {
    this.#clock = clock;
    this.#server = server;
  }

  send(request: ApiRequest): Promise<ApiResponse> {
    const server = this.#server();
    return send(this.#clock, server, bearer(server.token), request);
  }

  async json<T>(method: string, path: string, body?: unknown): Promise<T> {
    const response = await this.send({ method, path, body });
    if (!isSuccess(response)) throw new Error(`${method} ${path} returned ${response.status}: ${response.text}`);
    return JSON.parse(response.text);
  }

  async pause(ms: number): Promise<void> {
    await sleep(this.#clock, ms);
  }

  async waitUntil(description: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    for (let tries = 0; !(await condition()); tries++) {
      if (tries === 240) throw new Error(`not within two minutes: ${description}`);
      await this.pause(500);
    }
  }

  /** Creates a ServiceAccount that is bound to the given ClusterRole in its namespace, and returns its credential. */
  async createUserWithRole(namespace: string, role: string): Promise<Credential> {
    const metadata = { name: role };
    const accounts = `/api/v1/namespaces/${namespace}/serviceaccounts`;
    await this.json("POST", accounts, { metadata });
    await this.json("POST", `/apis/rbac.authorization.k8s.io/v1/namespaces/${namespace}/rolebindings`, {
      metadata,
      roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: role },
      subjects: [{ kind: "ServiceAccount", namespace, name: role }],
    });
    const spec = { expirationSeconds: 86_400 };
    const { status } = await this.json<{ status: { token: string } }>("POST", `${accounts}/${role}/token`, { spec });
    return bearer(status.token);
  }
}
