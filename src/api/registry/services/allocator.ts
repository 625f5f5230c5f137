import { type Clock, rfc3339 } from "../../../env/clock.ts";
import { type Random, uuid } from "../../../env/random.ts";
import { usesNodePorts } from "../../../kinds/core/service/defaults.ts";
import type { ServicePort, ServiceSpec } from "../../../kinds/core/service/spec.ts";
import { Service } from "../../../kinds/core/service.ts";
import { checkMessage } from "../../../kinds/machinery/check.ts";
import { type FieldError, invalid, invalidValue, StatusError } from "../../../kinds/meta/status_error.ts";
import { ipAddressKind } from "../../../kinds/networking/ip_address.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { ipFamily } from "../../../lib/ip.ts";
import { formatIpv4, parseIpv4 } from "../../../lib/ipv4.ts";
import type { Compare, Operation, Store } from "../../../store/store.ts";
import type { ApiObject, StoredObject } from "../object.ts";
import type { AllocationPlan, ValueAllocator } from "../registry.ts";
import { collectionPrefix, keyBytes, keyText, prefixEnd } from "../storage/keys.ts";
import type { ObjectStorage } from "../storage/object_storage.ts";
import { encodeStored } from "../storage/stored_value.ts";
import { additionalRanges } from "./additional_ranges.ts";
import { dynamicBand, type NumberRange, serviceAddresses } from "./address_range.ts";

/**
 * The key prefix of IPAddress objects. In this file, a "claim" is a store key that reserves one IP address or node
 * port. The claim for an IP address is simply the key of its IPAddress object, so a Service cannot take an address for
 * which such an object exists.
 */
const addressPrefix = collectionPrefix({ group: ipAddressKind.group, plural: ipAddressKind.plural });
const portPrefix = "/claims/nodeports/";
/**
 * A node port claim's value starts with this format version byte. The Service's namespace and name follow, for
 * debugging.
 */
const claimVersion = 1;
const maxRandomAttempts = 16;

/** The labels and spec of the IPAddress object for a Service's address. */
export function ipAddressFieldsOf(service: { readonly namespace: string; readonly name: string }) {
  const labels = {
    "ipaddress.kubernetes.io/ip-family": "IPv4",
    "ipaddress.kubernetes.io/managed-by": "ipallocator.k8s.io",
  };
  return { metadata: { labels }, spec: { parentRef: { resource: "services", ...service } } };
}

type Spec = DeepReadonly<ServiceSpec>;

/**
 * Rejects IP families other than IPv4, because the Service network is IPv4 only. There are two exceptions: values that
 * the stored Service already has, and headless Services without a selector.
 */
function unsupportedFamilyErrors(spec: Spec, old: Spec | undefined): FieldError[] {
  const { type, clusterIP, clusterIPs = [], ipFamilies = [], ipFamilyPolicy, selector = {} } = spec;
  if (type === "ExternalName" || (clusterIP === "None" && Object.keys(selector).length === 0)) return [];
  if (clusterIP !== undefined && ipFamily(clusterIP) === "IPv6" && old === undefined)
    return [invalidValue("spec.clusterIPs[0]", clusterIPs, "IPv6 is not configured on this cluster")];
  const errors: FieldError[] = [];
  if (ipFamilyPolicy === "RequireDualStack" && old?.ipFamilyPolicy !== ipFamilyPolicy)
    errors.push(
      invalidValue("spec.ipFamilyPolicy", ipFamilyPolicy, "this cluster is not configured for dual-stack services"),
    );
  for (const [index, family] of ipFamilies.entries())
    if (family !== "IPv4" && old?.ipFamilies?.[index] !== family)
      errors.push(invalidValue(`spec.ipFamilies[${index}]`, family, "not configured on this cluster"));
  return errors;
}

/**
 * Allocates the ClusterIPs and node ports of Services (see DESIGN.md). `plan` picks values for unset fields and checks
 * that requested values are free. If a concurrent write takes a value first, the transaction fails and the caller calls
 * `plan` again.
 */
export class ServiceAllocator implements ValueAllocator {
  readonly #store: Store;
  readonly #storage: ObjectStorage;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #cidr: string;
  readonly #addressRange: NumberRange;
  readonly #nodePortRange: NumberRange;

  constructor(
    store: Store,
    storage: ObjectStorage,
    clock: Clock,
    random: Random,
    serviceCidr: string,
    nodePortRange: NumberRange,
  ) {
    this.#store = store;
    this.#storage = storage;
    this.#clock = clock;
    this.#random = random;
    this.#cidr = serviceCidr;
    this.#addressRange = serviceAddresses(serviceCidr);
    this.#nodePortRange = nodePortRange;
  }

