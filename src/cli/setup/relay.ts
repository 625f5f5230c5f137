/** Enrols or upgrades a relay, by the steps in src/relay/DESIGN.md. */
import { z } from "zod";
import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { relayUnit } from "../../cluster/installation/relay_service.ts";
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { ipFamily } from "../../lib/ip.ts";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { isValidSan } from "../../wherry_api/cluster/tls_san.ts";
import {
  RelayCheck,
  type RelayEnrolment,
  RelayIdentity,
  RelayInfo,
  type RelayRecord,
  relayCheckPath,
  relayKeyPath,
  relayPath,
} from "../../wherry_api/networking/relay.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";
import { readOutput, shellQuote } from "../ssh.ts";
import { change, unpackPackage } from "./install.ts";
import type { Package } from "./packages.ts";
import { refusal, type SetupRequest } from "./plan.ts";
import { isRecordedRelay, type RelayFacts } from "./relay_plan.ts";
import type { RootShell } from "./root_shell.ts";

const checkTimeoutMs = 45_000;

const ClusterKey = z.object({ clusterKey: z.string() });

const ensureClusterKey = async (api: ApiConnection) =>
  ClusterKey.parse(await api.json({ method: "POST", path: relayKeyPath })).clusterKey;

const checkRelay = async (api: ApiConnection) =>
  RelayCheck.parse(await api.json({ method: "GET", path: relayCheckPath }));

const hasLink = ({ servers }: RelayCheck) => servers.some(({ link }) => link.isConnected);

const record = (api: ApiConnection, body: RelayEnrolment) => api.json({ method: "PUT", path: relayPath, body });

function restoreRecord(api: ApiConnection, { address, ips, publicKey, protocols, version }: RelayRecord) {
  return record(api, { address, ips, identity: { publicKey, protocols, version }, replaces: true });
}

export async function readRelayFacts(
  cli: Cli,
  request: SetupRequest,
  clusterVersion: string,
  givenAddress: string | undefined,
): Promise<RelayFacts> {
  const { api } = await cli.session();
  const response = await api.json({ method: "GET", path: relayPath }).catch((error: unknown) => {
    if (!isNotFound(error)) throw error;
    throw refusal(`the cluster runs Wherry ${clusterVersion}, which cannot use a relay. Upgrade it first`);
  });
  const info = RelayInfo.parse(response);
  const check = info.isActive && info.relay !== undefined ? await checkRelay(api) : undefined;
  const isLinked = check !== undefined && hasLink(check);
  // An upgrade keeps an address that works, because the owner may have given it with --address.
  const keptAddress = isLinked && isRecordedRelay(request, info) ? info.relay?.address : undefined;
  const address = (givenAddress ?? keptAddress ?? (await sshHostName(cli, request.target))).toLowerCase();
  const trustedKey = request.host.relay?.identity?.clusterKey;
  return {
    clusterVersion,
    info,
    doesRecordedAnswer: isLinked || check?.ports.some(({ problem }) => problem === undefined) === true,
    servesOtherCluster: trustedKey !== undefined && trustedKey !== (await ensureClusterKey(api)),
    address,
    ips: await ipsOf(cli, address),
  };
}

/** The name behind an alias of the owner's SSH configuration. */
async function sshHostName({ env }: Cli, target: string): Promise<string> {
  const ssh = env.commandRunner.start("ssh", ["-G", "--", target], undefined, 30_000);
  const name = /^hostname (\S+)/m.exec(await readOutput(ssh, "read the SSH configuration"))?.[1];
  if (name === undefined) throw refusal(`ssh reports no host name for ${target}: give the relay's with --address`);
  return name;
}

async function ipsOf({ env }: Cli, address: string): Promise<string[]> {
  const unusable = (reason: string) =>
    refusal(`the servers cannot dial "${address}", which ${reason}: give the relay's public address with --address`);
  if (!isValidSan(address) || address.startsWith("*")) throw unusable("is neither a host name nor an IP address");
  const ips = ipFamily(address) === undefined ? await env.resolveHost?.(address).catch(() => undefined) : [address];
  if (ips === undefined || ips.length === 0) throw unusable("does not resolve");
  if (ips.some((ip) => ip.startsWith("127.") || ip === "::1")) throw unusable("is a loopback address");
  return [...new Set(ips)];
}

