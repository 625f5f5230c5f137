/** Reduces a check of the relay to one finding with the first fault, and others for entries that do not pass. Pure. */
import { shortList } from "../../../wherry_api/cluster/survival.ts";
import type { RelayReport } from "../../../wherry_api/networking/relay_check.ts";
import { describeOutdated } from "../../../wherry_api/networking/relay_names.ts";
import type { Finding } from "../finding.ts";

type Fault = Pick<Finding, "finding" | "risk"> & { readonly command?: string; readonly isOutage: boolean };

const noVisitors = "Visitors from the internet cannot reach what is published. The apps keep running at home";

export const relayFindings = (report: RelayReport | undefined): Finding[] =>
  report === undefined ? [] : [...faultFindings(report), ...unheldFindings(report), ...outdatedFindings(report)];

const outdatedFindings = ({ outdatedDomains = [] }: RelayReport): Finding[] =>
  outdatedDomains.slice(0, 1).map((first) => ({
    id: "RelayNameOutdated",
    severity: "high",
    finding: describeOutdated(first),
    risk: `Visitors of ${shortList(outdatedDomains.map(({ domain }) => domain))} reach nothing, or the next user of that address`,
    command: "wherry relay status",
    autoFixable: false,
  }));

/** It has its own ID, so that its alert does not hide a later failure of the relay. */
function unheldFindings({ unheldDomains = [], unheldPorts = [] }: RelayReport): Finding[] {
  const entries = [...unheldDomains, ...unheldPorts.map((port) => `port ${port}`)];
  if (entries.length === 0) return [];
  return [
    {
      id: "PublishedNotServed",
      severity: "medium",
      finding: `the relay does not pass ${shortList(entries)}, because the app no longer serves what was published. Give it back to the app, or remove it with "wherry relay withdraw"`,
      risk: "Visitors from the internet cannot reach the app there",
      command: "wherry relay status",
      autoFixable: false,
    },
  ];
}

function faultFindings(report: RelayReport): Finding[] {
  const fault = firstFault(report);
  if (fault === undefined) return [];
  const isOutage = fault.isOutage && report.isInUse;
  const { finding, risk, command = "wherry relay status" } = fault;
  // It has no `about`, so it stays one alert if the cause changes or the relay is replaced.
  return [{ id: "RelayFails", severity: isOutage ? "high" : "medium", finding, risk, command, autoFixable: false }];
}

function firstFault({ address, isActive, servers, ports, domains }: RelayReport): Fault | undefined {
  const relay = `the relay ${address}`;
  const outage = (finding: string, risk = noVisitors): Fault => ({ finding, risk, isOutage: true });
  const problemAt = (port: number) => ports.find((one) => one.port === port)?.problem;
  const openPort = (port: number) =>
    `Check that its host is up, that wherry-relay.service runs, and that the provider's firewall allows TCP port ${port}`;
  if (!isActive)
    return {
      finding: `this cluster was restored from a backup, so it does not dial ${relay}`,
      risk: "The relay's visitors reach the original cluster, or nothing",
      command: "wherry backup adopt",
      isOutage: false,
    };
  // Other findings report a server that is down.
  const unlinked = servers.filter(({ link, isSilent }) => !link.isConnected && !isSilent);
  const linkProblem = unlinked[0]?.link.problem ?? "it is still connecting";
  if (!servers.some(({ link }) => link.isConnected)) {
    const isClosed = ports.some((one) => one.port === 443 && one.isClosed);
    const advice = isClosed ? ". Also check that the provider's firewall allows TCP port 443" : "";
    return outage(`no server has a link to ${relay}: ${linkProblem}${advice}`);
  }
  if (problemAt(443) !== undefined)
    return outage(`port 443 of ${relay} does not pass visitors: ${problemAt(443)}. ${openPort(443)}`);
  const failed = domains.filter(({ problem }) => problem !== undefined);
  if (failed.length > 0) {
    const names = shortList(failed.map(({ domain }) => domain));
    return outage(
      `${relay} does not pass visits of ${names}: ${failed[0]?.problem}. Read its log with "journalctl -u wherry-relay" on its host`,
      "Visitors from the internet cannot reach these domains, which answer at home",
    );
  }
  const [closed] = servers.flatMap(({ link }) => link.closedPorts);
  if (closed !== undefined)
    return outage(
      `${relay} cannot open the published port ${closed.port}: ${closed.problem}. Free the port on its host, or publish another`,
      "Clients from the internet cannot reach that port",
    );
  if (problemAt(80) !== undefined)
    return {
      finding: `port 80 of ${relay} does not pass visitors: ${problemAt(80)}. ${openPort(80)}`,
      risk: "Its domains get no new certificates, and http:// links to them fail",
      isOutage: false,
    };
  if (unlinked.length === 0) return undefined;
  return {
    finding: `${relay} has no link from ${shortList(unlinked.map(({ name }) => name))}: ${linkProblem}`,
    risk: "If the other servers fail, visitors from the internet cannot reach the cluster",
    isOutage: false,
  };
}
