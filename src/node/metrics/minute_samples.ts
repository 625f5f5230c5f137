/** An in-memory ring buffer with one CPU and memory sample per minute for 24 hours. Each sample takes six bytes. */

/** The number of minutes to retain: 24 hours. */
export const maxMinutes = 1440;
/** The CPU value that marks a minute without a sample. */
const noSample = 0xffff;

export interface MinuteSample {
  /** Millicores, capped at about 65 cores. */
  readonly cpuMillis: number;
  readonly memoryBytes: number;
}

export class MinuteSamples {
  /** The minute that follows the last recorded minute. */
  #end: number;
  /** Ring buffers, which grow until they hold `maxMinutes` samples. */
  #cpu = new Uint16Array(16);
  #kibibytes = new Uint32Array(16);

  /** `minute` is the index of the minute in which the first sample is taken. */
  constructor(minute: number) {
    this.#end = minute;
    this.#cpu.fill(noSample);
  }

  get end(): number {
    return this.#end;
  }

  /** Records a sample. `minute` must not be earlier than the last recorded one. */
  record(minute: number, { cpuMillis, memoryBytes }: MinuteSample): void {
    // Mark the minutes without a sample.
    for (; this.#end < minute; this.#end++) this.#put(this.#end, noSample, 0);
    this.#put(minute, Math.min(Math.round(cpuMillis), noSample - 1), Math.round(memoryBytes / 1024));
    this.#end = minute + 1;
  }

  at(minute: number): MinuteSample | undefined {
    const size = this.#cpu.length;
    if (minute >= this.#end || minute < this.#end - size) return undefined;
    const cpuMillis = this.#cpu[minute % size] ?? noSample;
    if (cpuMillis === noSample) return undefined;
    return { cpuMillis, memoryBytes: (this.#kibibytes[minute % size] ?? 0) * 1024 };
  }

  #put(minute: number, cpuMillis: number, kibibytes: number): void {
    const index = minute % this.#cpu.length;
    if (this.#cpu.length < maxMinutes && this.#cpu[index] !== noSample) {
      this.#grow();
      this.#put(minute, cpuMillis, kibibytes);
      return;
    }
    this.#cpu[index] = cpuMillis;
    this.#kibibytes[index] = kibibytes;
  }

  #grow(): void {
    const [cpu, kibibytes] = [this.#cpu, this.#kibibytes];
    const size = Math.min(cpu.length * 2, maxMinutes);
    this.#cpu = new Uint16Array(size).fill(noSample);
    this.#kibibytes = new Uint32Array(size);
    for (let minute = Math.max(0, this.#end - cpu.length); minute < this.#end; minute++) {
      this.#cpu[minute % size] = cpu[minute % cpu.length] ?? noSample;
      this.#kibibytes[minute % size] = kibibytes[minute % cpu.length] ?? 0;
    }
  }
}
