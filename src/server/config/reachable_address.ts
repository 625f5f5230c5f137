import { ipv4Octets } from "../../lib/ipv4.ts";

/** Whether the address is valid in an EndpointSlice. The node IP must be: it is a `kubernetes` Service endpoint. */
export function isReachable(ipv4: string): boolean {
  const [first = 0, second] = ipv4Octets(ipv4);
  return first !== 0 && first !== 127 && first < 224 && !(first === 169 && second === 254);
}
