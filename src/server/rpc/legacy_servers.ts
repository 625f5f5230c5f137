/**
 * Calls servers that run an earlier release. Such servers lack the RPC route, so each call is translated to one of
 * their older HTTP routes. Requests are authenticated with a short-lived client certificate, because the receiving
 * server could reuse a bearer token.
 */

import { imageRoutePath } from "../../api/image_service.ts";
import { Client } from "../../client/client.ts";
import { httpTransport } from "../../client/http_transport.ts";
import { NodeRpcServer } from "../../cluster/rpc/handlers.ts";
import { abortAfter, rfc3339 } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { bodyChunks, type ClientTls, type HttpClient, readBodyText, type WebSocketClient } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import type { KeyPair, Pki } from "../../env/pki.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";
import type { Dialer } from "../../node/host.ts";
import { historyPath } from "../../wherry_api/cluster/event_history.ts";
import type { KubeletLink, PodRef } from "../../wherry_api/node/kubelet_request_handler.ts";
import {
  forwardedAccessHeader,
  type NodeOperationRequest,
  nodeOperationPath,
} from "../../wherry_api/storage/node_operations.ts";
import { legacyKubeletClient } from "./legacy_kubelet.ts";
import { type NodeLink, nodeUnreachableError, type ServerAddress } from "./node_link.ts";
import {
  adoptEncryptionKeys,
  confirmQuorumOperation,
  downloadImage,
  getImageOfferOperation,
  readHistory,
  readPollTimesOperation,
} from "./server_operations.ts";

export interface LegacyServerOptions extends Pick<Env, "clock" | "httpClient"> {
  readonly nodeName: string;
  readonly ca: KeyPair;
  readonly pki: Pick<Pki, "issue">;
  readonly dialer: Pick<Dialer, "connect">;
  readonly webSocketClient: WebSocketClient;
  readonly stopSignal: AbortSignal;
}

/**
 * The user to impersonate. At most one group is supported: each group needs a separate Impersonate-Group header, but
 * fetch would join them into one.
 */
export interface ApiUser {
  readonly name: string;
  readonly group: string | undefined;
}

const certificateValidityDays = 1 / 24;
const renewAfterMs = 600_000;
const dialTimeoutMs = 10_000;
const maxStatusBytes = 64 * 1024;

export class LegacyServerClient {
  readonly #options: LegacyServerOptions;
  #certificate: { readonly tls: ClientTls; readonly issuedMs: number } | undefined;

  constructor(options: LegacyServerOptions) {
    this.#options = options;
  }

  /** Returns a link to `nodeName`, which is either `server` itself or an agent that has a tunnel to `server`. */
  link(server: ServerAddress, nodeName: string): NodeLink & { readonly kubelet: KubeletLink } {
    const { httpClient, webSocketClient } = this.#options;
    const tls = () => this.#tls();
    const connect = (pod: PodRef, port: number) => this.#connectToPod(server, pod, port);
    return {
      open: async (request) => {
        const legacyOperations = nodeName === server.name ? this.#legacyRouteOperations(server) : undefined;
        return legacyOperations?.has(request.operation)
          ? legacyOperations.open(request)
          : this.#forward(server, request);
      },
      kubelet: legacyKubeletClient({ nodeName, server: server.url, httpClient, webSocketClient, tls, connect }),
    };
  }

  /** Returns an HTTP client that impersonates the given user in its API requests. */
  impersonatingHttpClient({ name, group }: ApiUser): HttpClient {
    return {
      fetch: async (url, init) => {
        const headers = new Headers(init?.headers);
        headers.set("impersonate-user", name);
        if (group !== undefined) headers.set("impersonate-group", group);
        return this.#options.httpClient.fetch(url, { ...init, headers, tls: await this.#tls() });
      },
    };
  }

