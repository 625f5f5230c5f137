/** The WordPress journey on hosts that have only IPv6, with images from a registry and a certificate from a CA. */
import assert from "node:assert/strict";
import { registryHost } from "./ipv6_internet.ts";
import type { Journey } from "./journey.ts";
import { wordpressJourney } from "./wordpress.ts";

const reachesRegistry = `bash -c ': >/dev/tcp/${registryHost}/5000'`;
const webServer = String.raw`use IO::Socket::INET;
$server = IO::Socket::INET->new(LocalPort => 80, Listen => 9);
while ($client = $server->accept) { print $client "HTTP/1.0 200 OK\r\n\r\nbuilt" if sysread $client, $_, 999; close $client }
`;

export const wordpressIpv6Journey: Journey = {
  ...wordpressJourney,
  name: "wordpress-ipv6",
  hasOnlyIpv6: true,
  steps: {
    async "build an image, and publish its port"(server) {
      const { address } = server;
      const dockerfile = [
        "FROM mariadb:10",
        `RUN ${reachesRegistry} && ! bash -c ': >/dev/tcp/${address}/6443'`,
        "COPY serve.pl /",
        'ENTRYPOINT ["perl", "/serve.pl"]',
      ];
      await server.write("probe/Dockerfile", `${dockerfile.join("\n")}\n`);
      await server.write("probe/serve.pl", webServer);
      await server.write("probe/compose.yaml", 'services: {web: {build: ., init: true, ports: ["8080:80"]}}\n');
      assert((await server.run("cd probe; wherry deploy")).includes(`[${address}]:8080`));
      const curl = ["curl", "-fsS", "--noproxy", "*", "--retry", "9", "--retry-all-errors"];
      assert.equal(await server.network.inside(...curl, `http://[${address}]:8080/`), "built");
      await server.run(`cd probe; wherry compose exec -T web ${reachesRegistry}; wherry compose down -v`);
    },
    ...wordpressJourney.steps,
  },
};
