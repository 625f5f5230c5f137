import { emptyWitnessRecord, type WitnessRecord, type WitnessRegister } from "../../raft/raft.ts";

/**
 * An in-memory compare-and-swap register that holds the Raft state of a witness (a voter without data). All members of
 * a test cluster share it.
 */
export class MemoryRegister implements WitnessRegister<number> {
  record: WitnessRecord = emptyWitnessRecord;
  #version = 0;

  async read() {
    return { record: this.record, version: this.#version };
  }

  async swap(expectedVersion: number, record: WitnessRecord): Promise<boolean> {
    if (expectedVersion !== this.#version) return false;
    this.#version++;
    this.record = record;
    return true;
  }
}
