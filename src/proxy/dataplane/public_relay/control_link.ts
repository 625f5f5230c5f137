import { Buffer } from "node:buffer";
import { type ChannelOwner, ControlChannel } from "../../../relay/protocol/control_channel.ts";
import {
  type ClosedPort,
  type Offer,
  parseRelayMessage,
  type Refusal,
  type ServerMessage,
  signProof,
} from "../../../relay/protocol/messages.ts";
import { relayProtocol } from "../../../wherry_api/networking/relay_protocol.ts";
import type { RelayState } from "../../relay_state.ts";
import type { Wire } from "../http/transport/wire.ts";

export interface ControlLinkOwner {
  offer(): Offer;
  welcomed(session: string, key: Uint8Array): void;
  /** The relay knows a newer list, which lacks these domains. */
  withdrawn(domains: readonly string[]): void;
  /** Called once. `isRefused` is true if dialling again is unlikely to help. */
  closed(problem: string, isRefused: boolean): void;
}

const setupCommand = '"wherry setup USER@HOST --role relay"';

const problemByRefusal: Readonly<Record<Refusal, string>> = {
  protocol: `the relay does not speak version ${relayProtocol} of the link's protocol. Upgrade it with ${setupCommand}`,
  unenrolled: `the relay does not have this cluster's key. Run ${setupCommand} again`,
  key: `the relay serves another cluster. To use it for this one, run ${setupCommand}`,
  claim: "the relay refuses this cluster, because a restored cluster has replaced it",
  roster: "the relay refuses this server, because the cluster no longer lists it",
  storage: 'the relay cannot save its state. Check its disk, and "journalctl -u wherry-relay" there',
};

const problemByReason = {
  // The network or a timeout at either end can close it too.
  closed: "the link was interrupted",
  silent: "the relay has stopped answering",
  invalid: "the relay has sent an invalid message",
};

/** The time from the TLS handshake to the welcome. */
const maxHandshakeTicks = 10;

/** A server's end of the control link, after the TLS handshake. */
export class ControlLink implements ChannelOwner {
  closedPorts: readonly ClosedPort[] = [];
  /** The revision of the last list that the relay has acknowledged. */
  listRevision: number | undefined;
  readonly #state: RelayState;
  readonly #owner: ControlLinkOwner;
  readonly #channel: ControlChannel<ServerMessage>;
  #phase: "awaitingChallenge" | "awaitingWelcome" | "connected" = "awaitingChallenge";
  #handshakeTicks = 0;
  #refusal: Refusal | undefined;

  constructor(wire: Wire, state: RelayState, owner: ControlLinkOwner) {
    this.#state = state;
    this.#owner = owner;
    this.#channel = new ControlChannel(wire, this);
    this.#channel.maxLineBytes = 1 << 20;
  }

  get isConnected(): boolean {
    return this.#phase === "connected";
  }

  sendOffer(): void {
    if (this.#phase !== "awaitingChallenge") this.#channel.send({ type: "offer", ...this.#owner.offer() });
  }

  tick(): void {
    if (this.isConnected) {
      this.#channel.sendHeartbeat();
      this.#channel.tick();
    } else if (++this.#handshakeTicks > maxHandshakeTicks) this.close();
  }

  close(): void {
    this.#channel.close();
  }

  received(value: unknown): boolean {
    const message = parseRelayMessage(value);
    if (message?.type === "refused") this.#giveUp(message.reason);
    else if (message?.type === "challenge" && this.#phase === "awaitingChallenge") {
      if (message.protocols.includes(relayProtocol)) this.#sendHello(message.nonce);
      else this.#giveUp("protocol");
    } else if (message?.type === "welcome" && this.#phase === "awaitingWelcome") {
      this.#phase = "connected";
      this.#owner.welcomed(message.session, Buffer.from(message.key, "hex"));
    } else if (message?.type === "ports" && this.isConnected) this.closedPorts = message.closed;
    else if (message?.type === "list" && this.isConnected) {
      this.listRevision = message.revision;
      this.#owner.withdrawn(message.withdrawn);
    } else return false;
    return true;
  }

  #sendHello(nonce: string): void {
    const { relayKey, clusterKey, server } = this.#state;
    const signature = signProof({ relayKey, nonce, server }, clusterKey);
    this.#phase = "awaitingWelcome";
    this.#channel.send({ type: "hello", protocol: relayProtocol, server, signature });
    this.sendOffer();
  }

  #giveUp(refusal: Refusal): void {
    this.#refusal = refusal;
    this.close();
  }

  heartbeat(): void {}

  closed(reason: keyof typeof problemByReason): void {
    if (this.#refusal === undefined) this.#owner.closed(problemByReason[reason], false);
    else this.#owner.closed(problemByRefusal[this.#refusal], true);
  }
}
