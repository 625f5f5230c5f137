import { afterAll, beforeAll, expect, test } from "bun:test";
import { BearerTokens, staticToken } from "../api/authentication/bearer_tokens.ts";
import { mastersAuthorizer } from "../api/authorization.ts";
import { createHttpHandler } from "../api/http/app.ts";
import { createAuthenticator } from "../api/http/authentication.ts";
import { createApiCore, type RunningApiCore } from "../api/registry/api_core.ts";
import { silentLog } from "../api/registry/cluster.test_support.ts";
import { createCachingJsonSerializer } from "../api/registry/storage/json_serializer.ts";
import { MemoryStore } from "../api/registry/storage/memory_store.test_support.ts";
import type { HttpListener } from "../env/http.ts";
import { realClock } from "../env/real/clock.ts";
import { realHttpClient } from "../env/real/http/client.ts";
import { realHttpRelay } from "../env/real/http/relay.ts";
import { realHttpServer } from "../env/real/http/server.ts";
import { realPki } from "../env/real/pki/pki.ts";
import { realRandom } from "../env/real/random.ts";
import { allKinds } from "../kinds/all.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import { KindRegistry } from "../kinds/registry.ts";
import { httpTransport } from "./http_transport.ts";
import type { Transport, TransportEvent } from "./transport.ts";

/** Tests the full stack: transport, TLS, HTTP, registry and an in-memory store. */
const token = "a-token-for-this-test";
const configMaps = { group: "", version: "v1", plural: "configmaps" };
const namespace = "default";
let core: RunningApiCore;
let listener: HttpListener;
let transport: Transport;
let unauthenticatedTransport: Transport;

beforeAll(async () => {
  const pki = realPki(realClock, realRandom);
  const ca = await pki.createCa("test-ca", 1);
  const certificate = await pki.issue(ca, {
    commonName: "kube-apiserver",
    ipAddresses: ["127.0.0.1"],
    usages: ["server"],
    validDays: 1,
  });
  const kinds = new KindRegistry(allKinds);
  core = createApiCore({
    store: new MemoryStore(),
    kinds,
    clock: realClock,
    random: realRandom,
    log: silentLog,
    serviceCidr: "10.43.0.0/16",
    nodePortRange: { first: 30000, last: 32767 },
  });
  const identity = { name: "admin", groups: ["system:masters"] };
  const handler = createHttpHandler({
    core,
    kinds,
    authenticate: createAuthenticator(
      new BearerTokens({
        staticTokens: () => [staticToken(token, identity)],
        verifiers: [],
        audiences: ["wherry"],
        clock: realClock,
      }),
    ),
    authorizer: mastersAuthorizer,
    kubelets: () => undefined,
    relay: realHttpRelay,
    random: realRandom,
    clock: realClock,
    log: silentLog,
    build: { version: "0.1.0" },
    serializeJson: createCachingJsonSerializer(),
  });
  const tls = { ...certificate, clientCaPem: ca.certificatePem };
  listener = await realHttpServer(silentLog).listen({ address: "127.0.0.1", port: 0, tls }, handler);
  const server = `https://127.0.0.1:${listener.port}`;
  const options = { http: realHttpClient, server, tls: { caPem: ca.certificatePem } };
  transport = httpTransport({ ...options, token });
  unauthenticatedTransport = httpTransport({ ...options, token: "not-the-token" });
  await transport.send({
    verb: "create",
    resource: { group: "", version: "v1", plural: "namespaces" },
    body: { metadata: { name: namespace } },
  });
});
afterAll(async () => {
  core.close();
  await listener.close(0);
});

async function expectStatusError(promise: Promise<unknown>): Promise<StatusError> {
  const error = await promise.then(
    () => new Error("expected the request to fail"),
    (reason: unknown) => reason,
  );
  if (!(error instanceof StatusError)) throw error;
  return error;
}