async function readIdentity(shell: RootShell, executable = "wherry"): Promise<RelayIdentity> {
  const output = await shell.run(`${executable} relay identity`, "read the relay's key");
  const identity = tryParseJsonAs(RelayIdentity, output);
  if (identity === undefined) throw new Error(`"wherry relay identity" printed no key, but: ${printable(output)}`);
  return identity;
}

/**
 * Throws if the servers could not link to the uploaded version of the recorded relay. Only they know their protocol,
 * and they check it when a relay is recorded.
 */
export async function requireCommonProtocol(cli: Cli, shell: RootShell, pkg: Package, relay: RelayRecord) {
  const { api } = await cli.session();
  const { protocols, version } = await readIdentity(shell, await unpackPackage(shell, pkg));
  if (relay.protocols.every((protocol) => protocols.includes(protocol))) return;
  await restoreRecord(api, { ...relay, protocols, version }).catch((error: unknown) => {
    throw refusal(`the cluster would lose its relay with Wherry ${pkg.version}: ${describeError(error)}`);
  });
  await restoreRecord(api, relay);
}

/** `isNewProgram` is true if this run has installed a package. */
export async function enrolRelay(
  cli: Cli,
  shell: RootShell,
  { host }: SetupRequest,
  { address, ips, info }: RelayFacts,
  isNewProgram: boolean,
): Promise<void> {
  const { api } = await cli.session();
  const identity = await readIdentity(shell);
  const clusterKey = await ensureClusterKey(api);
  await change(shell, `wherry relay trust ${shellQuote(clusterKey)}`, "give the relay the cluster's key");
  // A restart drops the visitors' connections, so a new address or key alone causes none.
  if (isNewProgram || host.relay?.isRunning !== true) {
    const script = `
systemctl enable ${relayUnit}
systemctl restart ${relayUnit}
sleep 2
systemctl is-active --quiet ${relayUnit} || { journalctl --unit ${relayUnit} --lines 15 --output cat --no-pager; exit 1; }`;
    await change(shell, script, `start ${relayUnit}`);
  }
  const replaces = info.relay !== undefined;
  await record(api, { address, ips: [...ips], identity: { ...identity, clusterKey }, replaces });
}

/** Waits until a server has a link, and both ports answer from home. A working relay stays if its successor fails. */
export async function waitForRelay(cli: Cli, request: SetupRequest, facts: RelayFacts): Promise<void> {
  const { clock } = cli.env;
  const { api } = await cli.session();
  const endMs = clock.monotonicMs() + checkTimeoutMs;
  let problems = problemsOf(await checkRelay(api));
  while (problems.length > 0 && clock.monotonicMs() < endMs) {
    await sleep(clock, 1000);
    problems = problemsOf(await checkRelay(api));
  }
  if (problems.length === 0) return;

  const { firewall } = request.host;
  const previous = facts.info.relay;
  const hasMoved = !isRecordedRelay(request, facts.info) || previous?.address !== facts.address;
  const isKept = previous !== undefined && hasMoved && facts.doesRecordedAnswer;
  if (isKept) await restoreRecord(api, previous);
  const opening = firewall === "ufw" ? ' ("ufw allow 80,443/tcp")' : "";
  throw new Error(
    [
      `the relay runs, but the cluster cannot use it at ${facts.address}:`,
      ...problems.map((problem) => `  ${printable(problem)}`),
      ...(firewall === undefined
        ? []
        : [`${firewall} is active on the host. Allow TCP ports 80 and 443 in it${opening}.`]),
      ...(isKept ? [`The cluster keeps its relay ${previous.address}.`] : []),
      "Check the address, and that the provider's firewall allows both ports. Then run this command again",
    ].join("\n"),
  );
}

function problemsOf(check: RelayCheck): string[] {
  const linkProblem = check.servers.find(({ link }) => link.problem !== undefined)?.link.problem ?? "still connecting";
  return [
    ...(hasLink(check) ? [] : [`no server has a link: ${linkProblem}`]),
    ...check.ports.flatMap(({ port, problem }) => (problem === undefined ? [] : `port ${port}: ${problem}`)),
  ];
}
