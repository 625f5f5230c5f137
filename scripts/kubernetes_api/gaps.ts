/** Compares Wherry's kinds with a Kubernetes release. Each difference is one line of text. */
import { TokenRequest } from "../../src/kinds/authentication/token_request.ts";
import { Scale } from "../../src/kinds/autoscaling/scale.ts";
import type { AnyKind } from "../../src/kinds/kind.ts";
import { omitsZero } from "../../src/kinds/machinery/omitted_zeroes.ts";
import { DeleteOptions, Status } from "../../src/kinds/meta/meta.ts";
import { Eviction } from "../../src/kinds/policy/eviction.ts";
import { type Field, fieldType, type Message, type Type } from "../../src/kinds/schema.ts";
import type { GoApi } from "./go_api.ts";
import type { GoField } from "./go_structs.ts";
import { type Property, type Published, type Route, scalarDefinitions } from "./published.ts";

export interface Gaps {
  /** Stable resources and subresources that Wherry does not serve. */
  readonly missingResources: string[];
  readonly missingFields: string[];
  /** Fields whose type, protobuf number, merge strategy or treatment of zero values differs. */
  readonly changedFields: string[];
  /** Resources and fields that Wherry serves and the release does not. They stay, so they are not gaps. */
  readonly removed: string[];
}

export function findGaps(kinds: readonly AnyKind[], published: Published): Gaps {
  const gaps: Gaps = { missingResources: [], missingFields: [], changedFields: [], removed: [] };
  compareResources(kinds, published.routes, gaps);
  for (const message of reachableMessages(kinds)) compareMessage(message, published, gaps);
  return gaps;
}

/** The part of `findGaps` that needs only k8s.io/api: kinds, fields and protobuf numbers. */
export function findGoGaps(kinds: readonly AnyKind[], { stableKinds, goStruct }: GoApi): Gaps {
  const gaps: Gaps = { missingResources: [], missingFields: [], changedFields: [], removed: [] };
  const messages = [...reachableMessages(kinds)];
  gaps.missingResources.push(...stableKinds().filter((kind) => !messages.some(({ name }) => name === kind)));
  for (const { name: message, fields } of messages.filter(({ name }) => name.startsWith("io.k8s.api."))) {
    const struct = goStruct(message);
    if (struct === undefined) gaps.removed.push(message);
    // The apiVersion and the kind have no number, and come from another module.
    for (const [name, { number }] of Object.entries(fields))
      if (struct?.has(name) === false && number.length > 0) gaps.removed.push(`${message}.${name}`);
    for (const [name, { type, number, gates }] of struct ?? []) {
      const [theirs, ours] = [number.join("."), fields[name]?.number.join(".")];
      const traits = [`type ${type}`, `protobuf ${theirs}`, ...gates.map((gate) => `gate ${gate}`)];
      if (ours === undefined) gaps.missingFields.push(`${message}.${name}: ${traits.join(", ")}`);
      else if (ours !== theirs)
        gaps.changedFields.push(`${message}.${name}: protobuf is "${theirs}", and "${ours}" in Wherry`);
    }
  }
  return gaps;
}