test("an object is created, read, patched, listed and deleted over TLS", async () => {
  const objectRef = { resource: configMaps, namespace, name: "a" };
  const body = { metadata: { name: "a" }, data: { x: "1" } };
  expect(await transport.send({ verb: "create", resource: configMaps, namespace, body })).toMatchObject({
    kind: "ConfigMap",
    metadata: { name: "a", namespace },
  });
  const patched = await transport.send({
    verb: "patch",
    ...objectRef,
    patchType: "application/merge-patch+json",
    body: { data: { y: "2" } },
  });
  expect(patched).toMatchObject({ data: { x: "1", y: "2" } });
  expect(await transport.send({ verb: "get", ...objectRef })).toEqual(patched);
  const query = { labelSelector: "none=such" };
  expect(await transport.send({ verb: "list", resource: configMaps, namespace, query })).toMatchObject({ items: [] });
  expect(
    await transport.send({ verb: "delete", ...objectRef, body: { propagationPolicy: "Background" } }),
  ).toMatchObject({
    kind: "Status",
    status: "Success",
    details: { name: "a" },
  });
});

test("an error response becomes the same StatusError that an in-process client gets", async () => {
  const error = await expectStatusError(transport.send({ verb: "get", resource: configMaps, namespace, name: "none" }));
  expect(error).toMatchObject({
    code: 404,
    reason: "NotFound",
    message: 'configmaps "none" not found',
    details: { name: "none", kind: "configmaps" },
  });
  const body = { metadata: { name: "Not_A_Name" } };
  const invalid = await expectStatusError(transport.send({ verb: "create", resource: configMaps, namespace, body }));
  expect(invalid.code).toBe(422);
  expect(invalid.details?.causes?.[0]?.field).toBe("metadata.name");
  expect((await expectStatusError(unauthenticatedTransport.send({ verb: "list", resource: configMaps }))).code).toBe(
    401,
  );
  const unknownResource = { group: "none", version: "v1", plural: "nothings" };
  expect((await expectStatusError(transport.send({ verb: "list", resource: unknownResource }))).reason).toBe(
    "NotFound",
  );
});

test("an unreachable server causes a 503 error with the server's URL", async () => {
  const unreachable = httpTransport({ http: realHttpClient, server: "https://127.0.0.1:1", token });
  const error = await expectStatusError(unreachable.send({ verb: "list", resource: configMaps }));
  expect(error.code).toBe(503);
  expect(error.message).toContain("https://127.0.0.1:1");
});

test("a watch yields events as they happen, and ends when it is aborted", async () => {
  const stop = new AbortController();
  const received: string[] = [];
  const firstEvent = Promise.withResolvers<void>();
  const watching = (async () => {
    const call = { resource: configMaps, namespace, query: { resourceVersion: "0" } };
    for await (const event of transport.watch(call, stop.signal)) {
      received.push(describeEvent(event));
      if (received.length === 1) firstEvent.resolve();
      if (received.length === 3) stop.abort();
    }
  })();
  const create = (name: string) =>
    transport.send({ verb: "create", resource: configMaps, namespace, body: { metadata: { name } } });
  await create("w1");
  await firstEvent.promise;
  await create("w2");
  await transport.send({ verb: "delete", resource: configMaps, namespace, name: "w1" });
  await watching;
  expect(received).toEqual(["ADDED w1", "ADDED w2", "DELETED w1"]);
});

test("a rejected watch throws its StatusError", async () => {
  const call = { resource: configMaps, namespace, query: { fieldSelector: "spec.none=1" } };
  const watch = transport.watch(call, new AbortController().signal)[Symbol.asyncIterator]();
  expect((await expectStatusError(Promise.resolve(watch.next()))).code).toBe(400);
});

function describeEvent({ type, object }: TransportEvent): string {
  // Safe cast: the watch is on ConfigMaps, which always have a name.
  const { metadata } = object as { metadata: { name: string } };
  return `${type} ${metadata.name}`;
}
