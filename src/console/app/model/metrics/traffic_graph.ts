/**
 * Lays out the traffic graph: apps are boxes in rows, with clients above the apps that they call. The functions here
 * are pure.
 */
import type { TrafficFlow, TrafficPeer } from "../../../../wherry_api/metrics/traffic_report.ts";

/** An edge of the graph: the traffic from a client to the app that it calls. `from` and `to` are box keys. */
export interface Call {
  readonly from: string;
  readonly to: string;
  readonly bytesPerSecond: number;
}

export interface Box {
  readonly key: string;
  readonly x: number;
  readonly y: number;
}

export interface Line {
  readonly from: string;
  readonly to: string;
  /** SVG path data. */
  readonly path: string;
  readonly width: number;
  /** The position of the label. */
  readonly middle: readonly [x: number, y: number];
}

export interface TrafficGraph {
  readonly boxes: readonly Box[];
  readonly lines: readonly Line[];
  readonly height: number;
}

export const boxWidth = 106;
export const boxHeight = 44;
const columnGap = 8;
const rowGap = 14;
const layerGap = 56;

export function keyOf(peer: TrafficPeer): string {
  return "name" in peer ? `${peer.kind}/${peer.namespace}/${peer.name}` : peer.kind;
}

export const edgesOf = (flows: readonly TrafficFlow[]): Call[] =>
  flows.map(({ from, to, bytesPerSecond }) => ({ from: keyOf(from), to: keyOf(to), bytesPerSecond }));

/** Computes the layout. `keys` identifies all boxes to display. Boxes without any traffic are placed last. */
export function trafficGraphOf(keys: readonly string[], calls: readonly Call[], width: number): TrafficGraph {
  const edges = calls.filter(({ from, to }) => from !== to && keys.includes(from) && keys.includes(to));
  const layers = sortLayers(layersOf(keys, edges), edges);
  const isolated = keys.filter((key) => !edges.some(({ from, to }) => from === key || to === key));
  const boxes = new Map<string, Box>();
  const columns = Math.max(1, Math.floor((width + columnGap) / (boxWidth + columnGap)));
  let y = 0;
  for (const layer of [...layers, isolated]) {
    if (layer.length === 0) continue;
    // If a layer is too wide for one row, distribute its boxes evenly over several rows.
    const rows = Math.ceil(layer.length / columns);
    const boxesPerRow = Math.ceil(layer.length / rows);
    for (let row = 0; row < rows; row++) {
      const keysOfRow = layer.slice(row * boxesPerRow, (row + 1) * boxesPerRow);
      // A row with few boxes gets wider spacing.
      const columnStride = Math.min(boxWidth * 1.7, (width + columnGap) / keysOfRow.length);
      const left = (width - (keysOfRow.length - 1) * columnStride - boxWidth) / 2;
      for (const [index, key] of keysOfRow.entries())
        boxes.set(key, { key, x: Math.round(left + index * columnStride), y });
      y += boxHeight + rowGap;
    }
    y += layerGap - rowGap;
  }
  return {
    boxes: [...boxes.values()],
    lines: edges.flatMap((call) => {
      const from = boxes.get(call.from);
      const to = boxes.get(call.to);
      return from === undefined || to === undefined ? [] : [lineOf(call, from, to)];
    }),
    height: Math.max(0, y - layerGap),
  };
}

function lineOf({ from, to, bytesPerSecond }: Call, start: Box, end: Box): Line {
  const pointsDown = end.y > start.y;
  const x1 = start.x + boxWidth / 2;
  const x2 = end.x + boxWidth / 2;
  const y1 = pointsDown ? start.y + boxHeight : start.y;
  // Leave space for the arrowhead.
  const y2 = pointsDown ? end.y - 5 : end.y + boxHeight + 5;
  const bend = (y2 - y1) / 2;
  // The width grows logarithmically above 1 kB per second.
  const width = 1.2 + 0.7 * Math.max(0, Math.log10(bytesPerSecond / 1000));
  return {
    from,
    to,
    path: `M${x1} ${y1}C${x1} ${y1 + bend} ${x2} ${y2 - bend} ${x2} ${y2}`,
    width: Math.round(width * 10) / 10,
    middle: [(x1 + x2) / 2, (y1 + y2) / 2],
  };
}

/**
 * Assigns boxes to layers. A box's layer is the length of the longest chain of calls that leads to it. Calls that close
 * a cycle are ignored.
 */
function layersOf(keys: readonly string[], calls: readonly Call[]): string[][] {
  const incomingCalls = Map.groupBy(withoutCycles(keys, calls), ({ to }) => to);
  const depths = new Map<string, number>();
  const depthOf = (key: string): number => {
    const cachedDepth = depths.get(key);
    if (cachedDepth !== undefined) return cachedDepth;
    const depth = Math.max(-1, ...(incomingCalls.get(key) ?? []).map(({ from }) => depthOf(from))) + 1;
    depths.set(key, depth);
    return depth;
  };
  const connected = new Set(calls.flatMap(({ from, to }) => [from, to]));
  const layers = Map.groupBy(
    keys.filter((key) => connected.has(key)),
    depthOf,
  );
  return [...layers].sort(([a], [b]) => a - b).map(([, layer]) => layer);
}

function withoutCycles(keys: readonly string[], calls: readonly Call[]): Call[] {
  const byCaller = Map.groupBy(calls, ({ from }) => from);
  const calledKeys = new Set(calls.map(({ to }) => to));
  const acyclicCalls: Call[] = [];
  const visited = new Set<string>();
  const onCurrentPath = new Set<string>();
  const visit = (key: string) => {
    if (visited.has(key)) return;
    visited.add(key);
    onCurrentPath.add(key);
    for (const call of byCaller.get(key) ?? []) {
      if (onCurrentPath.has(call.to)) continue;
      acyclicCalls.push(call);
      visit(call.to);
    }
    onCurrentPath.delete(key);
  };
  // Start at the boxes without callers. Then visit the remaining boxes, which are reachable only from cycles.
  for (const key of keys) if (!calledKeys.has(key)) visit(key);
  for (const key of keys) visit(key);
  return acyclicCalls;
}

/** Orders each layer from left to right by the mean position of each box's callers, which reduces crossing lines. */
function sortLayers(layers: readonly string[][], calls: readonly Call[]): string[][] {
  const incomingCalls = Map.groupBy(calls, ({ to }) => to);
  const positions = new Map<string, number>();
  return layers.map((layer) => {
    const meanCallerPosition = (key: string) => {
      const callerPositions = (incomingCalls.get(key) ?? []).flatMap(({ from }) => positions.get(from) ?? []);
      return callerPositions.length === 0
        ? 0.5
        : callerPositions.reduce((sum, position) => sum + position, 0) / callerPositions.length;
    };
    const sorted = [...layer].sort((a, b) => meanCallerPosition(a) - meanCallerPosition(b));
    for (const [index, key] of sorted.entries()) positions.set(key, (index + 0.5) / sorted.length);
    return sorted;
  });
}
