import { describe, expect, test } from "bun:test";
import { notifyWritten, setResponseAborter } from "../../env/http.ts";
import type { Log } from "../../env/log.ts";
import { badRequest, notFound, StatusError } from "../../kinds/meta/status_error.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { silentLog } from "../registry/cluster.test_support.ts";
import { createCachingJsonSerializer } from "../registry/storage/json_serializer.ts";
import { pod, testServer, token, until } from "./http.test_support.ts";

const podsPath = "/api/v1/namespaces/default/pods";
const jsonHeaders = { "content-type": "application/json" };
const tableHeaders = { accept: "application/json;as=Table;v=v1;g=meta.k8s.io,application/json" };

describe("authentication", () => {
  test("anonymous clients can read only health and version", async () => {
    const server = testServer();
    for (const path of ["/livez", "/readyz", "/healthz", "/version"])
      expect((await server.fetchWithoutCredentials(path)).status).toBe(200);
    for (const path of ["/api", "/apis", podsPath, "/metrics", "/openapi/v2", "/openapi/v3", "/nothing"]) {
      const response = await server.fetchWithoutCredentials(path);
      expect(response.status).toBe(401);
      expect(await response.json()).toMatchObject({ kind: "Status", reason: "Unauthorized", code: 401 });
    }
    expect(server.core.calls).toEqual([]);
  });

  test("an invalid token is rejected even if the path needs no credentials", async () => {
    const server = testServer();
    for (const authorization of [`Bearer ${token}x`, "Bearer", "Basic abc"])
      expect((await server.fetchWithoutCredentials("/livez", { headers: { authorization } })).status).toBe(401);
  });

  test("a client certificate specifies the user and its groups", async () => {
    const server = testServer();
    const peer = { address: "::1", certificate: { commonName: "ann", organizations: ["devs"] } };
    await server.handler.fetch(new Request(`https://localhost${podsPath}`), peer);
    expect(server.core.lastCall.identity).toEqual({ name: "ann", groups: ["devs", "system:authenticated"] });
  });
});

describe("verbs", () => {
  test.each([
    ["GET", podsPath, "list", undefined],
    ["GET", `${podsPath}/a`, "get", undefined],
    ["POST", podsPath, "create", undefined],
    ["PUT", `${podsPath}/a`, "update", undefined],
    ["DELETE", `${podsPath}/a`, "delete", undefined],
    ["DELETE", podsPath, "deletecollection", undefined],
    ["GET", `${podsPath}/a/status`, "get", "status"],
    ["POST", `${podsPath}/a/binding`, "create", "binding"],
  ])("%s %s maps to the verb %s", async (method, path, verb, subresource) => {
    const server = testServer();
    const init = method === "POST" || method === "PUT" ? { method, body: "{}", headers: jsonHeaders } : { method };
    expect((await server.fetch(path, init)).status).toBe(200);
    expect(server.core.lastCall).toMatchObject({
      verb,
      subresource,
      namespace: "default",
      resource: { group: "", version: "v1", plural: "pods" },
    });
  });

  test("a patch request's patch type, query and user agent reach the API core", async () => {
    const server = testServer();
    await server.fetch(`${podsPath}/a?dryRun=All&fieldManager=me`, {
      method: "PATCH",
      body: '{"spec":null}',
      headers: { "content-type": "application/merge-patch+json", "user-agent": "kubectl/v1.35.2 (linux/amd64)" },
    });
    expect(server.core.lastCall).toMatchObject({
      verb: "patch",
      patchType: "application/merge-patch+json",
      body: { spec: null },
      query: { dryRun: "All", fieldManager: "me" },
      userAgent: "kubectl",
    });
  });

  test("an unsupported method gets 405, and an unknown path gets a plain-text 404", async () => {
    const server = testServer();
    expect((await server.fetch("/api/v1/namespaces/default/bindings")).status).toBe(405);
    expect((await server.fetch(`${podsPath}/a`, { method: "POST", body: "{}", headers: jsonHeaders })).status).toBe(
      405,
    );
    for (const path of ["/api/v1/nothing", "/api/v2/pods", "/api/v1/pods/a", `${podsPath}/a/nothing`, "/else"]) {
      const response = await server.fetch(path);
      expect(response.status).toBe(404);
      expect(await response.text()).toBe("404 page not found\n");
    }
  });

  test("a delete takes its options from the body, or otherwise from the query", async () => {
    const server = testServer();
    await server.fetch(`${podsPath}/a?gracePeriodSeconds=0&propagationPolicy=Orphan`, { method: "DELETE" });
    expect(server.core.lastCall.body).toEqual({ gracePeriodSeconds: 0, propagationPolicy: "Orphan" });
    await server.fetch(`${podsPath}/a?gracePeriodSeconds=5`, {
      method: "DELETE",
      headers: jsonHeaders,
      body: '{"propagationPolicy":"Background"}',
    });
    expect(server.core.lastCall.body).toEqual({ propagationPolicy: "Background" });
  });
});

