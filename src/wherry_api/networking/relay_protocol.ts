/** The prefix lets an upgrade read the value from the new executable. */
const declaration = "wherry-relay-protocol=1;";
export const relayProtocolPattern = /wherry-relay-protocol=(\d+);/;

/**
 * The version of the link between the servers and a relay. It is independent of Wherry's version. It has its own file
 * because the relay and the proxy do not load zod. A relay must speak a new version one release before the servers
 * use it, because `setup` installs the cluster's release on it.
 */
export const relayProtocol: number = Number(relayProtocolPattern.exec(declaration)?.[1]);

export const defaultRelayDataDir = "/var/lib/wherry-relay";
