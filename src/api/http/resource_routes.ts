import { scaleColumns } from "../../kinds/autoscaling/scale.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { selectedName } from "../../kinds/meta/field_selector.ts";
import { concatBytes } from "../../lib/bytes.ts";
import { stringifyJson } from "../../lib/json/text.ts";
import { isRecord } from "../../lib/record.ts";
import { authorize, type ResourceAttributes, withOwnNamespace } from "../authorization.ts";
import type { CoreEvent, CoreRequest, Identity } from "../core.ts";
import { subresourcesOf, verbsOf } from "./api_resources.ts";
import { decodeObject, decodePatch, readBody } from "./codec/body.ts";
import { compressResponse } from "./codec/compression.ts";
import { negotiate, notAcceptable, protobufType, type Representation } from "./codec/negotiate.ts";
import { prettyPrinted } from "./codec/pretty_json.ts";
import { encodeWatchFrame } from "./codec/protobuf_encoder.ts";
import { parseIncludeObject, toPartialObjectMetadata, toTable } from "./codec/table.ts";
import type { HttpContext, HttpOptions } from "./options.ts";
import type { ResourcePath } from "./request_info.ts";
import { buildResponse, methodNotAllowed, objectResponse, protobufResponse, streamResponse } from "./respond.ts";
import { encodeEventLine } from "./streams/event_lines.ts";
import { encodeList, type ItemList, isItemList, isLongList, listStream } from "./streams/list_stream.ts";
import { watchResponse } from "./streams/watch_stream.ts";

const encoder = new TextEncoder();
const lineEnd = encoder.encode("\n");

/** An authenticated request for a known resource. */
export interface ResourceRequest {
  readonly request: Request;
  readonly url: URL;
  readonly path: ResourcePath;
  readonly kind: AnyKind;
  readonly identity: Identity;
}

/** The kind that a path refers to, or undefined if the path is not served. */
export function kindOfPath(options: HttpOptions, path: ResourcePath): AnyKind | undefined {
  const kind = options.kinds.byResource(path.group, path.version, path.plural);
  if (!kind) return undefined;
  if (path.namespace !== undefined && !kind.namespaced) return undefined;
  // A namespaced object needs its namespace in the path. A list may span all namespaces.
  if (path.name !== undefined && kind.namespaced && path.namespace === undefined && !path.isLegacyWatch)
    return undefined;
  if (path.subresource !== undefined && !subresourcesOf(kind).some(({ name }) => name === path.subresource))
    return undefined;
  return kind;
}

/** Serves a request for a resource: reads the body, calls the ApiCore, and encodes the response. */
export async function serveResource(options: HttpContext, resource: ResourceRequest): Promise<Response> {
  const { request, url, path, kind, identity } = resource;
  const query = queryOf(url);
  const checkAccess = () => authorize(options.authorizer, attributesOf(path, request.method, query, identity));
  const supportedVerbs =
    path.subresource === undefined
      ? verbsOf(kind)
      : (subresourcesOf(kind).find(({ name }) => name === path.subresource)?.verbs ?? []);
  // Offer the Table format only for resources that support "get". The others, such as TokenReview and Eviction, are
  // never stored and have no table columns.
  const representation = negotiate(request.headers.get("accept"), {
    hasTable: supportedVerbs.includes("get"),
    isCustom: kind.custom !== undefined,
  });
  if (!representation) {
    checkAccess();
    throw notAcceptable(["application/json", "application/yaml", ...(kind.custom ? [] : [protobufType])]);
  }
  if (isWatch(request.method, path, query)) return serveWatch(options, resource, query, representation);

  const verb = verbOf(request.method, path);
  const isServed = verb !== undefined && supportedVerbs.includes(verb);
  // Authorize early, although the ApiCore authorizes every call too. This rejects an unauthorized client before its
  // body is read, and before a 405 response could reveal which verbs are supported.
  if (!isServed || (verb !== "get" && verb !== "list")) checkAccess();
  if (!isServed) throw methodNotAllowed();

  const { subresource, namespace, name } = path;
  const { format, as } = representation;
  const canUseCachedJson = format === "json" && as === "object" && options.serializeJson !== undefined;
  const result = await options.core.call({
    identity,
    verb,
    resource: { group: path.group, version: path.version, plural: path.plural },
    namespace,
    name,
    subresource,
    query,
    allowsStreaming: canUseCachedJson,
    userAgent: request.headers.get("user-agent")?.split("/")[0],
    ...(await bodyOf(options, resource, verb, query)),
  });
  if (canUseCachedJson && options.serializeJson) {
    const { object, remainingPages } = result;
    const listOptions = { includesTypeMeta: kind.custom !== undefined };
    if (isLongList(object, remainingPages !== undefined))
      return compressResponse(
        request,
        await prettyPrinted(
          url,
          streamResponse(listStream(object, options.serializeJson, listOptions, remainingPages), result.warnings),
        ),
      );
    const bytes = isItemList(object)
      ? encodeList(object, options.serializeJson, listOptions)
      : concatBytes([options.serializeJson(object), lineEnd]);
    const response = buildResponse({
      code: result.code,
      contentType: "application/json",
      bytes,
      warnings: result.warnings,
    });
    return compressResponse(request, await prettyPrinted(url, response));
  }
  const responseObject = toRepresentation(result.object, resource, options, query, representation);
  if (format === "protobuf")
    return compressResponse(request, protobufResponse(options.kinds, result.code, responseObject, result.warnings));
  return prettyPrinted(url, objectResponse(result.code, responseObject, format, result.warnings));
}

