import type { Clock } from "../../env/clock.ts";
import type { HttpClient, HttpListener } from "../../env/http.ts";
import { realClock } from "../../env/real/clock.ts";
import { realHttpClient } from "../../env/real/http/client.ts";
import { realHttpServer } from "../../env/real/http/server.ts";
import { pki } from "../../env/real/real.test_support.ts";
import { isRecord } from "../../lib/record.ts";
import { silentLog, TestCluster, valueAt } from "../registry/cluster.test_support.ts";
import type { Fields } from "../registry/object.ts";

/** Builds a webhook's response. The server adds the uid and the AdmissionReview envelope. */
export type WebhookResponder = (request: Fields, path: string) => object | Promise<object>;

/** A webhook server for tests, with real TLS. It acts as the backend of the Service default/hook. */
export class WebhookServer {
  readonly #listener: HttpListener;
  readonly caBundle: string;
  readonly requests: Fields[] = [];
  respond: WebhookResponder = () => ({ allowed: true });
  /** If set, replaces the entire HTTP response. */
  respondRaw: ((review: Fields) => Response | Promise<Response>) | undefined;

  private constructor(listener: HttpListener, caPem: string) {
    this.#listener = listener;
    this.caBundle = btoa(caPem);
  }

  static async start(): Promise<WebhookServer> {
    const ca = await pki.createCa("webhooks", 1);
    const certificate = await pki.issue(ca, {
      commonName: "hook.default.svc",
      dnsNames: ["hook.default.svc"],
      usages: ["server"],
      validDays: 1,
    });
    let server: WebhookServer | undefined;
    const tls = { ...certificate, clientCaPem: ca.certificatePem };
    const listener = await realHttpServer(silentLog).listen(
      { address: "127.0.0.1", port: 0, tls },
      {
        fetch: async (request) => (await server?.serve(request)) ?? new Response(null, { status: 503 }),
        upgrade: async () => new Response(null, { status: 404 }),
      },
    );
    server = new WebhookServer(listener, ca.certificatePem);
    return server;
  }

  async serve(request: Request): Promise<Response> {
    const review: unknown = await request.json();
    const admissionRequest = valueAt(review, "request");
    if (!isRecord(review) || !isRecord(admissionRequest)) return new Response("no review", { status: 400 });
    this.requests.push(admissionRequest);
    if (this.respondRaw) return this.respondRaw(review);
    const response = {
      uid: admissionRequest.uid,
      ...(await this.respond(admissionRequest, new URL(request.url).pathname)),
    };
    return Response.json({ apiVersion: review.apiVersion, kind: "AdmissionReview", response });
  }

  /** A client that routes the Service's ClusterIP to this server. */
  get httpClient(): HttpClient {
    const { port } = this.#listener;
    return { fetch: (url, init) => realHttpClient.fetch(url.replace("10.43.0.9:443", `127.0.0.1:${port}`), init) };
  }

  /** Starts a test cluster that contains the Service default/hook. */
  async startCluster(clock: Clock = realClock): Promise<TestCluster> {
    const cluster = await TestCluster.started({ httpClient: this.httpClient, clock });
    await cluster.create("services", {
      metadata: { name: "hook" },
      spec: { clusterIP: "10.43.0.9", ports: [{ port: 443 }] },
    });
    return cluster;
  }

  /**
   * Builds an entry for a webhook configuration. The webhook matches CREATE and UPDATE requests for pods and
   * ConfigMaps, and points to the path /NAME on this server.
   */
  webhook(name: string, overrides: object = {}): object {
    return {
      name: `${name}.example.com`,
      admissionReviewVersions: ["v1"],
      sideEffects: "None",
      clientConfig: { service: { namespace: "default", name: "hook", path: `/${name}` }, caBundle: this.caBundle },
      rules: [
        {
          operations: ["CREATE", "UPDATE"],
          apiGroups: [""],
          apiVersions: ["v1"],
          resources: ["pods", "configmaps"],
        },
      ],
      ...overrides,
    };
  }

  stop(): Promise<void> {
    return this.#listener.close(0);
  }
}

export function patchResponse(...operations: object[]): object {
  return { allowed: true, patchType: "JSONPatch", patch: btoa(JSON.stringify(operations)) };
}
