/**
 * Tests the aggregation layer against a realistic extension API server, which uses HTTPS, a certificate for its Service
 * name, and front-proxy client authentication.
 */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { createServer, type Server } from "node:https";
import type { TLSSocket } from "node:tls";
import type { KeyPair } from "../../env/pki.ts";
import { realClock } from "../../env/real/clock.ts";
import { realHttpRelay } from "../../env/real/http/relay.ts";
import { realPki } from "../../env/real/pki/pki.ts";
import { realRandom } from "../../env/real/random.ts";
import { type APIService, apiServiceKind } from "../../kinds/apiregistration/api_service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { testServer } from "../http/http.test_support.ts";
import { Aggregator } from "./aggregator.ts";
import { checkExtensionServer, fetchExtensionJson } from "./extension_server.ts";

const resourceList = {
  kind: "APIResourceList",
  groupVersion: "boats.example.com/v1",
  resources: [
    { name: "boats", singularName: "boat", namespaced: true, kind: "Boat", verbs: ["get", "list"], shortNames: ["bt"] },
    { name: "boats/status", singularName: "", namespaced: true, kind: "Boat", verbs: ["get"] },
  ],
};
const openApi = {
  paths: { "apis/boats.example.com/v1": { serverRelativeURL: "/openapi/v3/apis/boats.example.com/v1?hash=1" } },
};

const boatGvk = { group: "boats.example.com", version: "v1", kind: "Boat" };
const objectMetaName = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";
const swagger = {
  swagger: "2.0",
  paths: {
    "/apis/boats.example.com/v1/boats": {
      get: { responses: { 200: { schema: { $ref: "#/definitions/com.example.BoatList" } } } },
    },
    "/apis/apps/v1/deployments": {
      get: { responses: { 200: { schema: { $ref: "#/definitions/com.example.Fake" } } } },
    },
  },
  definitions: {
    "com.example.BoatList": {
      type: "object",
      properties: { items: { type: "array", items: { $ref: "#/definitions/com.example.Boat" } } },
    },
    "com.example.Boat": {
      type: "object",
      description: "A boat.",
      readOnly: true,
      properties: { metadata: { $ref: `#/definitions/${objectMetaName}` }, sails: { type: "integer" } },
      "x-kubernetes-group-version-kind": [boatGvk, { group: "apps", version: "v1", kind: "Deployment" }],
    },
    [objectMetaName]: { type: "object", properties: { name: { type: "string" } } },
    "com.example.Fake": { type: "object" },
  },
};

const pki = realPki(realClock, realRandom);
let extensionServer: Server;
let port = 0;
let credentials: KeyPair;
let caPem = "";
/** The number of requests that the extension server has received. */
let requestCount = 0;

beforeAll(async () => {
  const ca = await pki.createCa("boats-ca", 1);
  const frontProxyCa = await pki.createCa("front", 1);
  const dnsNames = ["boats.harbour.svc"];
  const serverCertificate = await pki.issue(ca, { commonName: "boats", dnsNames, usages: ["server"], validDays: 1 });
  credentials = await pki.issue(frontProxyCa, { commonName: "front-proxy-client", usages: ["client"], validDays: 1 });
  caPem = ca.certificatePem;
  const tls = {
    cert: serverCertificate.certificatePem,
    key: serverCertificate.privateKeyPem,
    ca: frontProxyCa.certificatePem,
  };
  extensionServer = createServer({ ...tls, requestCert: true, rejectUnauthorized: false }, (request, response) => {
    requestCount++;
    const trusted = (request.socket as TLSSocket).authorized;
    const documents: Record<string, unknown> = {
      "/apis/boats.example.com/v1": resourceList,
      "/openapi/v3": openApi,
      "/openapi/v2": swagger,
    };
    const { url = "", rawHeaders } = request;
    const identityHeaders = rawHeaders.flatMap((name, index) =>
      /^x-remote/i.test(name) ? [`${name}: ${rawHeaders[index + 1]}`] : [],
    );
    response.setHeader("content-type", "application/json");
    if (url === "/stalls") return void response.write("{");
    response.end(JSON.stringify(documents[url] ?? { trusted, url, method: request.method, identityHeaders }));
  });
  await new Promise<void>((resolve) => extensionServer.listen(0, "127.0.0.1", resolve));
  const address = extensionServer.address();
  port = typeof address === "object" && address !== null ? address.port : 0;
});
afterAll(() => extensionServer.close());