/**
 * Request bodies larger than this are decoded one at a time, because parsing blocks the event loop. Parsing a body of
 * this size takes a few milliseconds for JSON, and tens of milliseconds for YAML.
 */
const throttledBodyBytes = 64 * 1024;

async function bodyOf(
  options: HttpContext,
  { request, kind, path, identity }: ResourceRequest,
  verb: CoreRequest["verb"],
  query: Readonly<Record<string, string>>,
): Promise<Pick<CoreRequest, "body" | "decodeProblems" | "patchType">> {
  if (verb === "get" || verb === "list") return {};
  const body = await readBody(request);
  const isDeletion = verb === "delete" || verb === "deletecollection";
  if (isDeletion && body.length === 0) return { body: deleteOptionsOf(query) };
  const objectKind = subresourcesOf(kind).find(({ name }) => name === path.subresource)?.kind ?? kind.kind;
  const context = {
    kinds: options.kinds,
    contentType: request.headers.get("content-type"),
    expectedKind: isDeletion ? "DeleteOptions" : objectKind,
    findDuplicates: query.fieldValidation !== "Ignore" && !isDeletion,
  };
  if (body.length > throttledBodyBytes) await options.throttle.acquire(identity.name);
  if (verb === "patch") {
    const { value, problems, patchType } = decodePatch(body, context);
    return { body: value, decodeProblems: problems, patchType };
  }
  const { value, problems } = decodeObject(body, context);
  return { body: value, decodeProblems: problems };
}

/** Reads DeleteOptions from the query, for a DELETE without a body. */
function deleteOptionsOf(query: Readonly<Record<string, string>>): unknown {
  const options: Record<string, unknown> = {};
  if (query.gracePeriodSeconds !== undefined && query.gracePeriodSeconds !== "")
    options.gracePeriodSeconds = Number(query.gracePeriodSeconds);
  if (query.orphanDependents !== undefined) options.orphanDependents = isTrue(query.orphanDependents);
  if (query.propagationPolicy !== undefined) options.propagationPolicy = query.propagationPolicy;
  return Object.keys(options).length > 0 ? options : undefined;
}

function toRepresentation(
  object: unknown,
  { kind, path }: ResourceRequest,
  options: HttpOptions,
  query: Readonly<Record<string, string>>,
  { as, metaVersion }: Representation,
): unknown {
  if (as === "object") return kind.custom === undefined && isItemList(object) ? withoutItemTypeMeta(object) : object;
  if (as === "partial") return toPartialObjectMetadata(object, metaVersion);
  return toTable(object, path.subresource === "scale" ? scaleColumns : kind.columns, {
    includeObject: parseIncludeObject(query.includeObject),
    metaVersion,
    nowMs: options.clock.now(),
    includeColumnDefinitions: true,
  });
}

function withoutItemTypeMeta(list: ItemList): unknown {
  const withoutKind = ({ apiVersion: _, kind: __, ...item }: Readonly<Record<string, unknown>>) => item;
  return { ...list, items: list.items.map((item) => (isRecord(item) ? withoutKind(item) : item)) };
}

export function isWatch(method: string, path: ResourcePath, query: Readonly<Record<string, string>>): boolean {
  return method === "GET" && (path.isLegacyWatch || (isTrue(query.watch) && path.name === undefined));
}

