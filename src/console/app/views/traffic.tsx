import { useEffect, useRef, useState } from "preact/hooks";
import { formatBytes } from "../../../lib/byte_size.ts";
import type { ClusterTraffic, TrafficFlow, TrafficPeer } from "../../../wherry_api/metrics/traffic_report.ts";
import { AppStatus } from "../components.tsx";
import { linkTo, usePolled } from "../hooks.ts";
import type { App } from "../model/apps.ts";
import { boxHeight, boxWidth, edgesOf, keyOf, trafficGraphOf } from "../model/metrics/traffic_graph.ts";
import { strings } from "../strings.ts";

const { traffic: texts } = strings;

interface TrafficProps {
  readonly apps: readonly App[];
  /** The key of the app that the user has selected. */
  readonly selectedKey: string | undefined;
  readonly onSelect: (key: string | undefined) => void;
}

export const keyOfApp = ({ kind, namespace, name }: App) => keyOf({ kind, namespace, name });

/** Traffic between apps, as a graph and as a table. */
export function Traffic({ apps, selectedKey, onSelect }: TrafficProps) {
  // In the response, `calls` lists the traffic flows, and `silent` names the nodes that returned no data.
  const traffic = usePolled<ClusterTraffic>("/wherry/v1/traffic", 5000);
  const appsByKey = new Map(apps.map((app) => [keyOfApp(app), app]));
  const flows = (traffic.value?.calls ?? []).filter(
    ({ from, to }) => appsByKey.has(keyOf(from)) || appsByKey.has(keyOf(to)),
  );
  return (
    <section class="card traffic">
      <h2>{texts.title}</h2>
      {traffic.value === undefined && traffic.failure === undefined && (
        <p class="quiet">{strings.home.checkingTitle}</p>
      )}
      {traffic.failure !== undefined && <p class="quiet">{texts.failed}</p>}
      {traffic.value !== undefined && flows.length === 0 && <p class="quiet">{texts.none}</p>}
      {flows.length > 0 && (
        <>
          <p class="quiet">{texts.hint}</p>
          <TrafficGraphView flows={flows} appsByKey={appsByKey} selectedKey={selectedKey} onSelect={onSelect} />
          <details>
            <summary>{texts.showAsTable}</summary>
            <Table flows={flows} />
          </details>
        </>
      )}
      {(traffic.value?.silent.length ?? 0) > 0 && (
        <p class="quiet">
          {texts.noDataFrom}
          {traffic.value?.silent.join(", ")}
        </p>
      )}
    </section>
  );
}

interface TrafficGraphProps extends Omit<TrafficProps, "apps"> {
  readonly flows: readonly TrafficFlow[];
  readonly appsByKey: ReadonlyMap<string, App>;
}

function TrafficGraphView({ flows, appsByKey, selectedKey, onSelect }: TrafficGraphProps) {
  const [ref, width] = useWidth();
  const [hoveredKey, setHoveredKey] = useState<string>();
  const peersByKey = new Map(flows.flatMap(({ from, to }) => [from, to].map((peer) => [keyOf(peer), peer] as const)));
  const { boxes, lines, height } = trafficGraphOf(
    [...peersByKey.keys()].sort(compareExternalFirst),
    edgesOf(flows),
    width,
  );
  const focusedKey = hoveredKey ?? (selectedKey !== undefined && peersByKey.has(selectedKey) ? selectedKey : undefined);
  const connectedToFocused = new Set(
    lines.filter(({ from, to }) => from === focusedKey || to === focusedKey).flatMap(({ from, to }) => [from, to]),
  );
  const isDimmed = (...keys: readonly string[]) => focusedKey !== undefined && !keys.includes(focusedKey);
  const showsLabels = lines.length <= maxLabelledEdges && width > 600;
  const rates = new Map(flows.map((flow) => [`${keyOf(flow.from)} ${keyOf(flow.to)}`, rateText(flow)]));
  return (
    <>
      <div class="drawing" ref={ref} style={{ height: `${height}px` }}>
        <svg width={width} height={height} aria-hidden="true">
          <defs>
            <marker
              id="tip"
              viewBox="0 0 8 8"
              refX="4"
              refY="4"
              markerWidth="9"
              markerHeight="9"
              markerUnits="userSpaceOnUse"
              orient="auto"
            >
              <path d="M0 0L8 4L0 8z" />
            </marker>
          </defs>
          {lines.map(({ from, to, path, width: thickness }) => (
            <path
              key={`${from} ${to}`}
              class={isDimmed(from, to) ? "line far" : "line"}
              d={path}
              stroke-width={thickness}
              marker-end="url(#tip)"
            />
          ))}
          {showsLabels &&
            lines.map(({ from, to, middle: [x, y] }) => (
              <text key={`${from} ${to}`} x={x} y={y + 4} text-anchor="middle">
                {rates.get(`${from} ${to}`)}
              </text>
            ))}
        </svg>
        {boxes.map(({ key, x, y }) => (
          <button
            type="button"
            key={key}
            class={`box ${focusedKey !== undefined && key !== focusedKey && !connectedToFocused.has(key) ? "far" : ""}`}
            aria-pressed={key === selectedKey}
            style={{ left: `${x}px`, top: `${y}px`, width: `${boxWidth}px`, height: `${boxHeight}px` }}
            onClick={() => onSelect(key === selectedKey ? undefined : key)}
            onMouseEnter={() => setHoveredKey(key)}
            onMouseLeave={() => setHoveredKey(undefined)}
          >
            <BoxText peer={peersByKey.get(key)} app={appsByKey.get(key)} />
          </button>
        ))}
      </div>
      <div aria-live="polite">
        {selectedKey !== undefined && (
          <SelectedAppTraffic flows={flows} selectedKey={selectedKey} app={appsByKey.get(selectedKey)} />
        )}
      </div>
    </>
  );
}

