/** An API client for the load generators that run in a node's network namespace. */
import { readFileSync } from "node:fs";
import { parse } from "yaml";
import { z } from "zod";
import { Client } from "../../src/client/client.ts";
import { httpTransport } from "../../src/client/http_transport.ts";
import { clusterHttpClient } from "../../src/env/real/http/client.ts";

const Kubeconfig = z.object({
  clusters: z.tuple([z.object({ cluster: z.object({ server: z.string() }) })]),
  users: z.tuple([z.object({ user: z.object({ token: z.string() }) })]),
});

export function clientOf(kubeconfigPath: string): Client {
  const { clusters, users } = Kubeconfig.parse(parse(readFileSync(kubeconfigPath, "utf8")));
  const connection = { server: clusters[0].cluster.server, token: users[0].user.token };
  // The namespace contains nothing but the benchmark's own server.
  return new Client(httpTransport({ http: clusterHttpClient(), ...connection, tls: { insecureSkipVerify: true } }));
}
