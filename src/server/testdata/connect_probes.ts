/** Opens TCP connections in parallel, and prints as JSON which of them were established. */
import net from "node:net";

export interface Probe {
  readonly host: string;
  readonly port: number;
  readonly localAddress?: string;
  readonly timeoutMs: number;
}

// Safe cast: firewall_scenario.ts writes the argument.
const probes = JSON.parse(process.argv[2] ?? "[]") as Probe[];
const canConnect = ({ timeoutMs, ...target }: Probe) =>
  new Promise<boolean>((resolve) => {
    const signal = AbortSignal.timeout(timeoutMs);
    signal.addEventListener("abort", () => resolve(false));
    const socket = net.connect(target, () => resolve(true));
    socket.on("error", () => resolve(false));
  });
console.log(JSON.stringify(await Promise.all(probes.map(canConnect))));
process.exit(0);
