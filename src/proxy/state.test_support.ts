import type { ProxyState } from "./state.ts";

/** An empty first state with the default CIDRs, plus the given fields. */
export const proxyState = (overrides: Partial<ProxyState> = {}): ProxyState => ({
  version: 1,
  generation: 1,
  serviceCidr: "10.43.0.0/16",
  clusterCidr: "10.42.0.0/16",
  nodePortRange: { from: 30000, to: 32767 },
  listeners: [],
  ...overrides,
});
