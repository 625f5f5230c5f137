import { Buffer } from "node:buffer";
import type { SocketEvents } from "../../protocols/proxy/tunnel.ts";
import { type Socket, send } from "../sockets.ts";

/** The interval of the heartbeats, and of all periodic work on both ends. */
export const tickMs = 1000;
/** Ticks are counted instead of time, so that a process that was stalled reads its sockets before it gives up. */
const maxSilentTicks = 4;
/** Bounds the work that a peer can cause. A channel is not ticked before its peer is authenticated. */
const maxLinesPerTick = 256;

export interface ChannelOwner {
  /** Returns false if the message is invalid here, which closes the channel. */
  received(message: unknown): boolean;
  heartbeat(): void;
  /** Called once. */
  closed(reason: "closed" | "silent" | "invalid"): void;
}

const newline = 0x0a;

/** Either end of a control link: one JSON message on each line. An empty line is a heartbeat. */
export class ControlChannel<Outgoing> implements SocketEvents {
  maxLineBytes = 4096;
  silentTicks = 0;
  readonly #socket: Socket;
  readonly #owner: ChannelOwner;
  #partialLine = Buffer.alloc(0);
  #linesInTick = 0;
  #isClosed = false;

  constructor(socket: Socket, owner: ChannelOwner) {
    this.#socket = socket;
    this.#owner = owner;
    socket.events = this;
  }

  send(message: Outgoing): void {
    if (!this.#isClosed) send(this.#socket, Buffer.from(`${JSON.stringify(message)}\n`));
  }

  sendHeartbeat(): void {
    if (!this.#isClosed && this.#socket.unwrittenBytes === 0) send(this.#socket, Uint8Array.of(newline));
  }

  tick(): void {
    this.#linesInTick = 0;
    if (++this.silentTicks > maxSilentTicks) this.#fail("silent");
  }

  /** Closes the channel after the messages that were sent. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#socket.close();
    this.#owner.closed("closed");
  }

  #fail(reason: "silent" | "invalid"): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#socket.reset();
    this.#owner.closed(reason);
  }

  data(chunk: Uint8Array): void {
    this.silentTicks = 0;
    let bytes = Buffer.concat([this.#partialLine, chunk]);
    for (let end = bytes.indexOf(newline); end >= 0 && !this.#isClosed; end = bytes.indexOf(newline)) {
      if (++this.#linesInTick > maxLinesPerTick) this.#fail("invalid");
      else if (end === 0) this.#owner.heartbeat();
      else if (end > this.maxLineBytes || !this.#owner.received(parseJson(bytes.toString("utf8", 0, end))))
        this.#fail("invalid");
      bytes = bytes.subarray(end + 1);
    }
    if (bytes.length > this.maxLineBytes) this.#fail("invalid");
    else this.#partialLine = bytes;
  }

  drained(): void {}

  ended(): void {
    this.close();
  }

  closed(): void {
    this.close();
  }
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
