/** How many of the most recently reset stream IDs to remember. */
const maxRemembered = 64;

/**
 * Tracks why streams were closed (RFC 9113, section 5.1), using bounded memory. A frame on a stream that the server
 * reset is tolerated, because it may already have been in flight. A frame on any other closed stream is an error.
 */
export class ClosedStreams {
  readonly #resetIds: number[] = [];
  /** The highest ID that was evicted from `#resetIds`. Any stream up to this ID may have been reset. */
  #highestEvictedId = 0;
  #highestSkipped = 0;

  /** Records that the server sent RST_STREAM for this stream. */
  recordReset(id: number): void {
    this.#resetIds.push(id);
    if (this.#resetIds.length > maxRemembered)
      this.#highestEvictedId = Math.max(this.#highestEvictedId, this.#resetIds.shift() ?? 0);
  }

  /** Records that the client skipped this ID by opening a stream with a higher ID. */
  recordSkipped(id: number): void {
    this.#highestSkipped = id;
  }

  mayHaveBeenReset(id: number): boolean {
    return id <= this.#highestEvictedId || this.#resetIds.includes(id);
  }

  mayHaveBeenSkipped(id: number): boolean {
    return id <= this.#highestSkipped;
  }
}
