/**
 * API extensions in one process behind a Service: an admission webhook (/admit), a conversion webhook (/convert), and
 * an aggregated API server for tide.example.com/v1 and for custom and external metrics. Its certificate is mounted at
 * /certificates.
 */
import { readFileSync } from "node:fs";
import { createServer } from "node:https";

interface Berth {
  apiVersion: string;
  place?: string;
  quay?: string;
  number?: string;
}

interface ReviewRequest {
  readonly uid: string;
  readonly name: string;
  readonly subResource?: string;
  readonly object?: {
    readonly data?: { readonly cargo?: string };
    readonly container?: string;
    readonly stdin?: boolean;
  };
  readonly desiredAPIVersion: string;
  readonly objects: readonly Berth[];
}

function admit({ uid, object, subResource, name }: ReviewRequest) {
  const deny = (message: string) => ({ uid, allowed: false, status: { message } });
  if (subResource === "attach" && object?.stdin) return deny(`nobody speaks to ${object.container} in ${name}`);
  return object?.data?.cargo === "gunpowder" ? deny("no gunpowder in the harbour") : { uid, allowed: true };
}

/** v1 has the single field `place`, such as "east-3". v2 splits it into `quay` and `number`. */
function convert({ uid, objects, desiredAPIVersion: apiVersion }: ReviewRequest) {
  const convertedObjects = objects.map(({ place, quay, number, ...rest }) => {
    if (apiVersion.endsWith("/v1")) return { ...rest, apiVersion, place: `${quay}-${number}` };
    const [first, second] = (place ?? "").split("-");
    return { ...rest, apiVersion, quay: first, number: second };
  });
  return { uid, result: { status: "Success" }, convertedObjects };
}

const resources = [{ name: "tides", singularName: "tide", namespaced: false, kind: "Tide", verbs: ["get", "list"] }];

const tide = { group: "tide.example.com", version: "v1", kind: "Tide" };
const tidePaths = {
  get: { responses: { 200: { description: "OK", schema: { $ref: "#/definitions/com.example.Tide" } } } },
};
const swagger = {
  swagger: "2.0",
  info: { title: "tides", version: "1" },
  paths: { "/apis/tide.example.com/v1/tides/{name}": tidePaths },
  definitions: {
    "com.example.Tide": {
      type: "object",
      description: "How high the water stands.",
      properties: { metres: { type: "number", description: "Above the chart's zero." } },
      "x-kubernetes-group-version-kind": [tide],
    },
  },
};

const customMetrics = "/apis/custom.metrics.k8s.io/v1beta2";
const externalMetrics = "/apis/external.metrics.k8s.io/v1beta1";

const server = createServer(
  { cert: readFileSync("/certificates/tls.crt"), key: readFileSync("/certificates/tls.key") },
  async (request, response) => {
    const respond = (body: object) =>
      response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(body));
    let text = "";
    for await (const chunk of request) text += chunk;
    const path = new URL(request.url ?? "/", "https://host").pathname;
    if (path === "/admit" || path === "/convert") {
      const { request: reviewRequest, ...review }: { request: ReviewRequest } = JSON.parse(text);
      respond({ ...review, response: path === "/admit" ? admit(reviewRequest) : convert(reviewRequest) });
    } else if (path === "/apis/tide.example.com/v1")
      respond({ kind: "APIResourceList", apiVersion: "v1", groupVersion: "tide.example.com/v1", resources });
    else if (path === "/apis/tide.example.com/v1/tides") {
      const metadata = { name: "high", annotations: { "asked-by": String(request.headers["x-remote-user"]) } };
      const items = [{ apiVersion: "tide.example.com/v1", kind: "Tide", metadata }];
      respond({ apiVersion: "tide.example.com/v1", kind: "TideList", metadata: {}, items });
    } else if (path === customMetrics || path === externalMetrics)
      respond({ kind: "APIResourceList", apiVersion: "v1", groupVersion: path.slice("/apis/".length), resources: [] });
    else if (path === `${customMetrics}/namespaces/default/services/harbour/ships`) {
      const describedObject = { apiVersion: "v1", kind: "Service", namespace: "default", name: "harbour" };
      const timestamp = new Date().toISOString();
      respond({ items: [{ describedObject, metric: { name: "ships" }, timestamp, value: "18" }] });
    } else if (path.startsWith(`${externalMetrics}/namespaces/default/`))
      respond({ items: [{ metricName: path.split("/").at(-1), timestamp: new Date().toISOString(), value: "25" }] });
    else if (path === "/openapi/v2") respond(swagger);
    else response.writeHead(path === "/readyz" ? 200 : 404).end();
  },
);
server.listen(8443, "0.0.0.0");
process.on("SIGTERM", () => process.exit(0));
