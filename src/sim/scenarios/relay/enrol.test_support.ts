import { relayKeyPath, relayPath } from "../../../wherry_api/networking/relay.ts";

interface Api {
  post(path: string, body: object, method?: string): Promise<string>;
}

/** Records a relay as `wherry setup` does, and returns the response. */
export async function enrol(api: Api, { key = "A", replaces = false, ip = "203.0.113.9" } = {}): Promise<string> {
  const { clusterKey } = JSON.parse(await api.post(relayKeyPath, {}));
  const identity = { publicKey: `${key.repeat(59)}=`, protocols: [1], version: "0.7.0", clusterKey };
  return api.post(relayPath, { address: "relay.test", ips: [ip], identity, replaces }, "PUT");
}
