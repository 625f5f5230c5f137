/**
 * An MQTT 3.1.1 client over a WebSocket: `mqtt_client.ts ADDRESS DOMAIN TOPIC [MESSAGE]`. It publishes the message as
 * retained, and then prints the highest QoS that the broker grants, and the topic's retained message.
 */
import { Buffer } from "node:buffer";

const [address, host = "", topic = "", message] = process.argv.slice(2);
const type = { connect: 0x10, connAck: 0x20, retained: 0x31, subscribe: 0x82, subAck: 0x90, ping: 0xc0, pong: 0xd0 };
const sized = (text: string) => [0, text.length, ...Buffer.from(text)];

// The DOM's declaration hides Bun's options.
const BunWebSocket = WebSocket as unknown as new (url: string, options: Bun.WebSocketOptions) => WebSocket;
const socket = new BunWebSocket(`wss://${address}/`, {
  protocols: ["mqtt"],
  headers: { host },
  tls: { rejectUnauthorized: false },
});
/** All packets are shorter than 128 bytes, so the length takes one byte. */
const send = (first: number, ...body: number[]) => socket.send(Buffer.from([first, body.length, ...body]));

socket.onopen = () => send(type.connect, ...sized("MQTT"), 4, 2, 0, 60, ...sized(""));
socket.onclose = ({ reason }) => {
  console.error(`the connection was closed: ${reason}`);
  process.exit(1);
};
socket.onmessage = ({ data }) => {
  const packet = Buffer.from(data);
  if (packet[0] === type.connAck) {
    if (message) send(type.retained, ...sized(topic), ...Buffer.from(message));
    send(type.subscribe, 0, 1, ...sized(topic), 2);
  } else if (packet[0] === type.subAck) {
    console.log(`QoS ${packet[4]}`);
    // A retained message arrives before the response to this.
    send(type.ping);
  } else if (packet[0] === type.pong) process.exit(0);
  else console.log(packet.subarray(4 + topic.length).toString());
};
