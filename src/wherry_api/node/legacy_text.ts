/** Nodes of earlier releases report these facts only in a message, whose wording can no longer change. */
import { pathCommand } from "./pod_network.ts";

export const legacyNetworkFix = (message = ""): string | undefined =>
  /firewall-cmd .*$|wherry annotate nodes .*?=vxlan/m.exec(message)?.[0] ??
  (message.includes("the pod network does not work") ? pathCommand([]) : undefined);

export const legacyLacksBtrfsProgs = (problem: string): boolean => problem.includes("btrfs-progs");

export function legacyUnavailablePorts(message = ""): (readonly [port: number, problem: string])[] {
  const problems = message.replace(/: stop that process, .*/, "").split("; ");
  return problems.flatMap((problem) => {
    const [, port] = /^(?:port |cannot listen on [\d.]+:)(\d+)/.exec(problem) ?? [];
    return port === undefined ? [] : [[Number(port), problem] as const];
  });
}

export function legacyPathHold(message = "") {
  const pattern =
    /the host path (.+?) is held because (.+?)\. If no restore is running, finish it with: (.+?)(?:\. To use the path as it is, run: (.+))?$/s;
  const [, path, reason, finish, cancel] = pattern.exec(message) ?? [];
  return path && reason && finish ? { path, reason, finish, cancel } : undefined;
}
