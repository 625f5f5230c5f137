/** Keeps one namespace's Services from making the proxy's state too large to send, which would stop all updates. */
import type { Service } from "../kinds/core/service.ts";
import type { Observed } from "../kinds/kind.ts";
import { fairShare } from "../lib/fair_share.ts";

export const maxServicesBytes = 16 * 1024 * 1024;

export interface SizedService {
  readonly service: Observed<Service>;
  readonly bytes: number;
}

/** Returns the Services that do not fit. Only the largest namespaces lose any, and they keep their oldest. */
export function servicesOverLimit<T extends SizedService>(services: readonly T[], limit = maxServicesBytes): T[] {
  const totalOf = (list: readonly T[]) => list.reduce((total, { bytes }) => total + bytes, 0);
  if (totalOf(services) <= limit) return [];
  const namespaces = [...Map.groupBy(services, ({ service }) => service.metadata.namespace).values()];
  const share = fairShare(namespaces.map(totalOf), limit);
  const ageKey = ({ service: { metadata } }: T) => `${metadata.creationTimestamp} ${metadata.name}`;
  return namespaces.flatMap((list) => {
    let freeBytes = share;
    return list
      .sort((a, b) => (ageKey(a) < ageKey(b) ? -1 : 1))
      .filter(({ bytes }) => {
        if (bytes > freeBytes) return true;
        freeBytes -= bytes;
        return false;
      });
  });
}

export const tooLargeMessage = ({ metadata }: Observed<Service>): string =>
  `not served: the cluster's Services exceed the limit of ${maxServicesBytes >> 20} MiB, and namespace ` +
  `"${metadata.namespace}" uses more than its share. In that namespace, remove Services, ports or DNS aliases`;
