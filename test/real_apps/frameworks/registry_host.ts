/** A test server whose builds can reach the package registries, and nothing else outside its namespace. */
import { getServers, lookup } from "node:dns/promises";
import { readFile } from "node:fs/promises";
import { isIPv4 } from "node:net";
import { must } from "../../e2e/support/command.ts";
import { DockerInNamespace } from "../../e2e/support/docker_in_namespace.ts";

const registries = [
  ...["registry.npmjs.org", "registry.yarnpkg.com", "pypi.org", "files.pythonhosted.org"],
  ...["proxy.golang.org", "sum.golang.org", "repo.maven.apache.org", "repo1.maven.org"],
];

/** The server joins the bridge of this machine's Docker, as a container would, so no rule of this machine changes. */
export async function createRegistryHost(name: string): Promise<DockerInNamespace> {
  const gateway = /inet ([\d.]+)/.exec(await must("ip", ["-4", "address", "show", "docker0"]))?.[1] ?? "";
  const mirror = /\/\/([^/:]+)/.exec(await readFile(`${workDirectory}/base/etc/apt/sources.list`, "utf8"))?.[1] ?? [];
  const found = await Promise.all(registries.concat(mirror).map((one) => lookup(one, { all: true }).catch(() => [])));
  const allowed = new Set([...found.flat().map(({ address }) => address), ...getServers()].filter(isIPv4));
  const address = gateway.replace(/\d+$/, `${200 + (process.pid % 50)}`);
  const host = await DockerInNamespace.create(name, { address, gateway });
  const rule = `oifname "uplink0" ip daddr != { ${[...allowed]} }`;
  // Wherry lets its pods through every forward chain, and `reject` is not allowed in postrouting.
  const chains = Object.entries({ output: "reject", forward: "reject", postrouting: "drop" }).map(
    ([hook, verdict]) => `chain ${hook} { type filter hook ${hook} priority 0; ${rule} ${verdict}; };`,
  );
  await host.inside("nft", `table ip registries { ${chains.join(" ")} }`);
  const link = `apps${process.pid}`;
  await host.inside("ip", "link", "set", "nowhere0", "down");
  await host.inside("ip", "link", "set", "nowhere0", "name", link, "netns", `${process.pid}`);
  await must("ip", ["link", "set", link, "master", "docker0", "up"]);
  return host;
}

/** The scratch directory of images/build.sh. */
export const workDirectory = process.env.WORK ?? "/var/tmp/real-images";
