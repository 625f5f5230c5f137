/** Parses conntrack entries (<linux/netfilter/nfnetlink_conntrack.h>), of which there may be 100,000. Pure. */

export interface KernelFlow {
  /** The kernel's number for it. */
  readonly id: number;
  /** IPv4 addresses as numbers. Who called, whom, and who answered: another one where a Service led there. */
  readonly from: number;
  readonly to: number;
  readonly port: number;
  readonly answeredBy: number;
  /** Both ways, since it began. */
  readonly bytes: number;
}

/** All that the kernel remembers now, in pieces, so that others have their turn between them. Throws where this machine does not tell. */
export type ReadFlows = () => AsyncIterable<readonly KernelFlow[]>;

const [original, reply, counted, countedReply, number] = [1, 2, 9, 10, 12];
const [addresses, protocol] = [1, 2];
const headBytes = 4;

/** `payload`: of one message. Undefined: neither TCP nor UDP over IPv4. */
export function kernelFlowIn(payload: Uint8Array): KernelFlow | undefined {
  const view = new DataView(payload.buffer, payload.byteOffset, payload.byteLength);
  const called = endsIn(view, original);
  const answered = endsIn(view, reply);
  const id = inside(view, [number]);
  if (called === undefined || answered === undefined || id === undefined) return undefined;
  const bytes = bytesIn(view, counted) + bytesIn(view, countedReply);
  return {
    id: view.getUint32(id),
    from: called.from,
    to: called.to,
    port: called.port,
    answeredBy: answered.from,
    bytes,
  };
}

function endsIn(view: DataView, tuple: number) {
  const from = inside(view, [tuple, addresses, 1]);
  const to = inside(view, [tuple, addresses, 2]);
  const port = inside(view, [tuple, protocol, 3]);
  if (from === undefined || to === undefined || port === undefined) return undefined;
  return { from: view.getUint32(from), to: view.getUint32(to), port: view.getUint16(port) };
}

/** None where the kernel does not count. */
function bytesIn(view: DataView, counters: number): number {
  const at = inside(view, [counters, 2]);
  return at === undefined ? 0 : Number(view.getBigUint64(at));
}

/** Where the value of an attribute begins, by its path. */
function inside(view: DataView, path: readonly number[]): number | undefined {
  let [at, end] = [headBytes, view.byteLength];
  for (const wanted of path) {
    for (;;) {
      if (at + 4 > end) return undefined;
      const length = view.getUint16(at, true);
      if (length < 4) return undefined;
      if ((view.getUint16(at + 2, true) & 0x3fff) === wanted) {
        end = at + length;
        at += 4;
        break;
      }
      at += (length + 3) & ~3;
    }
  }
  return at;
}
