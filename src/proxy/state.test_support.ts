import type { ProxyState } from "./state.ts";

/** Returns a proxy state with the default CIDRs and no listeners, with `overrides` applied. */
export const proxyState = (overrides: Partial<ProxyState> = {}): ProxyState => ({
  version: 1,
  generation: 1,
  serviceCidr: "10.43.0.0/16",
  clusterCidr: "10.42.0.0/16",
  nodePortRange: { from: 30000, to: 32767 },
  listeners: [],
  ...overrides,
});
