import type { Client } from "../client/client.ts";

export interface Server {
  /** The API's URL, such as "https://192.0.2.7:6443". */
  readonly url: string;
  /** Resolves when the API is serving and the Node is Ready. */
  readonly ready: Promise<void>;
  /** A client inside this process, with the rights of an administrator. */
  readonly client: Client;
  /** Stops the components and closes the store. Containers, kernel rules and proxied connections are unaffected. */
  stop(): Promise<void>;
}
