import { type ApiConnection, resourcePath } from "../../client/rest/api_connection.ts";
import type { Clock } from "../../env/clock.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { portProtocols } from "../streams/port_stream.ts";

/**
 * The probe timeout. It is long because a busy node can take seconds to report a closed port: after a refused
 * connection, the node tries again from a helper process inside the pod. The long timeout rarely slows down the probe
 * of an open port, because most servers disconnect as soon as the probe half-closes the connection.
 */
const timeoutMs = 3000;
const [v5Protocol] = portProtocols;
const errorChannel = 1;

/** True if nothing listens on a port of a pod. Connects and disconnects without sending data. */
export async function isPortClosed(
  { api, clock }: { readonly api: ApiConnection; readonly clock: Clock },
  pod: { readonly namespace?: string | undefined; readonly name: string },
  port: number,
): Promise<boolean> {
  const path = resourcePath(podKind, pod.namespace, pod.name, "portforward");
  const connection = await api.webSocket(path, [["ports", String(port)]], portProtocols);
  const timer = clock.schedule(timeoutMs, () => connection.close(1000));
  try {
    // In the v5 protocol, the message [255, N] half-closes channel N. Channel 0 is the data channel.
    if (connection.protocol === v5Protocol) await connection.send(Uint8Array.of(255, 0)).catch(() => undefined);
    let errorText = "";
    for await (const message of connection.messages)
      if (message[0] === errorChannel) errorText += new TextDecoder().decode(message.subarray(1));
    return errorText.includes("connection refused");
  } finally {
    timer.cancel();
    connection.close(1000);
  }
}