/** The resource that a route belongs to, such as "apps/v1 deployments/scale". */
export function resourceOf({ path }: Route): string {
  const [, apiVersion, rest = ""] = /^\/(?:api|apis(?=\/[^/]+\/v))\/((?:[^/]+\/)??v\d\w*)\/(.*)$/.exec(path) ?? [];
  const steps = rest.replace(/^watch\//, "").replace(/^namespaces\/\{namespace\}\//, "");
  return `${apiVersion} ${steps.replace(/\/\{\w+\}/g, "")}`;
}

function compareResources(kinds: readonly AnyKind[], routes: readonly Route[], gaps: Gaps): void {
  const served = new Map<string, string>();
  for (const { apiVersion, plural, kind, status, scale, subresources = [] } of kinds) {
    served.set(`${apiVersion} ${plural}`, kind);
    if (status) served.set(`${apiVersion} ${plural}/status`, kind);
    if (scale) served.set(`${apiVersion} ${plural}/scale`, "Scale");
    for (const subresource of subresources) served.set(`${apiVersion} ${plural}/${subresource.name}`, subresource.kind);
  }
  const published = new Map(routes.map((route) => [resourceOf(route), route.kind]));
  for (const [resource, kind] of published)
    if (served.get(resource) !== kind && !/v\d+(alpha|beta)\d+ /.test(resource))
      gaps.missingResources.push(`${resource} (${kind})`);
  gaps.removed.push(...[...served.keys()].filter((resource) => !published.has(resource)));
}

export function reachableMessages(kinds: readonly AnyKind[]): Set<Message> {
  const found = new Set<Message>();
  const visit = (type: Type): void => {
    if (type.type === "list") visit(type.item);
    if (type.type === "map") visit(type.value);
    if (type.type !== "message" || found.has(type)) return;
    found.add(type);
    for (const field of Object.values(type.fields)) visit(fieldType(field));
  };
  for (const { schema } of kinds) visit(schema);
  for (const message of [Scale, Status, DeleteOptions, Eviction, TokenRequest]) visit(message);
  return found;
}

function compareMessage(message: Message, published: Published, gaps: Gaps): void {
  const definition = published.definitions[message.name];
  if (definition === undefined) return void gaps.removed.push(message.name);
  const { properties = {}, required = [] } = definition;
  const struct = published.goStruct(message.name);
  if (message.mapType !== definition["x-kubernetes-map-type"])
    gaps.changedFields.push(`${message.name}: mapType is ${definition["x-kubernetes-map-type"]}`);
  for (const name of Object.keys(message.fields))
    if (properties[name] === undefined) gaps.removed.push(`${message.name}.${name}`);
  for (const [name, property] of Object.entries(properties)) {
    const go = struct?.get(name);
    const theirs = publishedTraits(property, required.includes(name), go);
    const field = message.fields[name];
    if (field === undefined) {
      const traits = Object.entries(theirs).flatMap(([trait, value]) => (value ? [`${trait} ${value}`] : []));
      const gates = (go?.gates ?? []).map((gate) => describeGate(gate, published));
      gaps.missingFields.push(`${message.name}.${name}: ${[...traits, ...gates].join(", ")}`);
      continue;
    }
    // Go omits an empty list here, but Wherry has to see it, because a client sends it to reset the managers.
    if (name === "managedFields") continue;
    const { disabledGate } = field.options;
    if (disabledGate !== undefined && published.gates.get(disabledGate)?.default !== false)
      gaps.changedFields.push(`${message.name}.${name}: dropped by Wherry, ${describeGate(disabledGate, published)}`);
    const ours = ownTraits(message, name, field);
    for (const [trait, value] of Object.entries(theirs))
      if (value !== ours[trait])
        gaps.changedFields.push(`${message.name}.${name}: ${trait} is "${value}", and "${ours[trait]}" in Wherry`);
  }
}

export function describeGate(name: string, { gates }: Published): string {
  const state = gates.get(name);
  if (state === undefined) return `gate ${name} (removed)`;
  return `gate ${name} (${state.preRelease} since ${state.version}, ${state.default ? "on" : "off"})`;
}

type Traits = Readonly<Record<string, string>>;

const hasZero = /^(string|bytes|boolean|int32|int64|double|list of .*|map of .*)$/;

function publishedTraits(property: Property, isRequired: boolean, go: GoField | undefined): Traits {
  const type = publishedType(property);
  const zeroes = go?.omitsEmpty && !go.type.startsWith("*") ? "omitted" : "kept";
  return {
    type,
    protobuf: go?.number.join(".") ?? "",
    ...(hasZero.test(type) && !isRequired && go !== undefined ? { zeroes } : {}),
    patchMergeKey: property["x-kubernetes-patch-merge-key"] ?? "",
    patchStrategy: property["x-kubernetes-patch-strategy"] ?? "",
    listType: property["x-kubernetes-list-type"] ?? "",
    listMapKeys: property["x-kubernetes-list-map-keys"]?.join(" ") ?? "",
    mapType: property["x-kubernetes-map-type"] ?? "",
  };
}

function ownTraits(message: Message, name: string, field: Field): Traits {
  const { patchMergeKey = "", patchStrategy = "", listType = "", listMapKeys = [], mapType = "" } = field.options;
  const type = fieldType(field);
  return {
    type: ownType(type),
    protobuf: field.number.join("."),
    zeroes: !field.required && omitsZero(message.name, name, type.type) ? "omitted" : "kept",
    patchMergeKey,
    patchStrategy,
    listType,
    listMapKeys: listMapKeys.join(" "),
    mapType,
  };
}

function publishedType({ type, format, $ref, items, additionalProperties }: Property): string {
  if ($ref !== undefined) {
    const name = $ref.slice("#/definitions/".length);
    return scalarDefinitions[name] ?? name;
  }
  if (items !== undefined) return `list of ${publishedType(items)}`;
  if (additionalProperties !== undefined) return `map of ${publishedType(additionalProperties)}`;
  if (type === "string") return format === "byte" ? "bytes" : "string";
  if (type === "integer") return format === "int64" ? "int64" : "int32";
  return type === "number" ? "double" : (type ?? "any");
}

function ownType(type: Type): string {
  if (type.type === "message") return type.name;
  if (type.type === "list") return `list of ${ownType(type.item)}`;
  return type.type === "map" ? `map of ${ownType(type.value)}` : type.type;
}
