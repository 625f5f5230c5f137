/** `wherry join`: adds this host to a cluster, and hands the node over to systemd. See installation/DESIGN.md. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { parse as parseYaml } from "yaml";
import type { JoinSettings, PrepareJoinRequest } from "../../api/cluster_service.ts";
import { renderHelp } from "../../cli/help/render.ts";
import { textWidth } from "../../cli/output/word_wrap.ts";
import { readInstallationRecord } from "../../cluster/installation/record.ts";
import { nodeService, type ServiceKind, type Settings, witnessService } from "../../cluster/installation/service.ts";
import { containsNode } from "../../cluster/installation/service_setup.ts";
import { abortAfter, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { realClock } from "../../env/real/clock.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { run, runOrThrow } from "../../env/real/host/run_tool.ts";
import { realHttpClient } from "../../env/real/http/client.ts";
import { resolveIpv4, sourceAddressTo } from "../../env/real/net/host_routing.ts";
import { hostAddresses } from "../../env/real/net/load_balancer_addresses.ts";
import { realTerminal } from "../../env/real/terminal.ts";
import { findWireguardProblem } from "../../node/network/real/wireguard_support.ts";
import { wireguardAdvice } from "../../wherry_api/node/wireguard.ts";
import { scheduleCommand } from "../../wherry_api/storage/built_in_backups.ts";
import { joinPage } from "../config/join_command.ts";
import { readConfig } from "../config/read_config.ts";
import { ConfigError, flagAndEnvSettings, givenSettings } from "../config/settings.ts";
import { upCommand } from "../config/up_command.ts";
import { readWitnessConfig, witnessCommand } from "../config/witness_config.ts";
import { JoinError, requestJoinSettings } from "../members/join.ts";
import { hostAddress, hostName, resolvePath } from "./host.ts";
import { planJoin } from "./join_plan.ts";
import { findPublicJoinProblem } from "./public_join.ts";

const reachTimeoutMs = 20_000;
const joinTimeoutMs = 300_000;
/** A service that cannot start exits within this time. */
const serviceStartMs = 3000;
const handshakeWaitMs = 15_000;

const print = (line: string) => void process.stdout.write(`${line}\n`);
const printError = (line: string) => void process.stderr.write(`${line}\n`);

/** Resolves to the exit code, which `joinPage` describes. */
export async function runJoin(argv: readonly string[]): Promise<number> {
  if (argv.includes("--help") || argv.includes("-h")) {
    process.stdout.write(renderHelp(joinPage, textWidth(realTerminal())));
    return 0;
  }
  // If the SSH session ends, a member that has joined must still get its service.
  process.on("SIGHUP", () => {});
  for (const output of [process.stdout, process.stderr]) output.on("error", () => {});
  try {
    return await join(argv);
  } catch (error) {
    printError(`error: ${describeError(error)}`);
    if (error instanceof ConfigError) printError("Nothing was changed.");
    return error instanceof ConfigError ? 2 : 1;
  }
}

async function join(allArguments: readonly string[]): Promise<number> {
  const isWitness = allArguments.includes("--witness");
  const [kind, command] = isWitness ? [witnessService, witnessCommand] : [nodeService, upCommand];
  const argv = allArguments.filter((argument) => argument !== "--witness");
  const readYaml = (path: string) => parseYaml(readFileSync(path, "utf8"));
  const sources = { argv, environment: process.env, readYaml, hostName, hostAddress };
  const given = givenSettings(command, sources);
  if (process.getuid?.() !== 0) throw new ConfigError("only root can join a cluster: run the command with sudo");
  const host = { disk: realDisk, kind, executable: process.execPath, resolvePath };
  const plan = await planJoin({ ...host, isServiceActive: await isRunning(kind) }, given);
  const inherited = { source: kind.unit, values: plan.serviceSettings };
  const config = (isWitness ? readWitnessConfig : readConfig)({ ...sources, inherited });
  const role = "agent" in config ? (config.agent ? "agent" : "server") : "witness";
  const { server = "", token } = config;

  if (!plan.hasJoined) {
    const shared = (await prepareJoin({ server, token, role }))?.settings ?? {};
    const copied = Object.entries(shared).filter(([name]) => !(name in given || name in plan.serviceSettings));
    if (!isWitness) {
      const values = { ...Object.fromEntries(copied), ...plan.serviceSettings, "data-dir": plan.dataDir };
      const problem = await findPublicJoinProblem(readConfig({ ...sources, inherited: { ...inherited, values } }), {
        disk: realDisk,
        hostAddresses,
        resolveIpv4,
        sourceAddressTo,
        findWireguardProblem,
        prepareJoin: (request) => prepareJoin({ ...request, server, token }),
      });
      if (problem !== undefined) throw new ConfigError(problem);
    }
    print(`Joining ${server} as ${role === "agent" ? "an" : "a"} ${role}...`);
    if (copied.length > 0) print(`Using the cluster's ${copied.map((entry) => `--${entry.join(" ")}`).join(" ")}`);
    await startOnce(kind, { ...Object.fromEntries(copied), ...flagAndEnvSettings(command, sources) }, plan.dataDir);
  }
  await runOrThrow("systemctl", ["enable", "--now", kind.unit]);
  await sleep(realClock, serviceStartMs);
  if ((await run("systemctl", ["is-active", kind.unit])).code !== 0)
    throw new Error(`this host has joined, but its service does not run. See: journalctl -u ${kind.unit} -n 30`);
  await requireHandshake(kind, plan.dataDir);
  print(`This host has ${plan.hasJoined ? "already " : ""}joined, and ${kind.unit} starts at boot.`);
  for (const line of nextSteps(role, plan.hasJoined)) print(line);
  return role === "server" ? checkNodes() : 0;
}

