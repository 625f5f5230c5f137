import { type Probe, type ProbeResult, probeOutcomes } from "../../probe.ts";
import { checkInteger, checkIpv4, checkObject, checkPortNumber, checkString, ProtocolError } from "./validation.ts";

export function checkProbe(value: unknown): Probe {
  const probe = checkObject(value, "probe");
  const target = {
    port: checkPortNumber(probe.port, "probe.port"),
    address: checkIpv4(probe.address, "probe.address"),
  };
  if (probe.type === "port") return { type: "port", ...target };
  if (probe.type !== "route")
    throw new ProtocolError(`probe.type is ${JSON.stringify(probe.type)}, expected route or port`);
  const text = (name: string) => checkString(probe[name], `probe.${name}`);
  return {
    type: "route",
    ...target,
    host: text("host"),
    routeKey: text("routeKey"),
    backendKey: text("backendKey"),
    path: text("path"),
  };
}

export function checkProbeResult(value: unknown): ProbeResult {
  const { outcome, status, traffic } = checkObject(value, "probed");
  const count = (name: string) =>
    checkInteger(checkObject(traffic, "probed.traffic")[name], `probed.traffic.${name}`, 0);
  return {
    outcome: probeOutcomes.find((known) => known === outcome) ?? "unknown",
    ...(status === undefined ? {} : { status: checkInteger(status, "probed.status", 0) }),
    ...(traffic === undefined ? {} : { traffic: { requests: count("requests"), failures: count("failures") } }),
  };
}