function apiService(spec: Partial<APIService["spec"]> = {}): Observed<APIService> {
  const metadata = {
    name: "v1.boats.example.com",
    uid: "u",
    resourceVersion: "1",
    creationTimestamp: "2026-01-01T00:00:00Z",
  };
  const service = { namespace: "harbour", name: "boats", port };
  const fullSpec = {
    group: "boats.example.com",
    version: "v1",
    groupPriorityMinimum: 100,
    versionPriority: 10,
    service,
    caBundle: btoa(caPem),
    ...spec,
  };
  return { apiVersion: apiServiceKind.apiVersion, kind: "APIService", metadata, spec: fullSpec, status: {} };
}

function apiServerWith(...apiServices: Observed<APIService>[]) {
  const options = { relay: realHttpRelay, random: realRandom, clock: realClock, credentials: async () => credentials };
  const { core } = testServer();
  core.respond = () => ({
    code: 200,
    object: { spec: { type: "ExternalName", externalName: "127.0.0.1" } },
    warnings: [],
  });
  const extensionOptions = { ...options, core };
  const aggregator = new Aggregator({ ...extensionOptions, apiServices: () => apiServices });
  return { ...testServer({ aggregator }), extensionOptions };
}

test("a request is forwarded with the authenticated user, not with the client's X-Remote headers", async () => {
  const { fetch } = apiServerWith(apiService());
  const response = await fetch("/apis/boats.example.com/v1/namespaces/a/boats/tern?x=1", {
    method: "DELETE",
    headers: { "x-remote-user": "somebody-else", "x-remote-extra-x": "y" },
  });
  expect(await response.json()).toEqual({
    trusted: true,
    url: "/apis/boats.example.com/v1/namespaces/a/boats/tern?x=1",
    method: "DELETE",
    identityHeaders: ["x-remote-user: admin", "x-remote-group: system:masters", "x-remote-group: system:authenticated"],
  });
});

test("the extension's group appears in discovery and OpenAPI next to the built-in groups", async () => {
  const { fetch } = apiServerWith(apiService());
  const getJson = async (path: string, accept = "application/json") =>
    (await fetch(path, { headers: { accept } })).json();
  const groups = (await getJson("/apis")).groups.map(({ name }: { name: string }) => name);
  expect(groups).toEqual(expect.arrayContaining(["apps", "boats.example.com"]));
  expect((await getJson("/apis/boats.example.com")).preferredVersion).toEqual({
    groupVersion: "boats.example.com/v1",
    version: "v1",
  });
  expect(await getJson("/apis/boats.example.com/v1")).toEqual(resourceList);
  const aggregated = await getJson("/apis", "application/json;v=v2;g=apidiscovery.k8s.io;as=APIGroupDiscoveryList");
  expect(aggregated.items.at(-1)).toMatchObject({
    metadata: { name: "boats.example.com" },
    versions: [
      {
        version: "v1",
        freshness: "Current",
        resources: [
          { resource: "boats", scope: "Namespaced", shortNames: ["bt"], subresources: [{ subresource: "status" }] },
        ],
      },
    ],
  });
  const { paths } = await getJson("/openapi/v3");
  expect(Object.keys(paths)).toEqual(expect.arrayContaining(["apis/apps/v1", "apis/boats.example.com/v1"]));
});

test("an unreachable extension server does not affect other API groups", async () => {
  const { fetch } = apiServerWith(apiService({ service: { namespace: "harbour", name: "boats", port: 1 } }));
  const accept = "application/json;v=v2;g=apidiscovery.k8s.io;as=APIGroupDiscoveryList";
  const { items } = await (await fetch("/apis", { headers: { accept } })).json();
  expect(items.length).toBeGreaterThan(3);
  expect(items.at(-1).versions).toEqual([{ version: "v1", resources: [], freshness: "Stale" }]);
  expect((await fetch("/openapi/v3")).status).toBe(200);
  const response = await fetch("/apis/boats.example.com/v1/boats");
  expect(response.status).toBe(503);
  expect((await response.json()).message).toContain("connect: connection refused");
});