  async #forward(server: ServerAddress, { nodeName, operation, body, access, signal }: NodeOperationRequest) {
    const headers = { "content-type": "application/json", [forwardedAccessHeader]: access };
    const init = { method: "POST", headers, body: JSON.stringify(body), signal };
    try {
      return bodyChunks((await this.#fetch(server, nodeOperationPath(nodeName, operation), init)).body);
    } catch (error) {
      if (!(error instanceof StatusError) || error.code !== 404) throw error;
      const problem = `node "${nodeName}" runs a release without volume operations`;
      throw new StatusError(501, "NotImplemented", `${problem}: upgrade Wherry on that node`);
    }
  }

  /**
   * Returns handlers that translate RPC operations into requests to the dedicated HTTP routes of an earlier release.
   */
  #legacyRouteOperations(server: ServerAddress): NodeRpcServer {
    const operations = new NodeRpcServer(server.name, this.#options.clock, this.#options.stopSignal);
    const get = (path: string, query: Record<string, string>, signal: AbortSignal) =>
      this.#fetch(server, `${path}?${new URLSearchParams(query)}`, { signal });
    const json = async (pendingResponse: Promise<Response>): Promise<unknown> => (await pendingResponse).json();
    operations.handle(readHistory, async ({ namespace, sinceMs }, { signal }) => {
      // The `own` parameter requests only that server's history, without merging in the other servers' histories.
      const query = { own: "", since: rfc3339(sinceMs), ...(namespace ? { namespace } : {}) };
      return readHistory.result.parse(await json(get(historyPath, query, signal)));
    });
    operations.handle(getImageOfferOperation, async (query, { signal }) =>
      getImageOfferOperation.result.parse(await json(get(imageRoutePath, query, signal))),
    );
    operations.serve(downloadImage, async ({ name, id }, signal) =>
      bodyChunks((await get(imageRoutePath, { name, id }, signal)).body),
    );
    operations.handle(readPollTimesOperation, async (_, { signal }) =>
      readPollTimesOperation.result.parse(await json(get("/wherry/v1/source-checks", {}, signal))),
    );
    operations.handle(confirmQuorumOperation, async (_, { signal }) => {
      await (await this.#apiClient(server, signal)).get(namespaceKind, { name: "default" });
      return {};
    });
    operations.handle(adoptEncryptionKeys, async (keys, { signal }) => {
      const headers = { "content-type": "application/json" };
      const init = { method: "PUT", headers, body: JSON.stringify(keys), signal };
      await json(this.#fetch(server, "/wherry/v1/encryption-keys", init));
      return {};
    });
    return operations;
  }

  /** Sends a request to the server. Throws StatusError unless the response is a success. */
  async #fetch({ name, url }: ServerAddress, path: string, init: RequestInit): Promise<Response> {
    const response = await this.#options.httpClient
      .fetch(url + path, { ...init, tls: await this.#tls() })
      .catch((error: unknown) => {
        throw nodeUnreachableError(name, describeError(error));
      });
    if (response.ok) return response;
    throw parseStatusError(response.status, await readBodyText(response.body, maxStatusBytes));
  }

  async #apiClient({ url }: ServerAddress, signal: AbortSignal): Promise<Client> {
    const api = httpTransport({ http: this.#options.httpClient, server: url, tls: await this.#tls() });
    return new Client({ ...api, send: (call) => api.send(call, signal) });
  }

  /** Connects over the pod network, which reaches the pods of every node. */
  async #connectToPod(server: ServerAddress, { namespace, name }: PodRef, port: number) {
    const { clock, dialer } = this.#options;
    const timeout = abortAfter(clock, dialTimeoutMs);
    try {
      const client = await this.#apiClient(server, timeout.signal);
      const { status } = await client.get(podKind, { namespace, name });
      if (!status.podIP) throw badRequest(`pod "${name}" has no IP address yet: it is ${status.phase}`);
      return await dialer.connect(status.podIP, port, timeout.signal);
    } catch (cause) {
      if (cause instanceof StatusError) throw cause;
      throw new StatusError(500, "InternalError", `cannot forward to port ${port} of pod "${name}"`, {}, cause);
    } finally {
      timeout.cancel();
    }
  }

  /**
   * Returns TLS settings with a short-lived client certificate, whose private key exists only in memory. The
   * certificate has the group system:masters, because earlier releases require an administrator for some routes.
   */
  async #tls(): Promise<ClientTls> {
    const { clock, pki, ca, nodeName } = this.#options;
    const issuedMs = clock.now();
    if (this.#certificate !== undefined && Math.abs(issuedMs - this.#certificate.issuedMs) < renewAfterMs)
      return this.#certificate.tls;
    const pair = await pki.issue(ca, {
      commonName: `system:wherry:server:${nodeName}`,
      organizations: ["system:wherry:servers", "system:masters"],
      usages: ["client"],
      validDays: certificateValidityDays,
    });
    this.#certificate = { tls: { ...pair, caPem: ca.certificatePem }, issuedMs };
    return this.#certificate.tls;
  }
}
