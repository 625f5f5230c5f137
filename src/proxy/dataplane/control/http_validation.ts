import { isAddress } from "../../../ingress/cidr.ts";
import { accessFilterTypes } from "../../../ingress/http_access.ts";
import type { HttpState } from "../../../ingress/http_state.ts";
import { array, integer, ipv4, object, ProtocolError, port, text } from "./validation.ts";

/** Validates the fields that the ingress proxy relies on. The other fields are optional and are passed on unchanged. */
export function checkHttp(value: unknown, at: string): HttpState {
  const { listeners, certificates } = object(value, at);
  checkEach(listeners, `${at}.listeners`, checkListener);
  checkEach(certificates, `${at}.certificates`, (item, itemPath) => {
    const certificate = object(item, itemPath);
    checkEach(certificate.hosts, `${itemPath}.hosts`, text);
    text(certificate.certificate, `${itemPath}.certificate`);
    text(certificate.key, `${itemPath}.key`);
  });
  // Safe cast: the required fields were checked above, and the ingress proxy checks the optional fields.
  return value as HttpState;
}

function checkEach(value: unknown, at: string, check: (item: unknown, at: string) => void): void {
  for (const [index, item] of array(value, at).entries()) check(item, `${at}[${index}]`);
}

function oneOf(value: unknown, allowed: readonly string[], at: string): void {
  if (typeof value !== "string" || !allowed.includes(value))
    throw new ProtocolError(`${at} is ${JSON.stringify(value)}, expected one of ${allowed.join(", ")}`);
}

function checkListener(value: unknown, at: string): void {
  const listener = object(value, at);
  port(listener.port, `${at}.port`);
  if (listener.address !== undefined) ipv4(listener.address, `${at}.address`);
  if (typeof listener.tls !== "boolean") throw new ProtocolError(`${at}.tls is not true or false`);
  checkEach(listener.hosts, `${at}.hosts`, (item, itemPath) => {
    const host = object(item, itemPath);
    text(host.name, `${itemPath}.name`);
    checkEach(host.routes, `${itemPath}.routes`, checkRoute);
  });
  checkEach(listener.tlsRoutes ?? [], `${at}.tlsRoutes`, (item, itemPath) => {
    const route = object(item, itemPath);
    text(route.name, `${itemPath}.name`);
    oneOf(route.mode, ["passthrough", "terminate", "https"], `${itemPath}.mode`);
    checkEach(route.backends, `${itemPath}.backends`, checkBackend);
  });
}

function checkRoute(value: unknown, at: string): void {
  const route = object(value, at);
  text(route.key, `${at}.key`);
  const path = object(route.path, `${at}.path`);
  oneOf(path.type, ["exact", "prefix", "textPrefix", "regex"], `${at}.path.type`);
  text(path.value, `${at}.path.value`);
  checkEach(route.backends, `${at}.backends`, checkBackend);
  checkFilters(route.filters, `${at}.filters`);
}

function checkBackend(value: unknown, at: string): void {
  const backend = object(value, at);
  text(backend.key, `${at}.key`);
  integer(backend.weight, `${at}.weight`, 0);
  oneOf(backend.protocol, ["http", "https", "h2c", "h2"], `${at}.protocol`);
  checkEach(backend.endpoints, `${at}.endpoints`, (item, itemPath) => {
    const endpoint = object(item, itemPath);
    if (!isAddress(text(endpoint.address, `${itemPath}.address`)))
      throw new ProtocolError(`${itemPath}.address is ${JSON.stringify(endpoint.address)}, expected an IP address`);
    port(endpoint.port, `${itemPath}.port`);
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
];

function checkFilters(value: unknown, at: string): void {
  if (value === undefined) return;
  checkEach(value, at, (item, itemPath) => {
    const filter = object(item, itemPath);
    oneOf(filter.type, filterTypes, `${itemPath}.type`);
    if (filter.backend !== undefined) checkBackend(filter.backend, `${itemPath}.backend`);
  });
}
