import { ipv4Octets } from "../../lib/ipv4.ts";

/**
 * Whether the address is valid in an EndpointSlice. A node IP must pass this check, because it becomes an endpoint of
 * the `kubernetes` Service.
 */
export function isValidEndpointAddress(ipv4: string): boolean {
  const [first = 0, second] = ipv4Octets(ipv4);
  return first !== 0 && first !== 127 && first < 224 && !(first === 169 && second === 254);
}
