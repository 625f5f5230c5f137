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

/** Clients that want no member which is cut off send it with the value "true" (etcd: `clientv3.WithRequireLeader`). */
const leaderHeader = "hasleader";
/**
 * A member that has known no leader at so many looks in a row, one a second, ends such streams, as etcd does. It has the same timeout for a
 * new one, where etcd refuses it at once: a watch whose member was killed comes to another one in the very moment of the election, and etcd's
 * client takes that refusal for the end of the watch.
 */
const looks = 3;
const lookEveryMs = 1000;

/**
 * `methods`, but that who asks for a leader is refused with "etcdserver: no leader" while this member knows none, and its stream ended after a while:
 * a watch through a member that is cut off would be silent, and its client would not know that it should go to another one.
 */
export function withRequireLeader(methods: GrpcMethods, hasLeader: () => boolean, clock: Clock): GrpcMethods {
  const streams = new LeaderStreams(hasLeader, clock);
  const heeding = new Map<string, UnaryMethod | StreamMethod>();
  for (const [path, method] of methods)
    heeding.set(path, method.kind === "unary" ? heedingUnary(method, hasLeader) : streams.heeding(method));
  return heeding;
}

function heedingUnary(method: UnaryMethod, hasLeader: () => boolean): UnaryMethod {
  return {
    kind: "unary",
    handle(request, call) {
      if (call.header(leaderHeader) === "true" && !hasLeader()) throw etcdError("noLeader");
      return method.handle(request, call);
    },
  };
}

/** The streams that want a leader. Nobody looks while there are none. */
class LeaderStreams {
  readonly #hasLeader: () => boolean;
  readonly #clock: Clock;
  readonly #open = new Set<LeaderStream>();
  #timer: Timer | undefined;
  #without = 0;

  constructor(hasLeader: () => boolean, clock: Clock) {
    this.#hasLeader = hasLeader;
    this.#clock = clock;
  }

  heeding(method: StreamMethod): StreamMethod {
    return {
      kind: "stream",
      open: (call) => {
        if (call.header(leaderHeader) !== "true") return method.open(call);
        const stream = new LeaderStream(call, method, (over) => this.#forget(over));
        if (stream.isOver) return stream;
        this.#open.add(stream);
        this.#timer ??= this.#clock.schedule(lookEveryMs, () => this.#look());
        return stream;
      },
    };
  }

  #forget(stream: LeaderStream): void {
    this.#open.delete(stream);
    if (this.#open.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#without = 0;
  }

  #look(): void {
    this.#timer = this.#clock.schedule(lookEveryMs, () => this.#look());
    this.#without = this.#hasLeader() ? 0 : this.#without + 1;
    if (this.#without >= looks) for (const stream of [...this.#open]) stream.leaderless();
  }
}

/** One of them, between the connection and its method. */
class LeaderStream implements ServerStream, StreamReceiver {
  isOver = false;
  readonly #call: ServerStream;
  readonly #receiver: StreamReceiver;
  readonly #over: (stream: LeaderStream) => void;

  constructor(call: ServerStream, method: StreamMethod, over: (stream: LeaderStream) => void) {
    this.#call = call;
    this.#over = over;
    this.#receiver = method.open(this);
  }

  leaderless(): void {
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
    this.#settle();
    this.#call.end(error);
  }

  message(message: Uint8Array): void {
    this.#receiver.message(message);
  }

  halfClosed(): void {
    this.#receiver.halfClosed();
  }

  cancelled(): void {
    this.#settle();
    this.#receiver.cancelled();
  }

  #settle(): void {
    if (this.isOver) return;
    this.isOver = true;
    this.#over(this);
  }
}