test("a missing Service yields 503, not 404", async () => {
  const { fetch, extensionOptions } = apiServerWith(apiService());
  extensionOptions.core.respond = () => {
    throw new StatusError(404, "NotFound", 'services "boats" not found');
  };
  const response = await fetch("/apis/boats.example.com/v1/namespaces/a/boats/tern");
  expect([response.status, (await response.json()).reason]).toEqual([503, "ServiceUnavailable"]);
});

test("OpenAPI v2 includes the extension's definitions without overriding built-in ones", async () => {
  const builtInDocument = await (await testServer().fetch("/openapi/v2")).json();
  const { fetch } = apiServerWith(apiService());
  const response = await fetch("/openapi/v2");
  const { definitions } = await response.json();
  const {
    "com.example.Boat": boatDefinition,
    "com.example.BoatList": boatListDefinition,
    [`${objectMetaName}_v2`]: extensionObjectMeta,
    ...rest
  } = definitions;
  expect(boatDefinition).toEqual({
    type: "object",
    description: "A boat.",
    properties: { metadata: { $ref: `#/definitions/${objectMetaName}_v2` }, sails: { type: "integer" } },
    "x-kubernetes-group-version-kind": [boatGvk],
  });
  expect(boatListDefinition).toEqual(swagger.definitions["com.example.BoatList"]);
  expect(extensionObjectMeta).toEqual(swagger.definitions[objectMetaName]);
  expect(rest).toEqual(builtInDocument.definitions);

  const headers = { "if-none-match": response.headers.get("etag") ?? "" };
  expect((await fetch("/openapi/v2", { headers })).status).toBe(304);
  const accept = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf";
  expect(await (await fetch("/openapi/v2", { headers: { accept } })).text()).toContain("com.example.Boat");
});

test("an extension server is not queried while unavailable, and is queried as soon as it recovers", async () => {
  const service = { ...apiService() };
  const { fetch } = apiServerWith(service);
  const accept = "application/json;v=v2;g=apidiscovery.k8s.io;as=APIGroupDiscoveryList";
  const discoverWithCondition = async (status: "True" | "False", lastTransitionTime: string) => {
    service.status = { conditions: [{ type: "Available", status, lastTransitionTime }] };
    const requestCountBefore = requestCount;
    const { items } = await (await fetch("/apis", { headers: { accept } })).json();
    const [{ freshness, resources }] = items.at(-1).versions;
    return [freshness, resources.length, requestCount - requestCountBefore];
  };
  expect(await discoverWithCondition("False", "2026-01-01T00:00:00Z")).toEqual(["Stale", 0, 0]);
  expect(await discoverWithCondition("True", "2026-01-01T00:00:01Z")).toEqual(["Current", 1, 1]);
  expect(await discoverWithCondition("True", "2026-01-01T00:00:01Z")).toEqual(["Current", 1, 0]);
  expect(await discoverWithCondition("False", "2026-01-01T00:00:02Z")).toEqual(["Stale", 1, 0]);
  expect(await discoverWithCondition("True", "2026-01-01T00:00:03Z")).toEqual(["Current", 1, 1]);
});

test("a request times out if the response body stalls", async () => {
  const { extensionOptions } = apiServerWith();
  const schedule: typeof realClock.schedule = (delayMs, callback) => realClock.schedule(delayMs / 10, callback);
  const withShortTimeouts = { ...extensionOptions, clock: { ...realClock, schedule } };
  await expect(fetchExtensionJson(withShortTimeouts, apiService(), "/stalls")).rejects.toThrow();
});

test("an APIService is Available only if its certificate is signed by the CA bundle and matches the Service name", async () => {
  const { extensionOptions } = apiServerWith();
  const check = (spec: Partial<APIService["spec"]>) => checkExtensionServer(extensionOptions, apiService(spec));
  expect(await check({})).toEqual({ status: "True", reason: "Passed", message: "all checks passed" });
  const failed = { status: "False", reason: "FailedDiscoveryCheck" };
  expect(await check({ caBundle: btoa(credentials.certificatePem) })).toMatchObject(failed);
  expect(await check({ service: { namespace: "other", name: "boats", port } })).toMatchObject(failed);
  const unverifiedSpec = {
    caBundle: "",
    insecureSkipTLSVerify: true,
    service: { namespace: "other", name: "boats", port },
  };
  expect(await check(unverifiedSpec)).toMatchObject({ status: "True" });
  expect(await check({ service: undefined })).toMatchObject({ status: "True", reason: "Local" });
});
