/** Encodes and decodes the grpc.health.v1 messages that a probe needs. */

export const healthMethod = "/grpc.health.v1.Health/Check";
const statuses = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];

/** HealthCheckRequest{service: 1}; "" asks for the server as a whole. */
export function healthRequest(service: string): Uint8Array {
  const name = new TextEncoder().encode(service);
  const { length } = name;
  if (length === 0) return name;
  // A varint; no object of the API holds a name that needs a third byte.
  const prefix = length < 128 ? [length] : [(length & 127) | 128, length >> 7];
  return new Uint8Array([0x0a, ...prefix, ...name]);
}

/** Of HealthCheckResponse{status: 1}, which is empty for UNKNOWN. */
export function healthStatus(response: Uint8Array): string {
  const number = response[0] === 0x08 ? (response[1] ?? 0) : 0;
  return statuses[number] ?? String(number);
}
