/** Finds Service target ports on which a pod is not listening, by probing them through port-forward as the CLI does. */
import { useEffect, useState } from "preact/hooks";
import { type ProbeCache, probeTargetPorts, type RoutingObjects } from "../../diagnosis/closed_ports.ts";
import type { NamedObject, PodPort } from "../../diagnosis/observation.ts";
import { openSocket } from "./api.ts";
import { pathOf } from "./model/paths.ts";

/**
 * How long a probe waits for the node to report a refused connection. A probe of an open port usually ends sooner,
 * because the app closes the connection.
 */
const timeoutMs = 3000;
const errorChannel = 1;

function isPortClosed({ namespace, name }: NamedObject["metadata"], port: number): Promise<boolean> {
  const path = `${pathOf("v1", "pods", namespace, name)}/portforward?ports=${port}`;
  const socket = openSocket(path, "v5.channel.k8s.io");
  socket.binaryType = "arraybuffer";
  return new Promise((resolve) => {
    let errorText = "";
    const finish = () => {
      clearTimeout(timer);
      socket.close();
      resolve(errorText.includes("connection refused"));
    };
    const timer = setTimeout(finish, timeoutMs);
    // Half-close the data channel. The first byte, 255, means "close a channel", and the second byte is the data
    // channel's number.
    socket.onopen = () => socket.send(Uint8Array.of(255, 0));
    socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => {
      const bytes = new Uint8Array(data);
      if (bytes[0] === errorChannel) errorText += new TextDecoder().decode(bytes.subarray(1));
    };
    socket.onclose = finish;
  });
}

const cache: ProbeCache = new Map();
const checkIntervalMs = 10_000;

/**
 * The closed target ports, or undefined until the first check has finished. Results are cached, so most checks make no
 * connection.
 */
export function useClosedPorts(
  routingObjects: RoutingObjects,
  isLoaded: boolean,
  nowMs: number,
): readonly PodPort[] | undefined {
  const [closedPorts, setClosedPorts] = useState<readonly PodPort[]>();
  const intervalIndex = Math.floor(nowMs / checkIntervalMs);
  useEffect(() => {
    if (!isLoaded || (document.hidden && closedPorts !== undefined)) return;
    void probeTargetPorts(routingObjects, { isPortClosed, monotonicMs: () => performance.now(), cache }).then((found) =>
      setClosedPorts((before) => (JSON.stringify(before) === JSON.stringify(found) ? before : found)),
    );
  }, [isLoaded, intervalIndex, routingObjects.services, routingObjects.ingresses]);
  return closedPorts;
}
