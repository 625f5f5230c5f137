import type { RawConnection, WebSocketClientConnection } from "../../env/http.ts";

/**
 * The port-forward subprotocols. Only v5 can half-close; with v4, the server sees the end of input only when the
 * connection closes.
 */
const v4Protocol = "v4.channel.k8s.io";
const v5Protocol = "v5.channel.k8s.io";
export const portProtocols = [v5Protocol, v4Protocol];

const dataChannel = 0;
const errorChannel = 1;

/** Pipes a local connection to and from a pod's port until both sides close. Throws if the server reports an error. */
export async function streamPort(local: RawConnection, podConnection: WebSocketClientConnection): Promise<void> {
  const sending = (async () => {
    for await (const bytes of local.input) {
      const frame = new Uint8Array(bytes.length + 1);
      frame[0] = dataChannel;
      frame.set(bytes, 1);
      await podConnection.send(frame);
    }
    // In v5, a message on channel 255 half-closes the channel given in its second byte.
    if (podConnection.protocol === v5Protocol) await podConnection.send(Uint8Array.of(255, dataChannel));
    else podConnection.close(1000);
  })();
  // If sending fails, close the other direction too.
  sending.catch(() => podConnection.close(1000));
  const openedChannels = new Set<number>();
  let failure = "";
  try {
    for await (const message of podConnection.messages) {
      const channel = message[0] ?? dataChannel;
      // The first message of each channel contains only the port number.
      if (!openedChannels.has(channel)) openedChannels.add(channel);
      else if (channel === dataChannel) await local.write(message.subarray(1));
      else if (channel === errorChannel) failure += new TextDecoder().decode(message.subarray(1));
    }
    if (failure !== "") throw new Error(failure);
    local.end();
  } catch (error) {
    // Close both connections, so that the working side does not wait for the failed side.
    local.close();
    podConnection.close(1000);
    throw error;
  }
}
