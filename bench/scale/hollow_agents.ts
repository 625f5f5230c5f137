/**
 * Many agents in one process: `bun hollow_agents.ts SETUP`. Each runs the unmodified `startAgent` with real time, keys
 * and connections. Only its host is simulated: the container runtime, the disk, the kernel and the proxy process.
 */
import { z } from "zod";
import { describeError } from "../../src/env/log.ts";
import { realEnv } from "../../src/env/real/env.ts";
import { startAgent } from "../../src/server/agent/agent.ts";
import { readConfig } from "../../src/server/config/read_config.ts";
import type { ServerEnv } from "../../src/server/server_env.ts";
import { version } from "../../src/server/version.ts";
import { SimulatedDisk } from "../../src/sim/devices/disk.ts";
import { SimDocker } from "../../src/sim/devices/docker.ts";
import { SimGuard } from "../../src/sim/devices/guard.ts";
import { SimDialer, SimPodFiles, SimShutdownInhibitor, simHostInfo } from "../../src/sim/devices/host.ts";
import { SimDiskStats, SimKernelFiles } from "../../src/sim/devices/kernel_files.ts";
import { SimLinkLocalFirewall } from "../../src/sim/devices/link_local_firewall.ts";
import { SimAddresses } from "../../src/sim/devices/load_balancer_addresses.ts";
import { SimPlugins } from "../../src/sim/devices/plugins.ts";
import { SimPodNetwork } from "../../src/sim/devices/pod_network.ts";
import { SimForkFirewall, SimPolicies } from "../../src/sim/devices/policies.ts";
import { SimPool } from "../../src/sim/devices/pool.ts";
import { SimulatedProxy } from "../../src/sim/devices/proxy.ts";
import { SimStorageDirectories } from "../../src/sim/devices/storage_directories.ts";
import { SeededRandom } from "../../src/sim/random.ts";
import { serveCommands } from "../child.ts";

const Setup = z.object({ servers: z.array(z.string()), token: z.string(), image: z.string() });
/** The numbers of the agents to start. The response is sent when their Nodes are Ready. */
const Start = z.array(z.int());

const { servers, token, image } = Setup.parse(JSON.parse(process.argv[2] ?? ""));
const real = realEnv({ logLevel: "warn", logFormat: "text" });
const unavailable = () => Promise.reject(new Error("A hollow agent does not support this"));

function hollowHost(nodeName: string, dataDir: string, random: SeededRandom): ServerEnv {
  const { clock } = real;
  const docker = new SimDocker({ clock, random, images: [image] });
  const files = new SimPodFiles();
  return {
    ...real,
    version,
    log: real.log.with({ node: nodeName }),
    disk: new SimulatedDisk({ random }),
    containerRuntime: (clusterUid) => docker.forCluster(clusterUid),
    podNetwork: new SimPodNetwork(clock),
    guard: new SimGuard(clock, docker, () => docker.restart()),
    addressManager: new SimAddresses(() => []),
    policyFirewall: new SimPolicies(),
    forkFirewall: new SimForkFirewall(),
    linkLocalFirewall: new SimLinkLocalFirewall(),
    shutdownInhibitor: new SimShutdownInhibitor(),
    podFiles: files,
    plugins: new SimPlugins(clock),
    pool: new SimPool(files, { root: `${dataDir}/pool`, nodeName, now: () => clock.now() }),
    storageDirectories: new SimStorageDirectories(files),
    dialer: new SimDialer(() => true),
    openEtcdStore: unavailable,
    startEtcdServer: unavailable,
    webSocketClient: { connect: unavailable },
    readHostInfo: async () => simHostInfo,
    kernelFiles: new SimKernelFiles(clock, docker),
    diskStats: new SimDiskStats(),
    listeningPorts: async () => [],
    hostRoutes: async () => [],
    localNetworks: () => ["198.18.0.0/16"],
    resolveHost: async () => [],
    connectProxy: async () => new SimulatedProxy(clock, random),
    onFatalError: (error) => {
      console.error(`${nodeName} failed: ${describeError(error)}`);
      process.exit(1);
    },
  };
}

async function start(index: number): Promise<void> {
  const name = `agent-${index}`;
  const address = `198.18.${Math.floor(index / 250)}.${(index % 250) + 1}`;
  const server = servers[index % servers.length] ?? "";
  const config = readConfig({
    argv: ["--agent", "--server", server, "--token", token, "--node-name", name, "--node-ip", address],
    environment: {},
    readYaml: () => undefined,
    hostName: () => name,
    hostAddress: () => address,
  });
  await (await startAgent(config, hollowHost(name, config.dataDir, new SeededRandom(index + 1)))).ready;
}

await serveCommands(async (command) => {
  await Promise.all(Start.parse(command).map(start));
});
process.exit(0);
