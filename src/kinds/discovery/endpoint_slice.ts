import { ipFamily } from "../../lib/ip.ts";
import { ObjectReference } from "../core/reference.ts";
import { checkNonSpecialIp } from "../core/service/validation.ts";
import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn, truncatedList } from "../machinery/columns.ts";
import { dnsSubdomainProblems, labelValueProblems, type NameCheck } from "../machinery/names.ts";
import {
  checkDnsLabel,
  checkImmutable,
  checkName,
  checkOneOf,
  checkPortNumber,
  checkQualifiedName,
  type Errors,
  protocols,
  tooManyItemsError,
} from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { validateLabels } from "../meta/metadata_validation.ts";
import { duplicateValue, invalidValue, requiredValue } from "../meta/status_error.ts";
import { boolean, type Infer, int32, list, map, message, optional, required, string } from "../schema.ts";

export const EndpointConditions = message("io.k8s.api.discovery.v1.EndpointConditions", {
  ready: optional(1, boolean),
  serving: optional(2, boolean),
  terminating: optional(3, boolean),
});
export type EndpointConditions = Infer<typeof EndpointConditions>;

export const ForNode = message("io.k8s.api.discovery.v1.ForNode", {
  name: required(1, string),
});
export type ForNode = Infer<typeof ForNode>;

export const ForZone = message("io.k8s.api.discovery.v1.ForZone", {
  name: required(1, string),
});
export type ForZone = Infer<typeof ForZone>;

export const EndpointHints = message("io.k8s.api.discovery.v1.EndpointHints", {
  forNodes: optional(2, list(ForNode), { listType: "atomic" }),
  forZones: optional(1, list(ForZone), { listType: "atomic" }),
});
export type EndpointHints = Infer<typeof EndpointHints>;

export const Endpoint = message("io.k8s.api.discovery.v1.Endpoint", {
  addresses: required(1, list(string), { listType: "set" }),
  conditions: optional(2, EndpointConditions),
  deprecatedTopology: optional(5, map(string)),
  hints: optional(8, EndpointHints),
  hostname: optional(3, string),
  nodeName: optional(6, string),
  targetRef: optional(4, ObjectReference),
  zone: optional(7, string),
});
export type Endpoint = Infer<typeof Endpoint>;

export const EndpointPort = message(
  "io.k8s.api.discovery.v1.EndpointPort",
  {
    appProtocol: optional(4, string),
    name: optional(1, string),
    port: optional(3, int32),
    protocol: optional(2, string),
  },
  { mapType: "atomic" },
);
export type EndpointPort = Infer<typeof EndpointPort>;

export const EndpointSlice = message("io.k8s.api.discovery.v1.EndpointSlice", {
  addressType: required(4, string),
  apiVersion: optional([], string),
  endpoints: required(2, list(Endpoint), { listType: "atomic" }),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  ports: optional(3, list(EndpointPort), { listType: "atomic" }),
});
export type EndpointSlice = Infer<typeof EndpointSlice>;

const maxEndpoints = 1000;
const maxAddresses = 100;
const maxPorts = 20_000;
const maxHints = 8;
const maxTopologyLabels = 16;

function validateSlice({ addressType, endpoints, ports = [] }: EndpointSlice): Errors {
  const errors = checkOneOf(addressType, ["FQDN", "IPv4", "IPv6"], "addressType", "required");
  if (endpoints.length > maxEndpoints)
    return [...errors, tooManyItemsError("endpoints", endpoints.length, maxEndpoints)];
  for (const [index, endpoint] of endpoints.entries())
    errors.push(...validateEndpoint(endpoint, addressType, `endpoints[${index}]`));
  if (ports.length > maxPorts) return [...errors, tooManyItemsError("ports", ports.length, maxPorts)];
  const names = new Set<string>();
  for (const [index, { name = "", protocol, port, appProtocol }] of ports.entries()) {
    const at = `ports[${index}]`;
    if (name !== "") errors.push(...checkDnsLabel(name, `${at}.name`));
    if (names.has(name)) errors.push(duplicateValue(`${at}.name`, name));
    names.add(name);
    errors.push(...checkOneOf(protocol, protocols, `${at}.protocol`, "required"));
    if (port !== undefined) errors.push(...checkPortNumber(port, `${at}.port`));
    if (appProtocol !== undefined) errors.push(...checkQualifiedName(appProtocol, `${at}.appProtocol`));
  }
  return errors;
}

