import type { LinkLocalFirewall } from "../../policy/link_local/guard.ts";

/** Records which pod addresses are kept from link-local addresses. */
export class SimLinkLocalFirewall implements LinkLocalFirewall {
  addresses: readonly string[] = [];

  async read(): Promise<readonly string[]> {
    return this.addresses;
  }

  async apply(addresses: readonly string[]): Promise<void> {
    this.addresses = addresses;
  }

  async restore(): Promise<readonly string[]> {
    return [];
  }
}
