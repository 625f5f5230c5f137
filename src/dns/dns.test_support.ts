/** Encodes and decodes messages with an independent library, so that tests see what clients see. */
import { type Answer, decode, encode, type OptAnswer, RECURSION_DESIRED, type RecordType } from "dns-packet";

export interface QueryOptions {
  /** Enables EDNS with this UDP size. */
  readonly udpBytes?: number;
  readonly id?: number;
}

export function queryOf(name: string, type: RecordType, { udpBytes, id = 4711 }: QueryOptions = {}): Uint8Array {
  const opt = { type: "OPT", name: ".", udpPayloadSize: udpBytes, flags: 0, options: [] } as unknown as OptAnswer;
  return encode({
    type: "query",
    id,
    flags: RECURSION_DESIRED,
    questions: [{ name, type }],
    additionals: udpBytes === undefined ? [] : [opt],
  });
}

/** Formats a reply, such as "NOERROR, web.default.svc.cluster.local A 10.43.0.5". Additional records start with "+". */
export function formatReply(reply: Uint8Array): string {
  const { answers = [], authorities = [], additionals = [], ...head } = decode(Buffer.from(reply));
  const code = "rcode" in head ? String(head.rcode) : "";
  const records = [...answers, ...authorities, ...additionals].map((record, index) => {
    const text = textOf(record);
    return index < answers.length + authorities.length ? text : `+${text}`;
  });
  return [`${code}${head.flag_tc ? " truncated" : ""}`, ...records].join(", ");
}

function textOf(record: Answer): string {
  switch (record.type) {
    case "SOA":
      return "SOA";
    case "OPT":
      return "OPT";
    case "SRV":
      return `SRV ${record.data.weight} ${record.data.port} ${record.data.target}`;
    default:
      return `${record.name} ${record.type} ${"data" in record ? record.data : ""}`;
  }
}