describe("bodies", () => {
  const post = (body: BodyInit, contentType = "application/json", query = "") =>
    [`${podsPath}${query}`, { method: "POST", body, headers: { "content-type": contentType } }] as const;

  test("malformed JSON, YAML and protobuf are rejected with Kubernetes' messages", async () => {
    const server = testServer();
    const message = async (...request: readonly [string, RequestInit]) => {
      const response = await server.fetch(...request);
      expect(response.status).toBe(400);
      return (await response.json()).message;
    };
    expect(await message(...post("{bad"))).toBe(
      "the object provided is unrecognized (must be of type Pod): couldn't get version/kind; json parse error: invalid character 'b' looking for beginning of object key string ({bad)",
    );
    expect(await message(...post("a: [b", "application/yaml"))).toContain(
      "error converting YAML to JSON: yaml: line 1",
    );
    expect(await message(...post("k8s", "application/vnd.kubernetes.protobuf"))).toContain("must be of type Pod");
    expect(server.core.calls).toEqual([]);
  });

  test("bodies nested deeply enough to overflow the stack are rejected", async () => {
    const server = testServer();
    const unclosedNesting = "[".repeat(100_000);
    const closedNesting = unclosedNesting + "]".repeat(100_000);
    for (const request of [
      post(unclosedNesting),
      post(closedNesting, "application/json", "?fieldValidation=Ignore"),
      post(unclosedNesting, "application/yaml"),
      post(closedNesting, "application/yaml"),
    ])
      expect((await server.fetch(...request)).status).toBe(400);
    expect(server.core.calls).toEqual([]);
    // The timeout is generous, because parsing takes half a second even on an idle host.
  }, 120_000);

  test("a YAML body with very many errors on one line is rejected quickly", async () => {
    const server = testServer();
    // This would take minutes if the parser built a source excerpt for each error.
    expect((await server.fetch(...post("&a ".repeat(200_000), "application/yaml"))).status).toBe(400);
  }, 120_000);

  test("a 4 MB body is rejected with 413, with or without Content-Length", async () => {
    const server = testServer();
    const large = new Uint8Array(4_000_000);
    const [path, init] = post(large);
    const response = await server.fetch(path, init);
    expect(response.status).toBe(413);
    expect(await response.json()).toMatchObject({ reason: "RequestEntityTooLarge" });
    const stream = new ReadableStream({
      pull(controller) {
        controller.enqueue(new Uint8Array(100_000));
      },
    });
    const chunked: RequestInit & { duplex: "half" } = {
      method: "POST",
      body: stream,
      headers: jsonHeaders,
      duplex: "half",
    };
    expect((await server.fetch(path, chunked)).status).toBe(413);
    expect(server.core.calls).toEqual([]);
  });

  test("an unknown media type gets 415 with the accepted types", async () => {
    const server = testServer();
    expect((await server.fetch(...post("x", "text/plain"))).status).toBe(415);
    const patch = { method: "PATCH", body: "{}", headers: { "content-type": "application/json" } };
    const response = await server.fetch(`${podsPath}/a`, patch);
    expect(response.status).toBe(415);
    expect((await response.json()).message).toContain("application/strategic-merge-patch+json");
  });

  test("YAML is parsed as in Kubernetes, and duplicate keys are passed on for strict validation", async () => {
    const server = testServer();
    await server.fetch(
      ...post("a: yes\nd: 2026-01-01\nm: &x {k: 1}\nw:\n  <<: *x\n  b: 1\n  b: 2\n", "application/yaml"),
    );
    expect(server.core.lastCall.body).toEqual({ a: true, d: "2026-01-01", m: { k: 1 }, w: { k: 1, b: 2 } });
    expect(server.core.lastCall.decodeProblems).toEqual(['line 7: key "b" already set in map']);
    await server.fetch(...post('{"a":{"b":1,"b":2}}'));
    expect(server.core.lastCall.decodeProblems).toEqual(['duplicate field "a.b"']);
    await server.fetch(...post('{"a":{"b":1,"b":2}}', "application/json", "?fieldValidation=Ignore"));
    expect(server.core.lastCall.decodeProblems).toEqual([]);
  });
});

