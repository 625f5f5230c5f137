import { UsageError } from "../errors.ts";

export interface ServicePort {
  readonly name: string;
  readonly port: number;
  readonly protocol: "TCP" | "UDP" | "SCTP";
  readonly targetPort: number | string;
  readonly nodePort?: number;
}

/** Parses a target port, which is either a number or the name of a container port. */
export function portOrName(text: string): number | string {
  return /^\d+$/.test(text) ? Number(text) : text;
}

/** Parses a value of `create service --tcp`: "8080:80" or "8080". */
export function parseTcpPort(text: string): ServicePort {
  const [port = "", target = port, ...extraFields] = text.split(":");
  if (!/^\d+$/.test(port) || Number(port) < 1 || Number(port) > 65535 || target === "" || extraFields.length > 0)
    throw new UsageError(`invalid port "${text}": write PORT or PORT:TARGET, as in 8080:80`);
  return { name: text.replace(":", "-"), port: Number(port), protocol: "TCP", targetPort: portOrName(target) };
}