/** Requires a fully qualified name. The trailing dot is optional. */
function checkDomainName(text: string, path: string): Errors {
  const name = text.replace(/\.$/, "");
  if (name === "") return [requiredValue(path)];
  const errors = checkName(dnsSubdomainProblems, name, path);
  if (!name.includes("."))
    errors.push(invalidValue(path, name, "should be a domain with at least two segments separated by dots"));
  return errors;
}

function checkHints(hints: readonly ForZone[] | undefined, check: NameCheck, path: string): Errors {
  if (hints === undefined) return [];
  if (hints.length > maxHints) return [tooManyItemsError(path, hints.length, maxHints)];
  return hints.flatMap(({ name }, index) => {
    const at = `${path}[${index}].name`;
    const isDuplicate = hints.findIndex((other) => other.name === name) < index;
    return [...(isDuplicate ? [duplicateValue(at, name)] : []), ...checkName(check, name, at)];
  });
}

function validateEndpoint(endpoint: Endpoint, addressType: string, path: string): Errors {
  const { addresses, hostname, nodeName, deprecatedTopology = {}, hints = {} } = endpoint;
  const errors: Errors = [];
  if (addresses.length === 0) errors.push(requiredValue(`${path}.addresses`, "must contain at least 1 address"));
  if (addresses.length > maxAddresses)
    errors.push(tooManyItemsError(`${path}.addresses`, addresses.length, maxAddresses));
  const seenAddresses = new Set<string>();
  for (const [index, address] of addresses.entries()) {
    const at = `${path}.addresses[${index}]`;
    if (seenAddresses.has(address)) errors.push(duplicateValue(at, address));
    seenAddresses.add(address);
    if (addressType === "FQDN") errors.push(...checkDomainName(address, at));
    else if (addressType === "IPv4" || addressType === "IPv6")
      errors.push(
        ...(ipFamily(address) === addressType
          ? checkNonSpecialIp(address, at)
          : [invalidValue(at, address, `must be a valid ${addressType} address`)]),
      );
  }
  if (hostname !== undefined) errors.push(...checkDnsLabel(hostname, `${path}.hostname`));
  if (nodeName !== undefined) errors.push(...checkName(dnsSubdomainProblems, nodeName, `${path}.nodeName`));
  const labelCount = Object.keys(deprecatedTopology).length;
  if (labelCount > maxTopologyLabels)
    errors.push(tooManyItemsError(`${path}.deprecatedTopology`, labelCount, maxTopologyLabels));
  errors.push(
    ...validateLabels(deprecatedTopology, `${path}.deprecatedTopology`),
    ...checkHints(hints.forZones, labelValueProblems, `${path}.hints.forZones`),
    ...checkHints(hints.forNodes, dnsSubdomainProblems, `${path}.hints.forNodes`),
  );
  return errors;
}

export const endpointSliceKind = defineKind<typeof EndpointSlice>({
  group: "discovery.k8s.io",
  version: "v1",
  kind: "EndpointSlice",
  plural: "endpointslices",
  singular: "endpointslice",
  namespaced: true,
  schema: EndpointSlice,
  generation: true,
  columns: [
    nameColumn,
    {
      name: "AddressType",
      type: "string",
      description: "IPv4, IPv6 or FQDN.",
      cell: ({ addressType }) => addressType,
    },
    {
      name: "Ports",
      type: "string",
      description: "The ports of every address; at most three are shown.",
      cell: ({ ports = [] }) =>
        truncatedList(
          ports.map(({ port, name }) => String(port ?? (name || "*"))),
          "<unset>",
        ),
    },
    {
      name: "Endpoints",
      type: "string",
      description: "Addresses; at most three are shown.",
      cell: ({ endpoints }) =>
        truncatedList(
          endpoints.flatMap(({ addresses }) => addresses),
          "<unset>",
        ),
    },
    ageColumn,
  ],
  defaults(slice) {
    for (const port of slice.ports ?? []) {
      port.name ??= "";
      port.protocol ||= "TCP";
    }
  },
  validate: (slice, { old }) => [
    ...validateSlice(slice),
    ...(old === undefined ? [] : checkImmutable(slice.addressType, old.addressType, "addressType")),
  ],
});

/** Marks the endpoints of a headless Service, which Service proxies ignore. */
export const headlessLabel = "service.kubernetes.io/headless";
