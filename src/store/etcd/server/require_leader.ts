import type { Clock, Timer } from "../../../env/clock.ts";
import type {
  GrpcError,
  GrpcMethods,
  ServerStream,
  StreamMethod,
  StreamReceiver,
  UnaryMethod,
} from "../../../protocols/grpc/grpc.ts";
import { etcdError } from "../protocol/errors.ts";

/** A client sets this header to "true" to avoid partitioned members (etcd's `clientv3.WithRequireLeader`). */
const leaderHeader = "hasleader";
/**
 * A stream that requires a leader is ended after this many consecutive checks find no leader, as in etcd.
 *
 * etcd also rejects new streams while there is no leader, but this server accepts them. When a leader dies, its clients
 * reconnect during the election, and etcd's client library gives up a watch if its new stream is rejected.
 */
const maxLeaderlessChecks = 3;
const checkIntervalMs = 1000;

/**
 * Enforces the require-leader header on `methods`. While there is no leader, a call with this header fails with
 * "etcdserver: no leader". Unary calls fail at once, and streams fail after a few seconds. Otherwise a watch on a
 * partitioned member would stay silent, and its client would not switch to another member.
 */
export function withRequireLeader(methods: GrpcMethods, hasLeader: () => boolean, clock: Clock): GrpcMethods {
  const monitor = new RequireLeaderMonitor(hasLeader, clock);
  const guarded = new Map<string, UnaryMethod | StreamMethod>();
  for (const [path, method] of methods)
    guarded.set(path, method.kind === "unary" ? guardedUnary(method, hasLeader) : monitor.guard(method));
  return guarded;
}

function guardedUnary(method: UnaryMethod, hasLeader: () => boolean): UnaryMethod {
  return {
    kind: "unary",
    handle(request, call) {
      if (call.header(leaderHeader) === "true" && !hasLeader()) throw etcdError("noLeader");
      return method.handle(request, call);
    },
  };
}

/** Tracks the open streams that require a leader. The check timer runs only while at least one such stream is open. */
class RequireLeaderMonitor {
  readonly #hasLeader: () => boolean;
  readonly #clock: Clock;
  readonly #openStreams = new Set<RequireLeaderStream>();
  #timer: Timer | undefined;
  #leaderlessChecks = 0;

  constructor(hasLeader: () => boolean, clock: Clock) {
    this.#hasLeader = hasLeader;
    this.#clock = clock;
  }

  guard(method: StreamMethod): StreamMethod {
    return {
      kind: "stream",
      open: (call) => {
        if (call.header(leaderHeader) !== "true") return method.open(call);
        const stream = new RequireLeaderStream(call, method, (endedStream) => this.#forget(endedStream));
        if (stream.isEnded) return stream;
        this.#openStreams.add(stream);
        this.#timer ??= this.#clock.schedule(checkIntervalMs, () => this.#check());
        return stream;
      },
    };
  }

  #forget(stream: RequireLeaderStream): void {
    this.#openStreams.delete(stream);
    if (this.#openStreams.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#leaderlessChecks = 0;
  }

  #check(): void {
    this.#timer = this.#clock.schedule(checkIntervalMs, () => this.#check());
    this.#leaderlessChecks = this.#hasLeader() ? 0 : this.#leaderlessChecks + 1;
    if (this.#leaderlessChecks >= maxLeaderlessChecks)
      for (const stream of [...this.#openStreams]) stream.failWithNoLeader();
  }
}

/** A stream that requires a leader. It relays between the connection and the method's handler. */
class RequireLeaderStream implements ServerStream, StreamReceiver {
  isEnded = false;
  readonly #call: ServerStream;
  readonly #receiver: StreamReceiver;
  readonly #onEnd: (stream: RequireLeaderStream) => void;

  constructor(call: ServerStream, method: StreamMethod, onEnd: (stream: RequireLeaderStream) => void) {
    this.#call = call;
    this.#onEnd = onEnd;
    this.#receiver = method.open(this);
  }

  failWithNoLeader(): void {
    this.end(etcdError("noLeader"));
    this.#receiver.cancelled();
  }

  header(name: string): string | undefined {
    return this.#call.header(name);
  }

  get queuedBytes(): number {
    return this.#call.queuedBytes;
  }

  send(message: Uint8Array): boolean {
    return this.#call.send(message);
  }

  drained(): Promise<void> {
    return this.#call.drained();
  }

  end(error?: GrpcError): void {
    this.#markEnded();
    this.#call.end(error);
  }

  message(message: Uint8Array): void {
    this.#receiver.message(message);
  }

  halfClosed(): void {
    this.#receiver.halfClosed();
  }

  cancelled(): void {
    this.#markEnded();
    this.#receiver.cancelled();
  }

  #markEnded(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.#onEnd(this);
  }
}
