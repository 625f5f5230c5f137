import { type Probe, type ProbeResult, probeOutcomes } from "../../probe.ts";
import {
  checkArray,
  checkInteger,
  checkIpv4,
  checkObject,
  checkPortNumber,
  checkString,
  ProtocolError,
} from "./validation.ts";

export function checkProbe(value: unknown): Probe {
  const probe = checkObject(value, "probe");
  const target = {
    port: checkPortNumber(probe.port, "probe.port"),
    address: checkIpv4(probe.address, "probe.address"),
  };
  if (probe.type === "port") return { type: "port", ...target };
  const text = (name: string) => checkString(probe[name], `probe.${name}`);
  if (probe.type === "pod") return { type: "pod", ...target, host: text("host"), path: text("path") };
  if (probe.type !== "route")
    throw new ProtocolError(`probe.type is ${JSON.stringify(probe.type)}, expected route, pod or port`);
  const list = (name: string) =>
    checkArray(probe[name] ?? [], `probe.${name}`).map((one) => checkObject(one, `probe.${name}[]`));
  const candidate = list("candidate").map(({ backendKey, address, port }) => ({
    backendKey: checkString(backendKey, "probe.candidate[].backendKey"),
    address: checkIpv4(address, "probe.candidate[].address"),
    port: checkPortNumber(port, "probe.candidate[].port"),
  }));
  return {
    type: "route",
    ...target,
    host: text("host"),
    routeKey: text("routeKey"),
    backendKey: text("backendKey"),
    path: text("path"),
    siblings: list("siblings").map(({ host, backendKey }) => ({
      host: checkString(host, "probe.siblings[].host"),
      backendKey: checkString(backendKey, "probe.siblings[].backendKey"),
    })),
    ...(candidate.length > 0 && { candidate }),
  };
}

export function checkProbeResult(value: unknown): ProbeResult {
  const { outcome, status, traffic, redirects, lastBackendKey, redirectsTo, isOfCandidate } = checkObject(
    value,
    "probed",
  );
  const count = (name: string) =>
    checkInteger(checkObject(traffic, "probed.traffic")[name], `probed.traffic.${name}`, 0);
  return {
    outcome: probeOutcomes.find((known) => known === outcome) ?? "unknown",
    ...(status === undefined ? {} : { status: checkInteger(status, "probed.status", 0) }),
    ...(typeof redirects === "number" && { redirects }),
    ...(typeof lastBackendKey === "string" && { lastBackendKey }),
    ...(typeof redirectsTo === "string" && { redirectsTo }),
    ...(isOfCandidate === true && { isOfCandidate }),
    ...(traffic === undefined ? {} : { traffic: { requests: count("requests"), failures: count("failures") } }),
  };
}