/** Throws ConfigError if the host has no systemd. */
async function isRunning({ unit, command }: ServiceKind): Promise<boolean> {
  const result = await run("systemctl", ["show", "--property=ActiveState", "--value", unit]).catch(() => undefined);
  if (result?.code !== 0)
    throw new ConfigError(`this host has no systemd. To join in the foreground, run "wherry ${command}" instead`);
  return !["inactive", "failed"].includes(result.stdout.trim());
}

/** Throws if this node still waits for its first WireGuard handshake. Its service keeps trying. */
async function requireHandshake({ unit, environmentFile }: ServiceKind, dataDir: string): Promise<void> {
  for (const endMs = realClock.monotonicMs() + handshakeWaitMs; realClock.monotonicMs() < endMs;) {
    if ((await readInstallationRecord(realDisk, dataDir))?.publicJoin !== "pending") return;
    await sleep(realClock, 500);
  }
  throw new Error(
    `this host has joined, but gets no pods until its WireGuard handshake with the other nodes succeeds. ${wireguardAdvice}: ` +
      `add WHERRY_POD_NETWORK=vxlan to ${environmentFile}, and restart ${unit}. To check again, repeat this command`,
  );
}

/** Asks the server how this host must start. Throws ConfigError if it cannot be reached, or rejects the token. */
async function prepareJoin(
  request: PrepareJoinRequest & { server: string; token: string | undefined },
): Promise<JoinSettings | undefined> {
  let cause = "no response";
  const { signal, cancel } = abortAfter(realClock, reachTimeoutMs);
  const ignore = () => {};
  const warn: Log["warn"] = (_, fields) => {
    if (!signal.aborted) cause = String(fields?.error);
  };
  const log: Log = { debug: ignore, info: ignore, warn, error: warn, with: () => log };
  try {
    const env = { httpClient: realHttpClient, clock: realClock, log };
    return await requestJoinSettings(request, env, signal);
  } catch (error) {
    if (!(error instanceof JoinError)) throw error;
    const advice = "Check the address, that the server is running, and that no firewall blocks its port";
    throw new ConfigError(signal.aborted ? `Cannot join ${request.server}: ${cause}. ${advice}` : error.message);
  } finally {
    cancel();
  }
}

/** Runs the node until it is ready. That first start joins the cluster, and saves its settings for the service. */
async function startOnce({ command, unit }: ServiceKind, { token, ...settings }: Settings, dataDir: string) {
  const flags = Object.entries(settings).map(([name, value]) => `--${name}=${value}`);
  // Other users can read a process's arguments.
  const env = { ...process.env, WHERRY_TOKEN: token };
  const child = spawn(process.execPath, [command, ...flags], { env, stdio: ["ignore", "pipe", "pipe"] });
  const exited = once(child, "exit");
  const stop = () => child.kill();
  let isReady = false;
  const startMs = realClock.monotonicMs();
  const warnings = new Set<string>();
  createInterface({ input: child.stderr }).on("line", (line) => {
    if (!isReady) for (const text of linesToShow(line, warnings, realClock.monotonicMs() - startMs)) printError(text);
  });
  createInterface({ input: child.stdout }).on("line", (line) => {
    isReady ||= line.startsWith("ready ");
    if (isReady) stop();
  });
  const timeout = realClock.schedule(joinTimeoutMs, stop);
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, stop);
  await exited;
  timeout.cancel();
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.off(signal, stop);
  if (isReady) return;
  for (const text of warnings) printError(text);
  throw new Error(
    (await containsNode(realDisk, dataDir))
      ? `this host is a member, but did not become ready, and ${unit} was not started. The cluster may need its vote. ` +
          "Check that Docker runs, and that TCP ports 6443 and 2380 are open between the hosts. Then run this command again"
      : "this host has not joined. Remove the cause above, and run this command again",
  );
}

/** A node's warnings at startup usually resolve themselves, so they wait in `held` until the join fails or is stuck. */
export function linesToShow(logLine: string, held: Set<string>, elapsedMs: number): string[] {
  if (/^\S+ (INFO|DEBUG) /.test(logLine)) return [];
  const text = logLine.replace(/^\S+ WARN +/, "warning: ");
  const isStuck = logLine.includes("; retrying") && elapsedMs > reachTimeoutMs;
  held.add(text);
  if (text !== logLine && !isStuck) return [];
  const lines = [...held];
  held.clear();
  return lines;
}

/** Runs the checks with this node's own kubeconfig. */
async function checkNodes(): Promise<number> {
  const env = { ...process.env, KUBECONFIG: undefined };
  const [code] = await once(spawn(process.execPath, ["doctor", "--nodes"], { env, stdio: "inherit" }), "exit");
  if (code === 0) return 0;
  print('\nThis host is in the cluster, but a check has failed. Fix that, and run "wherry doctor --nodes".');
  return 1;
}

export function nextSteps(role: string, hadJoined: boolean): string[] {
  if (role === "agent") return ['To check its pod network, run "wherry doctor --nodes" on a server.'];
  if (role !== "server" || hadJoined) return [];
  return [`Several servers take no built-in backups. Unless the cluster has a schedule, set one: ${scheduleCommand}`];
}
