/** Asks the servers for their links, and visits the relay as a visitor would. See `src/relay/DESIGN.md`. */
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import { abortAfter } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { type TokenVisitOptions, tokenProblem } from "../../../ingress/checks/token_visit.ts";
import type { Dialer } from "../../../node/host.ts";
import { tokenHost } from "../../../wherry_api/networking/checks.ts";
import type { RelayInfo, RelayRecord } from "../../../wherry_api/networking/relay.ts";
import { mainRelayIp, type RelayReport } from "../../../wherry_api/networking/relay_check.ts";
import { relayedDomains } from "../../../wherry_api/networking/relay_config.ts";
import { bypassesRelay, outdatedDomains } from "../../../wherry_api/networking/relay_names.ts";
import { relayLinkOperation } from "../operations.ts";

export interface VisitOptions extends TokenVisitOptions {
  readonly dialer: Pick<Dialer, "connect">;
  readonly nodeRpc: Pick<NodeRpcClient, "call">;
  /** This server's address, at which a domain is visited for comparison. */
  readonly nodeIp: string;
  serverNames(): readonly string[];
}

const relayPorts = [80, 443];
const timeoutMs = 3000;
/** Stays below the relay's limit for one visitor's connections. */
const concurrentVisits = 8;
/** Domains whose turn comes later are left out, so that a slow relay does not hold up the alerts. */
const lastVisitMs = 5000;

export async function visitRelay(options: VisitOptions, info: RelayInfo, relay: RelayRecord): Promise<RelayReport> {
  const { isActive, published } = info;
  const isInUse = published.domains.length > 0 || published.ports.length > 0 || published.isApiPublished;
  const facts = { address: relay.address, isActive, isInUse };
  if (!isActive) return { ...facts, servers: [], ports: [], domains: [] };
  const ip = mainRelayIp(relay.ips) ?? relay.address;
  const [answers, ...connectProblems] = await Promise.all([
    Promise.all(options.serverNames().map((name) => readLink(options, name))),
    ...relayPorts.map((port) => connectProblem(options, ip, port)),
  ]);
  const servers = answers.map(({ passing: _passing, ...server }) => server);
  // A connection alone does not show who answers. The pinned link does, with a token that comes back through it.
  const hasLink = servers.some(({ link }) => link.isConnected);
  const checkPort = async (port: number, index: number) => {
    const closed = connectProblems[index];
    if (closed !== undefined) return { port, problem: closed, isClosed: true };
    if (!hasLink) return { port, problem: "it accepts connections, but no server has a link to the relay" };
    return {
      port,
      problem: await tokenProblem(options, { address: ip, ...(port === 443 && { serverName: tokenHost }) }),
    };
  };
  const ports = await Promise.all(relayPorts.map(checkPort));
  const problem = ports.find(({ port }) => port === 443)?.problem;
  const passingLists = answers.flatMap(({ passing }) => (passing === undefined ? [] : [passing]));
  const isHeld = (entry: string | number) =>
    passingLists.length === 0 || passingLists.some((list) => list.includes(entry));
  const outdated = outdatedDomains(published, relay.ips).filter(({ domain }) => isHeld(domain));
  const names = relayedDomains(info).filter((domain) => isHeld(domain) && !bypassesRelay(domain, relay.ips));
  const unheldDomains = relayedDomains(info).filter((domain) => !isHeld(domain));
  const unheldPorts = published.ports.map(({ port }) => port).filter((port) => !isHeld(port));
  const domains =
    problem === undefined ? await visitDomains(options, ip, names) : names.map((domain) => ({ domain, problem }));
  return {
    ...facts,
    servers,
    ports,
    domains,
    ...(unheldDomains.length > 0 && { unheldDomains }),
    ...(outdated.length > 0 && { outdatedDomains: outdated }),
    ...(unheldPorts.length > 0 && { unheldPorts }),
  };
}

type ServerAnswer = RelayReport["servers"][number] & { readonly passing?: readonly (string | number)[] | undefined };

async function readLink({ nodeRpc }: VisitOptions, name: string): Promise<ServerAnswer> {
  const unconnected = (problem: string) => ({ isConnected: false, problem, closedPorts: [] });
  try {
    const { link, domains, ports = [] } = await nodeRpc.call(name, relayLinkOperation, {}, { timeoutMs });
    const passing = domains && [...domains, ...ports];
    return { name, passing, link: link ?? unconnected("its proxy has not dialled the relay yet") };
  } catch (error) {
    return { name, link: unconnected(`the server did not answer (${describeError(error)})`), isSilent: true };
  }
}

async function connectProblem({ dialer, clock }: VisitOptions, ip: string, port: number): Promise<string | undefined> {
  const timeout = abortAfter(clock, timeoutMs);
  try {
    (await dialer.connect(ip, port, timeout.signal)).close();
    return undefined;
  } catch (error) {
    return timeout.signal.aborted ? `no answer within ${timeoutMs / 1000} s` : describeError(error);
  } finally {
    timeout.cancel();
  }
}

async function visitDomains(options: VisitOptions, ip: string, names: readonly string[]) {
  const deadlineMs = options.clock.monotonicMs() + lastVisitMs;
  const waiting = names.values();
  const visits: RelayReport["domains"] = [];
  const work = async () => {
    for (const domain of waiting) {
      if (options.clock.monotonicMs() > deadlineMs) return;
      visits.push({ domain, problem: await domainProblem(options, ip, domain) });
    }
  };
  await Promise.all(Array.from({ length: concurrentVisits }, work));
  return visits.sort((a, b) => a.domain.localeCompare(b.domain));
}

/** A visit that also fails at home, as for a host that demands a client certificate, is not the relay's fault. */
async function domainProblem(options: VisitOptions, ip: string, serverName: string): Promise<string | undefined> {
  const visit = (address: string) => tokenProblem(options, { address, serverName });
  const problem = await visit(ip);
  return problem !== undefined && (await visit(options.nodeIp)) === undefined ? problem : undefined;
}
