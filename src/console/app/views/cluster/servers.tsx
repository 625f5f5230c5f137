import { useState } from "preact/hooks";
import { isUpgradeRunning, upgradePath } from "../../../../cluster/upgrade/paths.ts";
import type { UpgradeOverview } from "../../../../cluster/upgrade/status.ts";
import { isReady, isSucceededOrDeleting } from "../../../../health/diagnosis/pod_view.ts";
import { jointRestartRemedy, refusalOf } from "../../../../health/diagnosis/refused_nodes.ts";
import { integerValue, milliValue, parseQuantity } from "../../../../kinds/machinery/quantity.ts";
import { formatBytes } from "../../../../lib/byte_size.ts";
import { wherryVersionFromKubeletVersion } from "../../../../lib/version.ts";
import { type Forecast, forecastPath } from "../../../../wherry_api/metrics/forecast.ts";
import { type NodeMemory, roomText } from "../../../../wherry_api/metrics/node_memory.ts";
import { isNodeReady } from "../../../../wherry_api/node/node_ready.ts";
import type { Cluster } from "../../cluster.ts";
import { Failure } from "../../components.tsx";
import { useConnections } from "../../connections.ts";
import { linkTo, type Polled, usePolled } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import type { Members } from "../../model/members.ts";
import { replicationLagOf } from "../../model/metrics/forecast.ts";
import { cpuText, type NodeUsageSample, usageOf } from "../../model/metrics/usage.ts";
import { Badge, Icon, Notice, PageHeader } from "../../ui/index.ts";
import { keyOfApp, Traffic } from "../traffic.tsx";
import { distinctWherryVersions, useNodes } from "./nodes.ts";
import { strings as text } from "./strings.ts";

interface ServersProps {
  readonly cluster: Cluster;
  readonly members: Polled<Members>;
}

/** The Servers page, which shows each node's Raft role, pods and resource usage. */
export function Servers({ cluster, members }: ServersProps) {
  const nodes = useNodes();
  const versions = distinctWherryVersions(nodes.items);
  const upgrade = usePolled<UpgradeOverview>(upgradePath, 10_000).value?.upgrade;
  const metrics = usePolled<{ readonly items: readonly NodeUsageSample[] }>(
    "/apis/metrics.k8s.io/v1beta1/nodes",
    10_000,
  );
  // The forecast response also has the data from which each server's replication lag is computed.
  const { value: forecast } = usePolled<Forecast>(forecastPath, 10_000);
  const membersWithoutNode = members.value?.members.filter(
    ({ name }) => !nodes.items.some(({ metadata }) => metadata.name === name),
  );
  const [selectedAppKey, selectApp] = useState<string>();
  const apps = cluster.apps;
  const connections = [...(members.value?.members ?? []), ...useConnections(nodes.items)];
  const refusals = new Set(
    connections.flatMap(({ name, refusedVersion }) =>
      refusedVersion ? `${name} is ${refusalOf(name, { connections })}.` : [],
    ),
  );
  return (
    <>
      <PageHeader title={text.title}>
        <a class="button" href={linkTo("servers", "upgrade")}>
          <Icon name="upgrade" />
          {text.upgrade.title}
        </a>
        <a class="button primary" href={linkTo("servers", "add")}>
          <Icon name="plus" />
          {text.add.title}
        </a>
      </PageHeader>
      <Failure failure={nodes.failure} />
      {upgrade !== undefined && isUpgradeRunning(upgrade) ? (
        <Notice tone="info">
          {text.upgrade.inProgress} <a href={linkTo("servers", "upgrade")}>{text.upgrade.showProgress}</a>
        </Notice>
      ) : (
        versions.length > 1 && <Notice tone="warning">{text.versions(versions)}</Notice>
      )}
      {refusals.size > 0 && (
        <Notice tone="bad">
          {[...refusals].join(" ")} {jointRestartRemedy.text} <code>{jointRestartRemedy.command}</code>
        </Notice>
      )}
      <div class="servers">
        {nodes.items.map((node) => {
          const { name } = node.metadata;
          const usage = metrics.value?.items.find(({ metadata }) => metadata.name === name)?.usage;
          const pods = cluster.objects.pods.filter(({ spec }) => spec.nodeName === name);
          const ready = isNodeReady(node);
          const { cpu = "0", memory = "0" } = node.status.allocatable ?? {};
          const version = wherryVersionFromKubeletVersion(node.status.nodeInfo?.kubeletVersion);
          const totalUsage = usage === undefined ? undefined : usageOf([usage]);
          return (
            <section class={`card server ${ready ? "" : "bad"}`} key={name}>
              <div class="card-header">
                <h2>{name}</h2>
                <Badge tone={ready ? "good" : "bad"}>{ready ? text.ready : text.notReady}</Badge>
              </div>
              <RaftRole members={members.value} name={name} lag={forecast && replicationLagOf(forecast, name)} />
              {version !== undefined && <p class="quiet">{text.servers.version(version)}</p>}
              {totalUsage !== undefined && (
                <>
                  <Meter
                    name={text.servers.cpu}
                    fraction={totalUsage.cpuMilli / milliValue(parseQuantity(cpu))}
                    text={`${cpuText(totalUsage.cpuMilli)} / ${cpu}`}
                  />
                  <Meter
                    name={text.servers.memory}
                    fraction={totalUsage.memoryBytes / integerValue(parseQuantity(memory))}
                    text={`${formatBytes(totalUsage.memoryBytes)} / ${formatBytes(integerValue(parseQuantity(memory)))}`}
                  />
                </>
              )}
              <Room memory={forecast?.nodes.find((one) => one.name === name)?.memory} />
              <p>{text.servers.pods(pods.length)}</p>
              <Pods apps={apps} node={name} selectedAppKey={selectedAppKey} selectApp={selectApp} />
            </section>
          );
        })}
        {membersWithoutNode?.map(({ id, name }) => (
          <section class="card server" key={id}>
            <h2>{name}</h2>
            <RaftRole members={members.value} name={name} />
          </section>
        ))}
      </div>
      <Traffic apps={apps} selectedKey={selectedAppKey} onSelect={selectApp} />
      {members.failure !== undefined && <p class="quiet">{text.servers.membersForbidden}</p>}
    </>
  );
}

