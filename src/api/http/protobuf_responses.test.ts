import { expect, test } from "bun:test";
import { podKind } from "../../kinds/core/pod.ts";
import { ListMeta, Status } from "../../kinds/meta/meta.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { bytes, list, type Message, message, optional, string } from "../../kinds/schema.ts";
import { negotiate, protobufType } from "./codec/negotiate.ts";
import { decodeMessage, readEnvelope } from "./codec/protobuf.ts";
import { testServer } from "./http.test_support.ts";

const pods = "/api/v1/namespaces/default/pods";
const headers = { accept: protobufType };
const content = { metadata: { name: "web" }, spec: { priority: -5 } };
const pod = { apiVersion: "v1", kind: "Pod", ...content };

function decode(schema: Message, body: Uint8Array): unknown {
  const { raw, kind } = readEnvelope(body);
  return { kind, ...decodeMessage(schema, raw) };
}

test("a client that accepts only protobuf gets objects, lists and errors as protobuf", async () => {
  const server = testServer();
  const get = async (path: string, schema: Message) => {
    const response = await server.fetch(path, { headers });
    expect(response.headers.get("content-type")).toBe(protobufType);
    return decode(schema, await response.bytes());
  };
  server.core.respond = () => ({ code: 200, object: pod, warnings: [] });
  expect(await get(`${pods}/web`, podKind.schema)).toEqual({ kind: "Pod", ...content });
  const metadata = { resourceVersion: "7" };
  const object = { apiVersion: "v1", kind: "PodList", metadata, items: [pod] };
  server.core.respond = () => ({ code: 200, object, warnings: [] });
  const podList = message("PodList", { metadata: optional(1, ListMeta), items: optional(2, list(podKind.schema)) });
  expect(await get(pods, podList)).toEqual({ kind: "PodList", metadata, items: [content] });
  server.core.respond = () => {
    throw new StatusError(404, "NotFound", "no such pod");
  };
  expect(await get(`${pods}/web`, Status)).toMatchObject({ kind: "Status", code: 404, reason: "NotFound" });
});

test("a protobuf watch sends each event, including a final error, as a length-prefixed frame", async () => {
  const server = testServer();
  server.core.events = async function* () {
    yield { type: "ADDED", object: pod };
    throw new StatusError(410, "Expired", "too old");
  };
  const response = await server.fetch(`${pods}?watch=1`, { headers });
  expect(response.headers.get("content-type")).toBe(`${protobufType};stream=watch`);
  const body = Buffer.from(await response.bytes());
  const extension = message("RawExtension", { raw: optional(1, bytes) });
  const frame = message("WatchEvent", { type: optional(1, string), object: optional(2, extension) });
  const events: unknown[] = [];
  for (let at = 0; at < body.length; at += 4 + body.readUInt32BE(at)) {
    const { type, object } = decodeMessage(frame, body.subarray(at + 4, at + 4 + body.readUInt32BE(at)));
    events.push([type, readEnvelope(Uint8Array.fromBase64(Object(object).raw)).kind]);
  }
  expect(events).toEqual([
    ["ADDED", "Pod"],
    ["ERROR", "Status"],
  ]);
});

test("protobuf is offered for a custom resource only if the client requests PartialObjectMetadata", () => {
  expect(negotiate(protobufType, { isCustom: true })).toBeUndefined();
  expect(negotiate(`${protobufType};as=PartialObjectMetadata;g=meta.k8s.io;v=v1`, { isCustom: true })?.format).toBe(
    "protobuf",
  );
});
