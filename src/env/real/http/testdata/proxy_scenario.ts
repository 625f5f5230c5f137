/**
 * Run by proxy_agent.test.ts on each runtime: calls the given server with each client that the CLI uses, and prints the
 * responses.
 */
import { joinHeaderValues } from "../../../http.ts";
import { clusterHttpClient, realHttpClient } from "../client.ts";
import { cliHttpRelay } from "../relay.ts";
import { cliWebSocketClient } from "../websocket_client.ts";

const [httpUrl = "", httpsUrl = "", caPem = ""] = process.argv.slice(2, 4).concat(process.env.CA_PEM ?? "");
const tls = { caPem };
const results: string[] = [];
for (const url of [httpUrl, httpsUrl]) {
  for (const headers of [{}, { "impersonate-group": joinHeaderValues(["a", "b"]) }])
    results.push(await (await realHttpClient.fetch(url, { headers, tls })).text());
  results.push(await (await clusterHttpClient().fetch(url, { tls, isExternal: true })).text());
  const { signal } = new AbortController();
  const relayed = await cliHttpRelay.send({ url, method: "GET", headers: new Headers(), body: null, tls, signal });
  results.push(await new Response(relayed.body).text());
  const socket = await cliWebSocketClient.connect(url.replace(/^http/, "ws"), { protocols: [], tls });
  for await (const message of socket.messages) results.push(new TextDecoder().decode(message));
}
// In-cluster requests bypass the proxy. The test proxy rejects the address 0.0.0.0, so this request succeeds only if it
// connects directly.
results.push(await (await clusterHttpClient().fetch(httpUrl.replace("boat.invalid", "0.0.0.0"))).text());
// A request with the wrong server name must fail. This shows that the client still verifies the server's certificate
// when it connects through the proxy's CONNECT tunnel.
const headers = { "impersonate-group": joinHeaderValues(["a", "b"]) };
const wrongNameRequest = realHttpClient.fetch(httpsUrl, { headers, tls: { caPem, serverName: "other.invalid" } });
results.push(await wrongNameRequest.then(String, () => "refused"));
console.log(results.join());
process.exit(0);
