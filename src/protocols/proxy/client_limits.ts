/** The current resource usage of one client address, or of all clients together. */
export class Usage {
  /**
   * Identifies the client. Two special instances have the key "". One holds the total of all clients. The other is
   * shared by all proxies in front of this node.
   */
  readonly key: string;
  connectionCount = 0;
  bufferedBytes = 0;
  readonly bufferingConnections = new Set<BufferingConnection>();

  constructor(key: string) {
    this.key = key;
  }
}

/** A connection whose buffered bytes count towards the limits. */
export interface BufferingConnection {
  /** The number of buffered bytes that was last reported to `ClientLimits.charge`. */
  readonly bufferedBytes: number;
  /** Measures the buffered bytes again, and reports the change to `ClientLimits.charge`. */
  reportBufferedBytes(): void;
  /** Resets the connection and reports zero buffered bytes. */
  evict(): void;
}

export type LimitName = "maxConnections" | "maxConnectionsPerClient" | "maxBufferedBytes" | "maxBufferedBytesPerClient";
export type Limits = Readonly<Record<LimitName, number>>;

/** Counts connections and buffered bytes, in total and for each client, across all listeners. */
export class ClientLimits {
  limits: Limits;
  readonly #total = new Usage("");
  readonly #clients = new Map<string, Usage>();
  readonly #onExceeded: (limit: LimitName, client: string) => void;
  #isEvicting = false;

  constructor(limits: Limits, onExceeded: (limit: LimitName, client: string) => void) {
    this.limits = limits;
    this.#onExceeded = onExceeded;
  }

  /**
   * Counts a new connection, and returns its client's usage. Returns undefined if the connection would exceed a limit.
   * `key` identifies the client. Pass no key for a proxy in front of this node: such a proxy represents many clients,
   * so only the total limits apply.
   */
  admit(key: string | undefined): Usage | undefined {
    const usage = this.#clients.get(key ?? "") ?? new Usage(key ?? "");
    const isClientFull = key !== undefined && usage.connectionCount >= this.limits.maxConnectionsPerClient;
    if (isClientFull || this.#total.connectionCount >= this.limits.maxConnections) {
      this.#onExceeded(isClientFull ? "maxConnectionsPerClient" : "maxConnections", usage.key);
      return undefined;
    }
    this.#total.connectionCount++;
    if (usage.connectionCount++ === 0) this.#clients.set(usage.key, usage);
    return usage;
  }

  release(usage: Usage): void {
    this.#total.connectionCount--;
    if (--usage.connectionCount === 0) this.#clients.delete(usage.key);
  }

  /** Records that `connection.bufferedBytes` has changed by `bytes`. */
  charge(usage: Usage, connection: BufferingConnection, bytes: number): void {
    usage.bufferedBytes += bytes;
    this.#total.bufferedBytes += bytes;
    if (connection.bufferedBytes > 0) usage.bufferingConnections.add(connection);
    else usage.bufferingConnections.delete(connection);
    if (bytes <= 0 || this.#isEvicting || this.#exceededLimit(usage) === undefined) return;
    this.#isEvicting = true;
    try {
      this.#evict(usage);
    } finally {
      this.#isEvicting = false;
    }
  }

  #exceededLimit(usage: Usage): LimitName | undefined {
    const { maxBufferedBytes, maxBufferedBytesPerClient } = this.limits;
    if (usage.key !== "" && usage.bufferedBytes > maxBufferedBytesPerClient) return "maxBufferedBytesPerClient";
    return this.#total.bufferedBytes > maxBufferedBytes ? "maxBufferedBytes" : undefined;
  }

  /**
   * Resets connections until the limits are met. Each step resets the connection with the largest buffer of one client.
   * If the per-client limit is exceeded, that client is `usage`. If only the total limit is exceeded, it is the client
   * with the most buffered bytes.
   */
  #evict(usage: Usage): void {
    // Measure again first. Connections do not report when their buffers shrink, so the recorded values may be too high.
    const candidates = this.#total.bufferedBytes > this.limits.maxBufferedBytes ? this.#clients.values() : [usage];
    for (const { bufferingConnections } of candidates)
      for (const connection of bufferingConnections) connection.reportBufferedBytes();
    for (let limit = this.#exceededLimit(usage); limit !== undefined; limit = this.#exceededLimit(usage)) {
      const client = limit === "maxBufferedBytes" ? withMostBufferedBytes(this.#clients.values()) : usage;
      const connection = client && withMostBufferedBytes(client.bufferingConnections);
      if (client === undefined || connection === undefined) return;
      this.#onExceeded(limit, client.key);
      connection.evict();
    }
  }
}

function withMostBufferedBytes<T extends { readonly bufferedBytes: number }>(items: Iterable<T>): T | undefined {
  let largest: T | undefined;
  for (const item of items) if (item.bufferedBytes > (largest?.bufferedBytes ?? 0)) largest = item;
  return largest;
}