function serveWatch(
  options: HttpOptions,
  { request, path, kind, identity }: ResourceRequest,
  query: Readonly<Record<string, string>>,
  { format, as, metaVersion }: Representation,
): Promise<Response> {
  if (path.subresource !== undefined || !verbsOf(kind).includes("watch")) throw methodNotAllowed();
  const { group, version, plural, namespace, name } = path;
  const nameSelector = name === undefined ? undefined : `metadata.name=${name}`;
  const fieldSelector = [query.fieldSelector, nameSelector]
    .filter((part) => part !== undefined && part !== "")
    .join(",");
  const includeObject = parseIncludeObject(query.includeObject);
  let isFirstEvent = true;
  const frame = (type: string, object: unknown) => encodeWatchFrame(options.kinds, type, object);
  const encode = (event: CoreEvent): Uint8Array => {
    if (format === "protobuf")
      return frame(event.type, as === "partial" ? toPartialObjectMetadata(event.object, metaVersion) : event.object);
    if (as === "object" && options.serializeJson) return encodeEventLine(event, options.serializeJson);
    let object = event.object;
    if (as === "partial") object = toPartialObjectMetadata(object, metaVersion);
    if (as === "table") {
      const nowMs = options.clock.now();
      object = toTable(object, kind.columns, {
        includeObject,
        metaVersion,
        nowMs,
        includeColumnDefinitions: isFirstEvent,
      });
      isFirstEvent = false;
    }
    return encoder.encode(`${stringifyJson({ type: event.type, object })}\n`);
  };
  return watchResponse({
    clock: options.clock,
    log: options.log,
    timeoutSeconds: secondsOf(query.timeoutSeconds),
    disconnectSignal: request.signal,
    warnings: kind.deprecationWarning ? [kind.deprecationWarning] : [],
    start: (signal, onDropped) =>
      options.core.watch(
        {
          identity,
          resource: { group, version, plural },
          namespace,
          query: fieldSelector === "" ? query : { ...query, fieldSelector },
          onDropped,
        },
        signal,
      ),
    encode,
    ...(format === "protobuf"
      ? { contentType: `${protobufType};stream=watch`, encodeError: (status) => frame("ERROR", status) }
      : {}),
  });
}

/** The authorization attributes of a resource request. */
export function attributesOf(
  path: ResourcePath,
  method: string,
  query: Readonly<Record<string, string>>,
  identity: Identity,
): ResourceAttributes {
  const { group, plural, subresource, namespace, name } = path;
  const isRead = method === "GET" || method === "HEAD";
  const verb =
    isRead && (path.isLegacyWatch || (name === undefined && isTrue(query.watch))) ? "watch" : verbOf(method, path);
  const { fieldSelector } = query;
  const objectName = name === undefined && isRead && fieldSelector ? selectedName(fieldSelector) : name;
  return withOwnNamespace({
    identity,
    verb: verb ?? method.toLowerCase(),
    group,
    resource: plural,
    subresource,
    namespace,
    name: objectName,
  });
}

function verbOf(method: string, { name, subresource }: ResourcePath): CoreRequest["verb"] | undefined {
  const hasName = name !== undefined;
  switch (method) {
    case "GET":
    case "HEAD":
      return hasName ? "get" : "list";
    case "POST":
      return hasName && subresource === undefined ? undefined : "create";
    case "PUT":
      return hasName ? "update" : undefined;
    case "PATCH":
      return hasName ? "patch" : undefined;
    case "DELETE":
      return hasName ? "delete" : "deletecollection";
    default:
      return undefined;
  }
}

/** Returns the URL's query parameters. If a parameter is repeated, the first value is used, as in Kubernetes. */
export function queryOf(url: URL): Record<string, string> {
  const query: Record<string, string> = {};
  // Fast path: most requests have no query, and creating `searchParams` makes a GET about 5% slower.
  if (url.search === "") return query;
  for (const [name, value] of url.searchParams) if (!Object.hasOwn(query, name)) query[name] = value;
  return query;
}

/** Like Go's strconv.ParseBool, except that a parameter without a value is true. */
export function isTrue(value: string | undefined): boolean {
  return value === "" || value === "1" || value === "t" || value === "T" || /^true$/i.test(value ?? "");
}

function secondsOf(value: string | undefined): number | undefined {
  const seconds = Number(value);
  return value !== undefined && value !== "" && Number.isInteger(seconds) && seconds > 0 ? seconds : undefined;
}
