import { accessFilterTypes } from "../../../ingress/http_access.ts";
import type { HttpState } from "../../../ingress/http_state.ts";
import { middlewareFilterTypes } from "../../../ingress/http_traefik.ts";
import { isAddress } from "../../../lib/cidr/cidr_set.ts";
import {
  checkArray,
  checkInteger,
  checkIpv4,
  checkObject,
  checkPortNumber,
  checkString,
  ProtocolError,
} from "./validation.ts";

/** Validates the required fields of the ingress proxy's state. Other fields are passed on unchecked. */
export function validateHttpState(value: unknown, at: string): HttpState {
  const { listeners, certificates, heldServices = [], syncedServices = [] } = checkObject(value, at);
  checkEach(heldServices, `${at}.heldServices`, checkString);
  checkEach(syncedServices, `${at}.syncedServices`, (item, itemPath) => {
    const { service, app } = checkObject(item, itemPath);
    checkString(service, `${itemPath}.service`);
    checkString(app, `${itemPath}.app`);
  });
  checkEach(listeners, `${at}.listeners`, checkListener);
  checkEach(certificates, `${at}.certificates`, (item, itemPath) => {
    const certificate = checkObject(item, itemPath);
    checkEach(certificate.hosts, `${itemPath}.hosts`, checkString);
    checkString(certificate.certificate, `${itemPath}.certificate`);
    checkString(certificate.key, `${itemPath}.key`);
  });
  // Safe cast: the required fields were checked above, and the ingress proxy checks the optional fields.
  return value as HttpState;
}

function checkEach(value: unknown, at: string, check: (item: unknown, at: string) => void): void {
  for (const [index, item] of checkArray(value, at).entries()) check(item, `${at}[${index}]`);
}

function checkOneOf(value: unknown, allowed: readonly string[], at: string): void {
  if (typeof value !== "string" || !allowed.includes(value))
    throw new ProtocolError(`${at} is ${JSON.stringify(value)}, expected one of ${allowed.join(", ")}`);
}

function checkListener(value: unknown, at: string): void {
  const listener = checkObject(value, at);
  checkPortNumber(listener.port, `${at}.port`);
  if (listener.address !== undefined) checkIpv4(listener.address, `${at}.address`);
  if (typeof listener.tls !== "boolean") throw new ProtocolError(`${at}.tls is not true or false`);
  checkEach(listener.hosts, `${at}.hosts`, (item, itemPath) => {
    const host = checkObject(item, itemPath);
    checkString(host.name, `${itemPath}.name`);
    checkEach(host.routes, `${itemPath}.routes`, checkRoute);
  });
  checkEach(listener.tlsRoutes ?? [], `${at}.tlsRoutes`, (item, itemPath) => {
    const route = checkObject(item, itemPath);
    checkString(route.name, `${itemPath}.name`);
    checkOneOf(route.mode, ["passthrough", "terminate", "https"], `${itemPath}.mode`);
    checkEach(route.backends, `${itemPath}.backends`, checkBackend);
  });
}

function checkRoute(value: unknown, at: string): void {
  const route = checkObject(value, at);
  checkString(route.key, `${at}.key`);
  const path = checkObject(route.path, `${at}.path`);
  checkOneOf(path.type, ["exact", "prefix", "textPrefix", "regex"], `${at}.path.type`);
  checkString(path.value, `${at}.path.value`);
  checkEach(route.backends, `${at}.backends`, checkBackend);
  checkFilters(route.filters, `${at}.filters`);
}

function checkBackend(value: unknown, at: string): void {
  const backend = checkObject(value, at);
  checkString(backend.key, `${at}.key`);
  checkInteger(backend.weight, `${at}.weight`, 0);
  checkOneOf(backend.protocol, ["http", "https", "h2c", "h2"], `${at}.protocol`);
  checkEach(backend.endpoints, `${at}.endpoints`, (item, itemPath) => {
    const endpoint = checkObject(item, itemPath);
    if (!isAddress(checkString(endpoint.address, `${itemPath}.address`)))
      throw new ProtocolError(`${itemPath}.address is ${JSON.stringify(endpoint.address)}, expected an IP address`);
    checkPortNumber(endpoint.port, `${itemPath}.port`);
  });
  checkFilters(backend.filters, `${at}.filters`);
}

const filterTypes = [
  "requestHeaders",
  "responseHeaders",
  "redirect",
  "rewrite",
  "mirror",
  ...accessFilterTypes,
  "cors",
  // Sends a fixed response.
  "answer",
  "nginxRewrite",
  "nginxRedirect",
  "nginxRequestHeader",
  "nginxCors",
  ...middlewareFilterTypes,
];

function checkFilters(value: unknown, at: string): void {
  if (value === undefined) return;
  checkEach(value, at, (item, itemPath) => {
    const filter = checkObject(item, itemPath);
    checkOneOf(filter.type, filterTypes, `${itemPath}.type`);
    if (filter.backend !== undefined) checkBackend(filter.backend, `${itemPath}.backend`);
  });
}
