/**
 * The version of the link between the servers and a relay. It is independent of Wherry's version. It has its own file
 * because the relay and the proxy do not load zod.
 */
export const relayProtocol = 1;

export const defaultRelayDataDir = "/var/lib/wherry-relay";