describe("responses", () => {
  test("errors are Statuses with their code, details and Retry-After", async () => {
    const server = testServer();
    server.core.respond = () => {
      throw notFound({ group: "", plural: "pods" }, "a");
    };
    const response = await server.fetch(`${podsPath}/a`);
    expect(response.status).toBe(404);
    expect(await response.json()).toEqual({
      kind: "Status",
      apiVersion: "v1",
      metadata: {},
      status: "Failure",
      message: 'pods "a" not found',
      reason: "NotFound",
      details: { name: "a", kind: "pods" },
      code: 404,
    });
    server.core.respond = () => {
      throw new StatusError(429, "TooManyRequests", "later", { retryAfterSeconds: 3 });
    };
    expect((await server.fetch(`${podsPath}/a`)).headers.get("retry-after")).toBe("3");
  });

  test("an unexpected error becomes a 500 that reveals no details", async () => {
    const server = testServer();
    server.core.respond = () => {
      throw new TypeError("undefined is not a secret");
    };
    const response = await server.fetch(`${podsPath}/a`);
    expect(response.status).toBe(500);
    expect(await response.text()).not.toContain("secret");
  });

  test("the response has the status code and the warnings that the API core returned", async () => {
    const server = testServer();
    server.core.respond = () => ({ code: 201, object: pod("a"), warnings: ['unknown field "x"', "second\nline"] });
    const response = await server.fetch(podsPath, { method: "POST", body: "{}", headers: jsonHeaders });
    expect(response.status).toBe(201);
    expect(response.headers.get("warning")).toBe('299 - "unknown field \\"x\\"", 299 - "second line"');
  });

  test("every JSON response is one line, or indented with pretty=true", async () => {
    const list = { kind: "PodList", apiVersion: "v1", metadata: { resourceVersion: "9" }, items: [pod("a")] };
    for (const server of [testServer(), testServer({ serializeJson: createCachingJsonSerializer() })]) {
      server.core.respond = ({ verb, name }) => {
        if (name === "none") throw new StatusError(404, "NotFound", "gone");
        return { code: 200, object: verb === "list" ? list : pod("a"), warnings: [] };
      };
      for (const path of [
        podsPath,
        `${podsPath}/a`,
        `${podsPath}/none`,
        "/api",
        "/apis",
        "/apis/apps",
        "/apis/apps/v1",
        "/",
      ]) {
        const text = await (await server.fetch(path, { headers: { "user-agent": "curl/8.5.0" } })).text();
        expect(text, path).toBe(`${JSON.stringify(JSON.parse(text))}\n`);
        const prettyText = await (await server.fetch(`${path}?pretty=true`)).text();
        expect(prettyText, path).toBe(JSON.stringify(JSON.parse(text), null, 2));
      }
      expect(await (await server.fetch("/version")).text()).toContain('\n  "gitVersion": "v1.');
    }
  });

  test("a table has the kind's columns and one row per object, with only metadata by default", async () => {
    const server = testServer();
    const list = {
      kind: "PodList",
      apiVersion: "v1",
      metadata: { resourceVersion: "9", continue: "c" },
      items: [pod("a")],
    };
    server.core.respond = () => ({ code: 200, object: list, warnings: [] });
    const defaultTable = await (await server.fetch(podsPath, { headers: tableHeaders })).json();
    expect(defaultTable).toMatchObject({
      kind: "Table",
      apiVersion: "meta.k8s.io/v1",
      metadata: { resourceVersion: "9", continue: "c" },
      rows: [{ object: { kind: "PartialObjectMetadata", metadata: { name: "a" } } }],
    });
    expect(defaultTable.columnDefinitions[0]).toMatchObject({
      name: "Name",
      format: "name",
      type: "string",
      priority: 0,
    });
    expect(defaultTable.rows[0].cells).toHaveLength(defaultTable.columnDefinitions.length);
    expect(defaultTable.rows[0].object.spec).toBeUndefined();
    const withObjects = await (
      await server.fetch(`${podsPath}?includeObject=Object`, { headers: tableHeaders })
    ).json();
    expect(withObjects.rows[0].object.spec).toBeDefined();
    const withoutObjects = await (
      await server.fetch(`${podsPath}?includeObject=None`, { headers: tableHeaders })
    ).json();
    expect(withoutObjects.rows[0].object).toBeUndefined();
    expect((await server.fetch(`${podsPath}?includeObject=All`, { headers: tableHeaders })).status).toBe(400);
  });

  test("a Scale has different table columns than its parent resource", async () => {
    const server = testServer();
    const scale = { kind: "Scale", metadata: { name: "web" }, spec: { replicas: 3 }, status: { replicas: 2 } };
    server.core.respond = () => ({ code: 200, object: scale, warnings: [] });
    const path = "/apis/apps/v1/namespaces/default/deployments/web/scale";
    const { columnDefinitions, rows } = await (await server.fetch(path, { headers: tableHeaders })).json();
    expect(columnDefinitions.map(({ name }: { name: string }) => name)).toEqual([
      "Name",
      "Desired",
      "Available",
      "Age",
    ]);
    expect(rows[0].cells.slice(0, 3)).toEqual(["web", 3, 2]);
  });

  test("an unsupported Accept header gets 406, but only after authorization", async () => {
    const path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
    const accept = "application/json;as=Table;v=v1;g=meta.k8s.io";
    const init = { method: "POST", body: "{}", headers: { ...jsonHeaders, accept } };
    const review = await testServer().fetch(path, init);
    expect([review.status, (await review.json()).reason]).toEqual([406, "NotAcceptable"]);
    const authorizer = { decide: () => ({ allowed: false }), rulesOf: () => ({ rules: [], problems: [] }) };
    const denyingServer = testServer({ authorizer, authenticate: () => ({ name: "ann", groups: [] }) });
    expect((await denyingServer.fetch(path, init)).status).toBe(403);
  });

  test("partial objects and YAML are served on request", async () => {
    const server = testServer();
    server.core.respond = () => ({ code: 200, object: pod("yes"), warnings: [] });
    const accept = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1";
    const partial = await (await server.fetch(`${podsPath}/yes`, { headers: { accept } })).json();
    expect(Object.keys(partial)).toEqual(["kind", "apiVersion", "metadata"]);
    const yaml = await server.fetch(`${podsPath}/yes`, { headers: { accept: "application/yaml" } });
    expect(yaml.headers.get("content-type")).toBe("application/yaml");
    expect(await yaml.text()).toContain('name: "yes"');
  });
});

