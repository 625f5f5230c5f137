import type { Clock } from "../../env/clock.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { type ApiConnection, resourcePath } from "../client/api_connection.ts";
import { portProtocols } from "../streams/port_stream.ts";

/** A closed port refuses the connection at once, so a port that has not refused it within this time is open. */
const timeoutMs = 500;
const errors = 1;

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
    let errorText = "";
    for await (const message of connection.messages)
      if (message[0] === errors) errorText += new TextDecoder().decode(message.subarray(1));
    return errorText.includes("connection refused");
  } finally {
    timer.cancel();
    connection.close(1000);
  }
}
