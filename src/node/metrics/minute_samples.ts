/** An in-memory ring buffer with one CPU and memory sample per minute for 24 hours. Each sample takes six bytes. */

/** The number of minutes to retain: 24 hours. */
export const retentionMinutes = 1440;
/** The CPU value that marks a minute without a sample. */
const noSample = 0xffff;

export interface MinuteSample {
  /** Millicores, capped at about 65 cores. */
  readonly cpuMillis: number;
  readonly memoryBytes: number;
}

export class MinuteSamples {
  /** The minute that follows the last recorded minute. */
  #nextMinute: number;
  /** Ring buffers, which grow until they hold `retentionMinutes` samples. */
  #cpuMillis = new Uint16Array(16);
  #memoryKib = new Uint32Array(16);

  /**
   * `minute` is the first minute to record. In this class, a "minute" is not a wall-clock time, but a counter that the
   * caller increments once a minute.
   */
  constructor(minute: number) {
    this.#nextMinute = minute;
    this.#cpuMillis.fill(noSample);
  }

  get endMinute(): number {
    return this.#nextMinute;
  }

  /** Records a sample. `minute` must not be earlier than the last recorded minute. */
  record(minute: number, { cpuMillis, memoryBytes }: MinuteSample): void {
    // Mark any skipped minutes as having no sample.
    for (; this.#nextMinute < minute; this.#nextMinute++) this.#put(this.#nextMinute, noSample, 0);
    this.#put(minute, Math.min(Math.round(cpuMillis), noSample - 1), Math.round(memoryBytes / 1024));
    this.#nextMinute = minute + 1;
  }

  at(minute: number): MinuteSample | undefined {
    const size = this.#cpuMillis.length;
    if (minute >= this.#nextMinute || minute < this.#nextMinute - size) return undefined;
    const cpuMillis = this.#cpuMillis[minute % size] ?? noSample;
    if (cpuMillis === noSample) return undefined;
    return { cpuMillis, memoryBytes: (this.#memoryKib[minute % size] ?? 0) * 1024 };
  }

  #put(minute: number, cpuMillis: number, kibibytes: number): void {
    const index = minute % this.#cpuMillis.length;
    if (this.#cpuMillis.length < retentionMinutes && this.#cpuMillis[index] !== noSample) {
      this.#grow();
      this.#put(minute, cpuMillis, kibibytes);
      return;
    }
    this.#cpuMillis[index] = cpuMillis;
    this.#memoryKib[index] = kibibytes;
  }

  #grow(): void {
    const cpu = this.#cpuMillis;
    const kibibytes = this.#memoryKib;
    const size = Math.min(cpu.length * 2, retentionMinutes);
    this.#cpuMillis = new Uint16Array(size).fill(noSample);
    this.#memoryKib = new Uint32Array(size);
    for (let minute = Math.max(0, this.#nextMinute - cpu.length); minute < this.#nextMinute; minute++) {
      this.#cpuMillis[minute % size] = cpu[minute % cpu.length] ?? noSample;
      this.#memoryKib[minute % size] = kibibytes[minute % cpu.length] ?? 0;
    }
  }
}
