/** Encodes and decodes the grpc.health.v1 messages that a probe needs. */

export const healthMethod = "/grpc.health.v1.Health/Check";
const statuses = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];

/** Encodes a HealthCheckRequest. An empty `service` requests the health of the entire server. */
export function encodeHealthRequest(service: string): Uint8Array {
  const name = new TextEncoder().encode(service);
  const { length } = name;
  if (length === 0) return name;
  // The length is a varint. Two bytes are enough for any service name in a probe.
  const prefix = length < 128 ? [length] : [(length & 127) | 128, length >> 7];
  return new Uint8Array([0x0a, ...prefix, ...name]);
}

/** Decodes the status of a HealthCheckResponse. An empty message means UNKNOWN. */
export function decodeHealthStatus(response: Uint8Array): string {
  const number = response[0] === 0x08 ? (response[1] ?? 0) : 0;
  return statuses[number] ?? String(number);
}