/** A graph with more edges than this is drawn without labels, because they would be unreadable. */
const maxLabelledEdges = 12;

/** Sorts external peers before apps. Only the key of an app contains a slash. */
const compareExternalFirst = (a: string, b: string) =>
  Number(a.includes("/")) - Number(b.includes("/")) || a.localeCompare(b);

const nameOf = (peer: TrafficPeer) => ("name" in peer ? peer.name : texts.peerKinds[peer.kind]);

function BoxText({ peer, app }: { readonly peer: TrafficPeer | undefined; readonly app: App | undefined }) {
  if (peer === undefined) return null;
  return (
    <>
      <b class="box-name" title={nameOf(peer)}>
        {nameOf(peer)}
      </b>
      {app !== undefined ? <AppStatus app={app} /> : <small>{"name" in peer ? peer.namespace : ""}</small>}
    </>
  );
}

function rateText({ bytesPerSecond, requestsPerSecond }: TrafficFlow): string {
  if (requestsPerSecond !== undefined) return `${formatRate(requestsPerSecond)}/s`;
  return `${formatBytes(bytesPerSecond)}/s`;
}

const formatRate = (value: number) => (value < 10 ? value.toFixed(1) : String(Math.round(value)));

interface SelectedAppProps {
  readonly flows: readonly TrafficFlow[];
  readonly selectedKey: string;
  readonly app: App | undefined;
}

function SelectedAppTraffic({ flows, selectedKey, app }: SelectedAppProps) {
  const callees = flows.filter(({ from }) => keyOf(from) === selectedKey).map((flow) => ({ peer: flow.to, flow }));
  const callers = flows.filter(({ to }) => keyOf(to) === selectedKey).map((flow) => ({ peer: flow.from, flow }));
  const list = (title: string, all: typeof callees) =>
    all.length > 0 && (
      <p>
        {title} {all.map(({ peer, flow }) => `${nameOf(peer)} (${rateText(flow)})`).join(", ")}
      </p>
    );
  return (
    <div class="chosen">
      {app !== undefined && (
        <a href={linkTo("app", app.namespace, app.typeName, app.name)}>{`${texts.open} ${app.name}`}</a>
      )}
      {list(texts.calledBy, callers)}
      {list(texts.calls, callees)}
      {callees.length + callers.length === 0 && <p>{texts.noTraffic}</p>}
    </div>
  );
}

function Table({ flows }: { readonly flows: readonly TrafficFlow[] }) {
  const fullName = (peer: TrafficPeer) => ("name" in peer ? `${peer.namespace}/${peer.name}` : nameOf(peer));
  return (
    <table>
      <thead>
        <tr>
          <th>{texts.source}</th>
          <th>{texts.destination}</th>
          <th class="number">{texts.connections}</th>
          <th class="number">{texts.bytes}</th>
          <th class="number">{texts.requests}</th>
        </tr>
      </thead>
      <tbody>
        {flows.map((flow) => (
          <tr key={`${keyOf(flow.from)} ${keyOf(flow.to)}`}>
            <td data-name={texts.source}>{fullName(flow.from)}</td>
            <td data-name={texts.destination}>{fullName(flow.to)}</td>
            <td class="number" data-name={texts.connections}>
              {flow.connections}
            </td>
            <td class="number" data-name={texts.bytes}>
              {formatBytes(flow.bytesPerSecond)}
            </td>
            <td class="number" data-name={texts.requests}>
              {flow.requestsPerSecond === undefined ? "" : formatRate(flow.requestsPerSecond)}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** Returns a ref, and the current width of its element. */
function useWidth() {
  const ref = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(600);
  useEffect(() => {
    const element = ref.current;
    if (element === null) return undefined;
    const observer = new ResizeObserver(() => setWidth(element.clientWidth));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return [ref, width] as const;
}