  async plan(object: ApiObject | undefined, old: StoredObject | undefined): Promise<AllocationPlan> {
    const oldClaims = old === undefined ? new Set<string>() : claimsOf(specOf(old));
    const compare: Compare[] = [];
    const neededClaims =
      object === undefined ? new Set<string>() : await this.#allocate(object, oldClaims, old, compare);
    const extraOperations: Operation[] = [];
    const { namespace = "", name = "" } = object?.metadata ?? {};
    const portClaimValue = new Uint8Array([claimVersion, ...keyBytes(`${namespace}/${name}`)]);
    for (const claim of neededClaims) {
      if (oldClaims.has(claim)) continue;
      const key = keyBytes(claim);
      compare.push({ key, target: "create", result: "=", operand: 0 });
      const address = claim.startsWith(addressPrefix) ? claim.slice(addressPrefix.length) : undefined;
      const value =
        address === undefined ? portClaimValue : encodeStored(this.#addressObject(address, namespace, name));
      extraOperations.push({ type: "put", key, value });
    }
    for (const claim of oldClaims)
      if (!neededClaims.has(claim)) extraOperations.push({ type: "deleteRange", key: keyBytes(claim) });
    return { compare, extraOperations };
  }

  #addressObject(address: string, namespace: string, name: string): ApiObject {
    const { apiVersion, kind } = ipAddressKind;
    const { metadata, spec } = ipAddressFieldsOf({ namespace, name });
    const identity = { name: address, uid: uuid(this.#random), creationTimestamp: rfc3339(this.#clock.now()) };
    return { apiVersion, kind, metadata: { ...identity, ...metadata }, spec };
  }

  /** Allocates unset values and validates requested values. Returns the claims that the Service needs. */
  async #allocate(
    object: ApiObject,
    existingClaims: ReadonlySet<string>,
    old: StoredObject | undefined,
    compare: Compare[],
  ): Promise<Set<string>> {
    const spec = specOf(object);
    const errors = unsupportedFamilyErrors(spec, old && specOf(old));
    if (errors.length === 0 && needsAddress(spec)) await this.#allocateAddress(spec, existingClaims, errors, compare);
    if (usesNodePorts(spec)) await this.#allocatePorts(spec, existingClaims, errors);
    if (errors.length > 0) throw invalid({ group: "", kind: "Service" }, object.metadata.name ?? "", errors);
    object.spec = spec;
    return claimsOf(spec);
  }

  async #allocateAddress(
    spec: ServiceSpec,
    existingClaims: ReadonlySet<string>,
    errors: FieldError[],
    compare: Compare[],
  ): Promise<void> {
    if (!spec.clusterIP) {
      spec.clusterIP = await this.#pickAddress(compare);
      spec.clusterIPs = [spec.clusterIP];
      return;
    }
    const addresses = spec.clusterIPs ?? [spec.clusterIP];
    spec.clusterIPs = addresses;
    for (const address of addresses) {
      // A Service keeps its address even if the ServiceCIDR that contains the address is terminating.
      if (existingClaims.has(addressPrefix + address)) continue;
      const numericAddress = parseIpv4(address);
      const containsAddress = ({ first, last }: NumberRange) =>
        numericAddress !== undefined && numericAddress >= first && numericAddress <= last;
      const addError = (detail: string) =>
        errors.push(invalidValue("spec.clusterIPs", addresses, `failed to allocate IP ${address}: ${detail}`));
      if (!containsAddress(this.#addressRange)) {
        const ranges = await additionalRanges(this.#store, this.#storage);
        const range = ranges.find((one) => containsAddress(one.addresses));
        if (range === undefined) {
          const validRanges = [this.#cidr, ...ranges.map(({ cidr }) => cidr)].join(", ");
          addError(`the provided IP (${address}) is not in the valid range. The range of valid IPs is ${validRanges}`);
          continue;
        }
        compare.push(range.unchangedCondition);
      }
      if (await this.#isTaken(addressPrefix + address)) addError("provided IP is already allocated");
    }
  }

  /** Allocates from --service-cidr. Additional ServiceCIDRs are read only if that range is full. */
  async #pickAddress(compare: Compare[]): Promise<string> {
    const claimKeyOf = (number: number) => addressPrefix + formatIpv4(number);
    const pickFrom = async (range: NumberRange) =>
      (await this.#pickFree(addressPrefix, range, dynamicBand(range, 16, 256), new Set(), claimKeyOf))?.slice(
        addressPrefix.length,
      );
    const defaultRangeAddress = await pickFrom(this.#addressRange);
    if (defaultRangeAddress !== undefined) return defaultRangeAddress;
    for (const { addresses, unchangedCondition } of await additionalRanges(this.#store, this.#storage)) {
      const address = await pickFrom(addresses);
      if (address === undefined) continue;
      compare.push(unchangedCondition);
      return address;
    }
    throw rangeFullError("a serviceIP");
  }

  async #allocatePorts(spec: ServiceSpec, existingClaims: ReadonlySet<string>, errors: FieldError[]): Promise<void> {
    const { first, last } = this.#nodePortRange;
    const claimedByThisService = new Set<string>();
    const validateRequestedPort = async (field: string, port: number) => {
      const claim = portPrefix + String(port);
      if (port < first || port > last)
        errors.push(
          invalidValue(
            field,
            port,
            `provided port is not in the valid range. The range of valid ports is ${first}-${last}`,
          ),
        );
      else if (!existingClaims.has(claim) && !claimedByThisService.has(claim) && (await this.#isTaken(claim)))
        errors.push(invalidValue(field, port, "provided port is already allocated"));
      claimedByThisService.add(claim);
    };
    for (const [at, { nodePort }] of (spec.ports ?? []).entries())
      if (nodePort) await validateRequestedPort(`spec.ports[${at}].nodePort`, nodePort);
    if (spec.healthCheckNodePort) await validateRequestedPort("spec.healthCheckNodePort", spec.healthCheckNodePort);
    if (errors.length > 0) return;
    for (const port of spec.ports ?? []) {
      if (port.nodePort) continue;
      port.nodePort = sharedNodePort(spec, port) ?? (await this.#pickPort(claimedByThisService));
      claimedByThisService.add(portPrefix + String(port.nodePort));
    }
    if (spec.type === "LoadBalancer" && spec.externalTrafficPolicy === "Local")
      spec.healthCheckNodePort ||= await this.#pickPort(claimedByThisService);
  }

  async #pickPort(claimedByThisService: ReadonlySet<string>): Promise<number> {
    const band = dynamicBand(this.#nodePortRange, 32, 128);
    const portClaimKeyOf = (number: number) => portPrefix + String(number);
    const claim = await this.#pickFree(portPrefix, this.#nodePortRange, band, claimedByThisService, portClaimKeyOf);
    if (claim === undefined) throw rangeFullError("a nodePort");
    return Number(claim.slice(portPrefix.length));
  }

  /**
   * Finds a free value and returns its claim key. Tries a few random values in `band`, the preferred part of the range.
   * Then scans `band`, and finally the entire range.
   */
  async #pickFree(
    prefix: string,
    range: NumberRange,
    band: NumberRange,
    claimedByThisService: ReadonlySet<string>,
    claimKeyFor: (number: number) => string,
  ): Promise<string | undefined> {
    const size = band.last - band.first + 1;
    for (let attempt = 0; attempt < maxRandomAttempts; attempt++) {
      const claim = claimKeyFor(band.first + Math.floor(this.#random.fraction() * size));
      if (!claimedByThisService.has(claim) && !(await this.#isTaken(claim))) return claim;
    }
    const { kvs } = await this.#store.range({ key: keyBytes(prefix), end: prefixEnd(prefix), keysOnly: true });
    const taken = new Set(kvs.map(({ key }) => keyText(key)));
    for (const { first, last } of [band, range])
      for (let number = first; number <= last; number++) {
        const claim = claimKeyFor(number);
        if (!claimedByThisService.has(claim) && !taken.has(claim)) return claim;
      }
    return undefined;
  }

  async #isTaken(claim: string): Promise<boolean> {
    return (await this.#store.range({ key: keyBytes(claim), countOnly: true })).count > 0;
  }
}

function rangeFullError(valueDescription: string): StatusError {
  return new StatusError(
    500,
    "InternalError",
    `Internal error occurred: failed to allocate ${valueDescription}: range is full`,
  );
}

/** Returns a mutable copy of the spec. */
function specOf(object: { readonly [field: string]: unknown }): ServiceSpec {
  // The request was already validated. `checkMessage` is called only to get a typed result.
  return structuredClone(checkMessage(Service, { spec: object.spec }).object.spec ?? {});
}

function needsAddress(spec: Spec): boolean {
  return spec.type !== "ExternalName" && spec.clusterIP !== "None";
}

/**
 * Returns the node port of another Service port with the same number but a different protocol. Such ports (for example,
 * DNS over TCP and UDP) share one node port.
 */
function sharedNodePort(spec: Spec, servicePort: DeepReadonly<ServicePort>): number | undefined {
  return spec.ports?.find(
    ({ port, protocol, nodePort }) => nodePort && port === servicePort.port && protocol !== servicePort.protocol,
  )?.nodePort;
}

function claimsOf(spec: Spec): Set<string> {
  const claims = new Set<string>();
  if (needsAddress(spec)) for (const address of spec.clusterIPs ?? []) claims.add(addressPrefix + address);
  for (const { nodePort } of spec.ports ?? []) if (nodePort) claims.add(portPrefix + String(nodePort));
  if (spec.healthCheckNodePort) claims.add(portPrefix + String(spec.healthCheckNodePort));
  return claims;
}