describe("watches", () => {
  const readEvents = async (response: Response) =>
    (await response.text())
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));

  test("events are JSON lines, and an error during the watch is the last event", async () => {
    const server = testServer();
    server.core.events = async function* () {
      yield { type: "ADDED", object: pod("a") };
      throw new StatusError(410, "Expired", "too old resource version: 1 (9)");
    };
    const response = await server.fetch(`${podsPath}?watch=true&resourceVersion=1`);
    expect(response.status).toBe(200);
    expect(await readEvents(response)).toMatchObject([
      { type: "ADDED", object: { metadata: { name: "a" } } },
      { type: "ERROR", object: { kind: "Status", code: 410, reason: "Expired" } },
    ]);
  });

  test("a bad request gets an HTTP status, not an event", async () => {
    const server = testServer();
    // biome-ignore lint/correctness/useYield: this watch fails before its first event.
    server.core.events = async function* () {
      throw badRequest("field label not supported: x");
    };
    expect((await server.fetch(`${podsPath}?watch=1&fieldSelector=x=y`)).status).toBe(400);
    server.core.events = () => {
      throw badRequest("at once");
    };
    expect((await server.fetch(`${podsPath}?watch=1`)).status).toBe(400);
  });

  test("an expired resourceVersion is reported as an ERROR event with HTTP 200, even if no event preceded it", async () => {
    const server = testServer();
    // biome-ignore lint/correctness/useYield: this watch fails before its first event.
    server.core.events = async function* () {
      throw new StatusError(410, "Expired", "too old resource version: 1 (9)");
    };
    const response = await server.fetch(`${podsPath}?watch=true&resourceVersion=1`);
    expect(response.status).toBe(200);
    expect(await readEvents(response)).toMatchObject([{ type: "ERROR", object: { code: 410, reason: "Expired" } }]);
  });

  test("a WebSocket watch sends each event as a text frame, and an invalid request gets an HTTP error", async () => {
    const server = testServer();
    server.core.events = async function* () {
      yield { type: "ADDED", object: pod("a") };
      yield { type: "DELETED", object: pod("a") };
    };
    // Dashboards request this subprotocol. It has no effect on a watch, but the server echoes it.
    const protocol = "base64.binary.k8s.io";
    const result = await server.upgrade(`${podsPath}?watch=1`, { "sec-websocket-protocol": protocol });
    if (!("protocol" in result)) throw new Error("the upgrade was rejected");
    const frames: { type: string; object: { kind: string } }[] = [];
    const send = async (frame: Uint8Array) => void frames.push(JSON.parse(new TextDecoder().decode(frame)));
    const closed = Promise.withResolvers<number>();
    const connection = { protocol, send, messages: (async function* () {})(), close: closed.resolve };
    await result.serve(connection);
    expect([result.protocol, result.sendsText]).toEqual([protocol, true]);
    expect(frames.map(({ type, object }) => `${type} ${object.kind}`)).toEqual(["ADDED Pod", "DELETED Pod"]);
    expect(await closed.promise).toBe(1000);
    const rejected = await server.upgrade(`${podsPath}/a/status?watch=1`);
    expect(rejected instanceof Response && rejected.status).toBe(400);
  });

  test("a watcher that fell behind is disconnected unless it reads its queued events within 30 seconds", async () => {
    const clock = new VirtualClock();
    const server = testServer({ clock });
    server.core.events = (signal) => ({
      async *[Symbol.asyncIterator]() {
        await new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve(), { once: true }));
      },
    });
    let disconnects = 0;
    const watch = async () => {
      const response = await clock.complete(server.fetch(`${podsPath}?watch=true`), 1000);
      setResponseAborter(response, () => disconnects++);
      return response;
    };
    await watch();
    await clock.advance(60_000);
    expect(disconnects).toBe(0);
    server.core.watches[0]?.request.onDropped?.();
    await clock.advance(29_000);
    expect(disconnects).toBe(0);
    await clock.advance(2000);
    expect(disconnects).toBe(1);
    const drainedWatch = await watch();
    server.core.watches[1]?.request.onDropped?.();
    notifyWritten(drainedWatch);
    await clock.advance(60_000);
    expect(disconnects).toBe(1);
  });

  test("headers are sent before the first event, and a client disconnect ends the core's watch", async () => {
    const server = testServer();
    let ended = false;
    server.core.events = async function* (signal) {
      await new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve(), { once: true }));
      ended = true;
      yield* [];
    };
    const response = await server.fetch(`${podsPath}?watch=true`);
    expect(response.status).toBe(200);
    await response.body?.cancel();
    await until(() => ended, "the watch ends");
  });

  test("no error is logged if a client disconnects while waiting for an event", async () => {
    const errors: string[] = [];
    const log: Log = { ...silentLog, error: (message) => void errors.push(message), with: () => log };
    const server = testServer({ log });
    let ended = false;
    server.core.events = async function* (signal) {
      await new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve(), { once: true }));
      ended = true;
      yield* [];
    };
    const reader = (await server.fetch(`${podsPath}?watch=true`)).body?.getReader();
    const pendingRead = reader?.read();
    await reader?.cancel();
    expect((await pendingRead)?.done).toBe(true);
    await until(() => ended, "the watch ends");
    // The watch's cleanup finishes within a few microtasks.
    for (let turn = 0; turn < 10; turn++) await Promise.resolve();
    expect(errors).toEqual([]);
  });

  test("events are read from the core only as fast as the client reads them", async () => {
    const server = testServer();
    let produced = 0;
    server.core.events = async function* () {
      for (;;) {
        produced++;
        yield { type: "ADDED" as const, object: pod(`p${produced}`) };
      }
    };
    const response = await server.fetch(`${podsPath}?watch=true`);
    const reader = response.body?.getReader();
    await reader?.read();
    await reader?.read();
    expect(produced).toBeLessThanOrEqual(3);
    await reader?.cancel();
  });

  test("timeoutSeconds ends the watch", async () => {
    const server = testServer();
    server.core.events = async function* (signal) {
      await new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve(), { once: true }));
      yield* [];
    };
    const response = await server.fetch(`${podsPath}?watch=true&timeoutSeconds=1`);
    expect(await response.text()).toBe("");
  });

  test("only the first event of a watch in Table format has column definitions", async () => {
    const server = testServer();
    server.core.events = async function* () {
      yield { type: "ADDED", object: pod("a") };
      yield { type: "MODIFIED", object: pod("a") };
    };
    const [first, second] = await readEvents(await server.fetch(`${podsPath}?watch=true`, { headers: tableHeaders }));
    expect(first.object.columnDefinitions.length).toBeGreaterThan(1);
    expect(second.object.columnDefinitions).toBeNull();
    expect(second.object.rows).toHaveLength(1);
  });

  test("the legacy path watches one object by its name", async () => {
    const server = testServer();
    await server.fetch("/api/v1/watch/namespaces/default/pods/a");
    expect(server.core.watches[0]?.request).toMatchObject({
      namespace: "default",
      query: { fieldSelector: "metadata.name=a" },
    });
  });
});
