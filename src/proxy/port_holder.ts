import type { ProxyState } from "./state.ts";

/**
 * Describes the Service or pod to which the kernel forwards a TCP port of the node's IP, ahead of the ingress proxy.
 * It is named only if `mayName` accepts its namespace.
 */
export function describeForwardedPort(
  { listeners }: ProxyState,
  nodeIp: string,
  port: number,
  mayName: (namespace: string) => boolean,
): string | undefined {
  const holder = listeners.find(
    ({ protocol, frontend, otherPorts }) =>
      protocol === "TCP" &&
      !otherPorts &&
      frontend.port === port &&
      (frontend.type === "nodePort" || frontend.address === nodeIp),
  );
  if (holder === undefined) return undefined;
  const [namespace = "", name] = holder.key.split(/[/:]/);
  const [verb, noun] = holder.key.endsWith("/host") ? ["is a host port of", "pod"] : ["is published by", "service"];
  const subject = mayName(namespace) ? `the ${noun} ${name}` : `a ${noun}`;
  return `port ${port} ${verb} ${subject} in namespace "${namespace}"`;
}
