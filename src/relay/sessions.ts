import { describeError, type Log } from "../env/log.ts";
import type { Random } from "../env/random.ts";
import { tokenHost } from "../wherry_api/networking/checks.ts";
import { relayProtocol } from "../wherry_api/networking/relay_protocol.ts";
import { type ChannelOwner, ControlChannel } from "./protocol/control_channel.ts";
import {
  isValidProof,
  type Offer,
  parseServerMessage,
  type Refusal,
  type RelayMessage,
  type ServerMessage,
} from "./protocol/messages.ts";
import { type Membership, refusalOf, type ServerIdentity, withVersion } from "./roster.ts";
import { Session } from "./session.ts";
import type { AcceptedSocket } from "./sockets.ts";

export interface RelayStorage {
  /** Another process may change the key at any time. */
  readClusterKey(): string | undefined;
  readMembership(): Membership | undefined;
  /** Returns when the membership is durable. */
  writeMembership(membership: Membership): void;
}

export interface SessionsOptions {
  /** The relay's public key. */
  readonly relayKey: string;
  readonly storage: RelayStorage;
  readonly random: Random;
  readonly log: Log;
  /** Called when a session has started or ended, or has changed its offer. */
  onChange(): void;
  /** Called when the key, the roster or the list has changed. */
  onMembershipChange(): void;
}

const maxOfferBytes = 1 << 20;
/** The first tick is a partial one. Each server dials once a tick, so two whole ticks let all of them connect. */
const gatheringTicks = 3;

/** Authenticates control links, and keeps the sessions of the servers that the roster admits. */
export class Sessions {
  readonly #options: SessionsOptions;
  readonly #byId = new Map<string, Session>();
  #clusterKey: string | undefined;
  #membership: Membership | undefined;
  #listedDomains: ReadonlySet<string>;
  #isListUnsaved = false;
  #ticksWithLink = 0;
  /** The last `list` message to each session. */
  readonly #listReports = new WeakMap<Session, string>();

  constructor(options: SessionsOptions) {
    this.#options = options;
    this.#clusterKey = options.storage.readClusterKey();
    this.#membership = options.storage.readMembership();
    this.#listedDomains = new Set(this.#membership?.list.domains);
  }

