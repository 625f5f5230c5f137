/** Where the packages put a relay. Its unit is in packaging/systemd_unit.ts. */

export const relayUnit = "wherry-relay.service";

/** It has the relay's key. */
export const relayStateDir = "/var/lib/wherry-relay";

/** At the service's first start, systemd moves the state here, and leaves a link, because the user is dynamic. */
export const privateRelayStateDir = "/var/lib/private/wherry-relay";