interface PodsProps {
  readonly apps: readonly App[];
  readonly node: string;
  /** The key of the app that the user has selected, here or in the traffic graph. */
  readonly selectedAppKey: string | undefined;
  readonly selectApp: (key: string | undefined) => void;
}

/** The pods on a node, grouped by app. */
function Pods({ apps, node, selectedAppKey, selectApp }: PodsProps) {
  const appsOnNode = apps.flatMap((app) => {
    const pods = app.pods.filter((pod) => pod.spec.nodeName === node && !isSucceededOrDeleting(pod));
    return pods.length === 0
      ? []
      : [{ app, key: keyOfApp(app), count: pods.length, ready: pods.filter(isReady).length }];
  });
  return (
    <ul class="pods">
      {appsOnNode.map(({ app, key, count, ready }) => (
        <li key={key}>
          <button
            type="button"
            class={ready === count ? "up" : "down"}
            aria-pressed={key === selectedAppKey}
            title={`${app.namespace}/${app.name}: ${ready}/${count}`}
            onClick={() => selectApp(key === selectedAppKey ? undefined : key)}
          >
            {app.name}
            {ready < count ? ` ${ready}/${count}` : count > 1 ? ` \u00d7${count}` : ""}
          </button>
        </li>
      ))}
    </ul>
  );
}

interface RaftRoleProps {
  readonly members: Members | undefined;
  readonly name: string;
  /** The number of changes by which this member is behind. */
  readonly lag?: number | undefined;
}

function RaftRole({ members, name, lag }: RaftRoleProps) {
  const member = members?.members.find((one) => one.name === name);
  if (member === undefined) return null;
  const { connected, isLeader, role, roundTripMs } = member;
  const presentRole = isLeader ? text.servers.leader : text.servers.follower;
  const absence = member.refusedVersion ? text.servers.refused : text.servers.unreachable;
  const state = connected ? presentRole : absence;
  const roundTripText = roundTripMs === undefined || isLeader || !connected ? "" : `, ${roundTripMs.toFixed(1)} ms`;
  return (
    <p class={connected ? "role" : "role away"}>
      {text.servers.storeRole}: {role === "witness" ? `${text.servers.witness}, ` : ""}
      {state}
      {connected && !isLeader && lag !== undefined && `, ${text.servers.lag(lag)}`}
      {roundTripText}
    </p>
  );
}

function Room({ memory }: { readonly memory: NodeMemory | undefined }) {
  if (memory === undefined) return null;
  const usedBytes = memory.swapBytes - memory.freeSwapBytes;
  return (
    <>
      {memory.swapBytes > 0 && (
        <Meter
          name={text.servers.swap}
          fraction={usedBytes / memory.swapBytes}
          text={`${formatBytes(usedBytes)} / ${formatBytes(memory.swapBytes)}`}
        />
      )}
      <p>{text.servers.room(roomText(memory))}</p>
    </>
  );
}

function Meter({ name, fraction, text }: { readonly name: string; readonly fraction: number; readonly text: string }) {
  return (
    <label class="meter">
      {name}
      <meter min={0} max={1} high={0.85} value={Number.isFinite(fraction) ? fraction : 0} />
      <span>{text}</span>
    </label>
  );
}