  /** The sessions, of which the first has waited longest for a visitor. */
  get all(): Session[] {
    return [...this.#byId.values()];
  }

  /** The sessions whose offers decide which names and ports are served. An app may have given up the others. */
  get freshest(): Session[] {
    const sessions = this.all;
    const best = Math.min(...sessions.map(({ staleness }) => staleness));
    return sessions.filter(({ staleness }) => staleness === best);
  }

  /** True just after the relay has started or has had no link, while more servers may be about to connect. */
  get isGathering(): boolean {
    return this.#ticksWithLink < gatheringTicks;
  }

  byId(id: string): Session | undefined {
    return this.#byId.get(id);
  }

  markUsed(session: Session): void {
    if (this.#byId.delete(session.id)) this.#byId.set(session.id, session);
  }

  refusalOf(identity: ServerIdentity): Refusal | undefined {
    return this.#membership === undefined ? "key" : refusalOf(this.#membership, identity);
  }

  /** Whether the newest list has a visitor's name or port. The servers check the hosts on port 80. */
  isPublished(port: number, serverName = ""): boolean {
    if (port === 443) return serverName === tokenHost || this.#listedDomains.has(serverName);
    return port === 80 || (this.#membership?.list.ports.includes(port) ?? false);
  }

  /** Takes over a control link after its TLS handshake. */
  accept(socket: AcceptedSocket, onAuthenticated: () => void): void {
    const { random, log } = this.#options;
    const nonce = random.bytes(32).toHex();
    let proven: Omit<ServerIdentity, "claim"> | undefined;
    let session: Session | undefined;
    const handle = (message: ServerMessage): Refusal | "invalid" | undefined => {
      if (message.type === "hello") {
        if (proven !== undefined) return "invalid";
        const result = this.#authenticate(message, nonce);
        if (typeof result === "string") return result;
        proven = result;
        channel.maxLineBytes = maxOfferBytes;
        return undefined;
      }
      if (proven === undefined) return "invalid";
      const identity = { ...proven, claim: message.roster.claim };
      // A session belongs to one claim, so that its visitors leave with that claim.
      if (session !== undefined && session.identity.claim !== identity.claim) return "invalid";
      const refusal = this.#learnVersion(identity, message) ?? this.refusalOf(identity);
      if (refusal !== undefined) return refusal;
      if (session === undefined) onAuthenticated();
      session ??= this.#start(identity, channel, message);
      session.offer = message;
      this.#reportList(session);
      this.#options.onChange();
      return undefined;
    };
    const owner: ChannelOwner = {
      received(value) {
        const message = parseServerMessage(value);
        const problem = message === undefined ? "invalid" : handle(message);
        if (problem !== undefined && problem !== "invalid") refuse(channel, problem);
        return problem !== "invalid";
      },
      heartbeat() {
        if (session === undefined) return;
        session.isSuspect = false;
        channel.sendHeartbeat();
      },
      closed: (reason) => {
        if (session === undefined) return;
        log.info("a server has disconnected", { server: session.identity.server, reason });
        this.#byId.delete(session.id);
        if (this.#byId.size === 0) this.#ticksWithLink = 0;
        session.closeIdleLinks();
        this.#options.onChange();
      },
    };
    const channel = new ControlChannel<RelayMessage>(socket, owner);
    channel.send({ type: "challenge", protocols: [relayProtocol], nonce });
  }

  #authenticate({ protocol, server, signature }: ServerMessage & { type: "hello" }, nonce: string) {
    if (protocol !== relayProtocol) return "protocol";
    const clusterKey = this.#clusterKey;
    if (clusterKey === undefined) return "unenrolled";
    const isValid = isValidProof({ relayKey: this.#options.relayKey, nonce, server }, signature, clusterKey);
    return isValid ? { clusterKey, server } : "key";
  }

  #learnVersion({ clusterKey }: ServerIdentity, offer: Offer): Refusal | undefined {
    if (clusterKey !== this.#clusterKey) return "key";
    const membership = withVersion(this.#membership, clusterKey, offer);
    if (membership === this.#membership) return undefined;
    try {
      this.#options.storage.writeMembership(membership);
      this.#isListUnsaved = false;
    } catch (error) {
      this.#options.log.error("cannot save the roster and the list", { error: describeError(error) });
      if (JSON.stringify(membership.roster) !== JSON.stringify(this.#membership?.roster)) return "storage";
      // Refusing a new list would leave the visitors to the servers that still pass what it withdraws.
      this.#isListUnsaved = true;
    }
    this.#setMembership(membership);
    return undefined;
  }

  #setMembership(membership: Membership | undefined): void {
    this.#membership = membership;
    this.#listedDomains = new Set(membership?.list.domains);
    for (const session of this.all) {
      const refusal = this.refusalOf(session.identity);
      if (refusal === undefined) this.#reportList(session);
      else refuse(session.channel, refusal);
    }
    this.#options.onMembershipChange();
  }

  /** Only the server sees a request's host, so it must learn which of its domains have been withdrawn. */
  #reportList(session: Session): void {
    const { list, domains } = session.offer;
    const withdrawn = domains.filter((domain) => !this.isPublished(443, domain));
    const message = { type: "list", revision: list.revision, withdrawn } as const;
    const report = JSON.stringify(message);
    if (this.#listReports.get(session) !== report) session.channel.send(message);
    this.#listReports.set(session, report);
  }

  #retrySavingList(): void {
    if (!this.#isListUnsaved || this.#membership === undefined) return;
    try {
      this.#options.storage.writeMembership(this.#membership);
      this.#isListUnsaved = false;
    } catch {
      // The first failure has been logged.
    }
  }

  #start(identity: ServerIdentity, channel: Session["channel"], offer: Offer): Session {
    const { random, log } = this.#options;
    // A server that dials again has probably lost its earlier link.
    for (const other of this.all) if (other.identity.server === identity.server) other.isSuspect = true;
    const session = new Session({ id: random.bytes(16).toHex(), key: random.bytes(32), identity, channel, offer });
    this.#byId.set(session.id, session);
    channel.send({ type: "welcome", session: session.id, key: session.key.toHex() });
    log.info("a server has connected", { server: identity.server });
    return session;
  }

  tick(): void {
    for (const session of this.all) session.tick();
    this.#ticksWithLink = this.all.every(({ isSilent }) => isSilent) ? 0 : this.#ticksWithLink + 1;
    this.#retrySavingList();
    let clusterKey: string | undefined;
    try {
      clusterKey = this.#options.storage.readClusterKey();
    } catch {
      // A failure to read, such as for lack of file descriptors, does not change who is trusted.
      return;
    }
    if (clusterKey === this.#clusterKey) return;
    this.#options.log.info("the trusted cluster has changed");
    this.#clusterKey = clusterKey;
    this.#setMembership(undefined);
  }
}

function refuse(channel: Session["channel"], reason: Refusal): void {
  channel.send({ type: "refused", reason });
  channel.close();
}
