import { sleep } from "../../env/clock.ts";
import { notifyWritten } from "../../env/http.ts";
import { realClock } from "../../env/real/clock.ts";
import { allKinds } from "../../kinds/all.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import { BearerTokens, staticToken } from "../authentication/bearer_tokens.ts";
import { mastersAuthorizer } from "../authorization.ts";
import type { ApiCore, CoreEvent, CoreRequest, CoreResponse, CoreWatchRequest } from "../core.ts";
import { DeterministicRandom, silentLog } from "../registry/cluster.test_support.ts";
import { createHttpHandler } from "./app.ts";
import { createAuthenticator } from "./authentication.ts";
import type { HttpOptions } from "./options.ts";

export const token = "a-token-for-tests-only";

/** A fake ApiCore that records its requests and returns the responses that the test configures. */
export class FakeCore implements ApiCore {
  readonly calls: CoreRequest[] = [];
  readonly watches: { readonly request: CoreWatchRequest; readonly signal: AbortSignal }[] = [];
  respond: (request: CoreRequest) => CoreResponse = () => ({ code: 200, object: {}, warnings: [] });
  events: (signal: AbortSignal) => AsyncIterable<CoreEvent> = async function* () {};

  async call(request: CoreRequest): Promise<CoreResponse> {
    this.calls.push(request);
    return this.respond(request);
  }
  watch(request: CoreWatchRequest, signal: AbortSignal): AsyncIterable<CoreEvent> {
    this.watches.push({ request, signal });
    return this.events(signal);
  }
  async connect(): Promise<readonly string[]> {
    return [];
  }
  get lastCall(): CoreRequest {
    const call = this.calls.at(-1);
    if (!call) throw new Error("the core was not called");
    return call;
  }
}

export function testServer(options: Partial<HttpOptions> = {}) {
  const core = new FakeCore();
  const handler = createHttpHandler({
    core,
    kinds: new KindRegistry(allKinds),
    authenticate: createAuthenticator(
      new BearerTokens({
        staticTokens: () => [staticToken(token, { name: "admin", groups: ["system:masters"] })],
        verifiers: [],
        audiences: ["wherry"],
        clock: realClock,
      }),
    ),
    authorizer: mastersAuthorizer,
    kubelets: () => undefined,
    relay: { send: () => Promise.reject(new Error("this test has no upstream")) },
    random: new DeterministicRandom(),
    clock: realClock,
    log: silentLog,
    build: { version: "0.1.0" },
    ...options,
  });
  const peer = { address: "127.0.0.1" };
  const url = (path: string) => `https://localhost:6443${path}`;
  const send = async (request: Request) => {
    const response = await handler.fetch(request, peer);
    notifyWritten(response);
    return response;
  };
  return {
    core,
    handler,
    /** Sends a request as an administrator. */
    fetch(path: string, init: RequestInit = {}): Promise<Response> {
      const headers = new Headers(init.headers);
      headers.set("authorization", `Bearer ${token}`);
      return send(new Request(url(path), { ...init, headers }));
    },
    /** Sends a request without adding credentials. */
    fetchWithoutCredentials(path: string, init: RequestInit = {}): Promise<Response> {
      return send(new Request(url(path), init));
    },
    upgrade(path: string, headers: Record<string, string> = {}) {
      const request = new Request(url(path), {
        headers: {
          authorization: `Bearer ${token}`,
          upgrade: "websocket",
          "sec-websocket-protocol": "v5.channel.k8s.io",
          ...headers,
        },
      });
      return handler.upgrade(request, peer);
    },
  };
}

/** Waits until `condition` holds; fails after two seconds. */
export async function until(condition: () => boolean, description: string): Promise<void> {
  for (let attempt = 0; attempt < 400; attempt++) {
    if (condition()) return;
    await sleep(realClock, 5);
  }
  throw new Error(`timed out waiting until ${description}`);
}

export function pod(name: string, extra: Record<string, unknown> = {}): Record<string, unknown> {
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      name,
      namespace: "default",
      uid: `uid-${name}`,
      resourceVersion: "7",
      creationTimestamp: "2026-01-01T00:00:00Z",
    },
    spec: { nodeName: "n1", containers: [{ name: "main", image: "x" }] },
    status: { phase: "Running" },
    ...extra,
  };
}
