/** Test fixture that serves Ingresses with a real ingress proxy, in front of backends that echo each request. */

import { createHash } from "node:crypto";
import { once } from "node:events";
import net from "node:net";
import { ingressRoutes } from "../../../../ingress/ingress_routes.ts";
import {
  clusterOf,
  ingressOf,
  nginxAnnotations,
  stored,
  type TestIngressOptions,
} from "../../../../ingress/objects.test_support.ts";
import type { EndpointSlice } from "../../../../kinds/discovery/endpoint_slice.ts";
import { validateHttpState } from "../../control/http_validation.ts";
import { address, HttpFixture } from "../ingress_proxy.test_support.ts";

export interface TestRequest {
  readonly target: string;
  readonly host?: string;
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

/** Header names are in lower case. */
type HeaderMap = Readonly<Record<string, string>>;

export interface TestResponse {
  readonly status: number;
  readonly headers: HeaderMap;
  /** The request as the backend received it. Absent if the proxy responded itself. */
  readonly backendRequest?: {
    readonly pod: string;
    readonly method: string;
    readonly target: string;
    headers: HeaderMap;
  };
}

export const host = "shop.test";
export const htpasswd = `ann:{SHA}${createHash("sha1").update("secret").digest("base64")}\n`;
export const basicAuth = { "auth-type": "basic", "auth-secret": "users" };
export const credentials = { authorization: `Basic ${btoa("ann:secret")}` };

/**
 * Builds an Ingress of the class "nginx". Pass annotation names without the ingress-nginx prefix. Each path's host
 * defaults to "shop.test".
 */
export function nginxIngress(name: string, annotations: Readonly<Record<string, string>>, options: TestIngressOptions) {
  const paths = (options.paths ?? []).map((path) => ({ host, ...path }));
  return ingressOf(name, { className: "nginx", annotations: nginxAnnotations(annotations), ...options, paths });
}

export class IngressFixture {
  readonly #httpFixture = new HttpFixture();
  readonly #ports = new Map<string, number[]>();

  /** `podCounts` gives the number of pods of each Service. Pods are named "service/0", "service/1" and so on. */
  static async start(podCounts: Readonly<Record<string, number>>): Promise<IngressFixture> {
    const fixture = new IngressFixture();
    for (const [service, count] of Object.entries(podCounts))
      fixture.#ports.set(
        service,
        await Promise.all(Array.from({ length: count }, (_, at) => fixture.#startPod(`${service}/${at}`))),
      );
    return fixture;
  }

  portsOf(service: string): number[] {
    return this.#ports.get(service) ?? [];
  }

  /** Configures the proxy with the Ingresses. Returns their warning events, as "reason: message". */
  async apply(...ingresses: ReturnType<typeof ingressOf>[]): Promise<string[]> {
    const users = stored({ metadata: { name: "users" }, data: { auth: btoa(htpasswd) } });
    const slices = (namespace: string, name: string) =>
      this.portsOf(name).map((port) =>
        stored<EndpointSlice>({
          metadata: { namespace, name },
          addressType: "IPv4",
          ports: [{ name: "http", port, protocol: "TCP" }],
          endpoints: [{ addresses: [address] }],
        }),
      );
    const { httpHosts, findings } = ingressRoutes({ ...clusterOf(ingresses, { secrets: [users] }), slices }, 0);
    // Serialize the state to JSON and validate it, as happens when a real proxy receives its state.
    const stateJson = JSON.stringify({
      listeners: [{ port: 80, address, tls: false, hosts: httpHosts }],
      certificates: [],
    });
    const state = validateHttpState(JSON.parse(stateJson), "state");
    await this.#httpFixture.ingressProxy.apply({
      ...state,
      listeners: state.listeners.map((listener) => ({ ...listener, port: 0 })),
    }).opened;
    return findings.flatMap(({ type, reason, message }) => (type === "Warning" ? [`${reason}: ${message}`] : []));
  }

  send(request: TestRequest | string): Promise<TestResponse> {
    const port = this.#httpFixture.ingressProxy.boundPorts[0] ?? 0;
    return send({ host: address, port }, typeof request === "string" ? { target: request } : request);
  }

  close(): Promise<void> {
    return this.#httpFixture.close();
  }

  async #startPod(pod: string): Promise<number> {
    const server = net.createServer((socket) => {
      let text = "";
      socket.on("error", () => socket.destroy());
      socket.on("data", (chunk: Buffer) => {
        text += chunk.toString("latin1");
        const { firstLine, headers, body } = parseMessage(text);
        if (body === undefined || body.length < Number(headers["content-length"] ?? 0)) return;
        const [method] = firstLine.split(" ");
        const target = firstLine.slice(firstLine.indexOf(" ") + 1, firstLine.lastIndexOf(" "));
        const echo = Buffer.from(JSON.stringify({ pod, method, target, headers })).toString("base64");
        socket.end(`HTTP/1.1 200 OK\r\nx-echo: ${echo}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n`);
      });
    });
    await once(server.listen(0, address), "listening");
    this.#httpFixture.addCleanup(() => server.close());
    const bound = server.address();
    return typeof bound === "object" ? (bound?.port ?? 0) : 0;
  }
}

/** Sends a request over a raw socket, because `fetch` would normalise the target. */
export async function send(to: net.NetConnectOpts, request: TestRequest): Promise<TestResponse> {
  const { method = "GET", target, body = "" } = request;
  const requestHeaders = {
    host: request.host ?? host,
    ...request.headers,
    ...(body && { "content-length": body.length }),
  };
  const lines = Object.entries({ ...requestHeaders, connection: "close" }).map(
    ([name, value]) => `${name}: ${value}\r\n`,
  );
  const socket = net.connect(to);
  let text = "";
  socket.on("data", (chunk: Buffer) => {
    text += chunk.toString("latin1");
  });
  socket.write(`${method} ${target} HTTP/1.1\r\n${lines.join("")}\r\n${body}`, "latin1");
  await once(socket, "close");
  const { firstLine, headers } = parseMessage(text);
  const echo = headers["x-echo"];
  const echoedFields = echo === undefined ? {} : { backendRequest: JSON.parse(Buffer.from(echo, "base64").toString()) };
  return { status: Number(firstLine.split(" ")[1]), headers, ...echoedFields };
}

function parseMessage(text: string) {
  const [head = "", body] = text.split("\r\n\r\n");
  const [firstLine = "", ...lines] = head.split("\r\n");
  const fields = lines.map((line) => [line.slice(0, line.indexOf(":")).toLowerCase(), line.replace(/^[^:]*: */, "")]);
  const headers: HeaderMap = Object.fromEntries(fields);
  return { firstLine, headers, body };
}
