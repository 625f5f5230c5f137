import type { Client } from "../client/client.ts";

export interface Server {
  /** "https://192.0.2.7:6443" */
  readonly url: string;
  /** Resolves when the API answers and the Node is Ready. */
  readonly ready: Promise<void>;
  /** A client inside this process, with the rights of an administrator. */
  readonly client: Client;
  /** Stops taking work and closes the store. Containers, kernel rules and proxied connections go on. */
  stop(): Promise<void>;
}
