import { Command } from "@commander-js/extra-typings";
import type { ApiConnection } from "../../../client/rest/api_connection.ts";
import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { goYaml } from "../../../lib/yaml/go_yaml.ts";
import { isValidSan } from "../../../wherry_api/cluster/tls_san.ts";
import type { Cli } from "../../cli.ts";
import { httpConnection } from "../../client/http_connection.ts";
import { UsageError } from "../../errors.ts";
import { addCertificateSan } from "../../kubeconfig/certificate_name.ts";
import { type MergeOptions, mergeRemoteKubeconfig, readUserKubeconfig } from "../../kubeconfig/connect.ts";
import { normalizeKubeconfig } from "../../kubeconfig/edit.ts";
import { type Kubeconfig, resolveClusterAccess } from "../../kubeconfig/parse.ts";
import { directoryOf } from "../../path.ts";
import { readOutput, runOverSsh } from "../../ssh.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Fetch a server's kubeconfig over SSH, merge it into your kubeconfig, and switch to the new context")
    .argument("<server>", "SSH destination as USER@HOST. The user must be root or have passwordless sudo")
    .option("--name <name>", "Name of the context (default: the hostname)")
    .addHelpText(
      "after",
      "\nExample:\n  wherry connect root@192.0.2.7\n  wherry connect root@192.0.2.7 --server https://api.example.com:6443",
    )
    .action(async (sshTarget, { name = hostOf(sshTarget) }) => {
      const addresses = candidateAddresses(sshTarget, cli.flags.server);
      const output = await readOutput(
        // `runOverSsh` defines $S as the prefix that runs a command as root.
        runOverSsh(cli, sshTarget, 'echo "$SSH_CONNECTION"; $S wherry kubeconfig'),
        `read the kubeconfig of ${sshTarget}`,
      );
      const { path, content } = await readUserKubeconfig(cli);
      const merge = (address: ServerAddress) =>
        mergeRemoteKubeconfig(content, output, { name, sshTarget, path, ...address });
      const { address, failure } = await chooseAddress(cli, addresses, (candidate) =>
        connectionTo(cli, path, merge(candidate).file),
      );
      const merged = merge(address);
      await cli.env.disk.makeDirectory(directoryOf(path));
      const text = goYaml(normalizeKubeconfig(merged.file));
      await cli.env.disk.writeFileAtomic(path, new TextEncoder().encode(text), { mode: 0o600 });
      await cli.print(`Switched to context "${name}", saved in ${path}.`);
      if (failure !== undefined)
        throw new Error(
          `cannot reach ${merged.server} from this host: ${failure}\nIf a firewall blocks the port, open a tunnel with "ssh -N -L 6443:127.0.0.1:6443 ${sshTarget}" and use --server https://127.0.0.1:6443`,
        );
      await cli.print("The API server is reachable. Try: wherry get nodes");
    });
}

type ServerAddress = Pick<MergeOptions, "host" | "port" | "serverName">;

/**
 * Returns the API server addresses to try, in order. Without --server, there are two:
 * 1. The SSH hostname. This fails if the name is an alias that only ssh can resolve.
 * 2. The IP address on which the server accepted the SSH connection. That address is not known yet, so an empty object
 *    stands for it.
 */
function candidateAddresses(target: string, server: string | undefined): ServerAddress[] {
  const normalizeHost = (host: string) => host.replace(/^\[|\]$/g, "").toLowerCase();
  if (server === undefined)
    return [...[normalizeHost(hostOf(target))].filter(isValidSan).map((host) => ({ host })), {}];
  if (!server.startsWith("https://") || !URL.canParse(server))
    throw new UsageError(`--server "${server}" is not a valid URL: use the form https://api.example.com:6443`);
  const { hostname, port } = new URL(server);
  return [{ host: normalizeHost(hostname), port: /:443\/?$/.test(server) ? "443" : port }];
}

async function connectionTo({ env }: Cli, path: string, content: Kubeconfig): Promise<ApiConnection> {
  const readText = () => Promise.reject(new Error("the server's kubeconfig refers to a file on the server"));
  const access = await resolveClusterAccess({ path, content, overrides: {}, readText });
  const userAgent = `wherry/${env.version}`;
  return httpConnection({ ...env, access, userAgent, requestTimeoutMs: timeoutMs, warn: () => undefined });
}

/**
 * Returns the first address that reaches the API server. If the API server's certificate is not valid for that
 * address's hostname, asks the cluster to add the hostname to the certificate.
 */
async function chooseAddress(
  cli: Cli,
  addresses: readonly ServerAddress[],
  connect: (address: ServerAddress) => Promise<ApiConnection>,
): Promise<{ readonly address: ServerAddress; readonly failure?: string | undefined }> {
  const failureOf = (address: ServerAddress) =>
    connect(address)
      .then((api) => api.json({ method: "GET", path: "/version" }))
      .then(() => undefined, describeError);
  let failure: string | undefined;
  for (const address of addresses) {
    // Every API server certificate is valid for "kubernetes". With that TLS server name, the connection can be verified
    // against the CA even if the certificate does not include the hostname yet.
    const addressWithFallbackTlsName = { ...address, serverName: "kubernetes" };
    const failures = await Promise.all([failureOf(address), failureOf(addressWithFallbackTlsName)]);
    failure = failures[0];
    if (failure === undefined) return { address };
    if (failures[1] !== undefined) continue;
    const verifiedConnection = await connect(addressWithFallbackTlsName);
    const host = new URL(verifiedConnection.server).hostname.replace(/^\[|\]$/g, "");
    try {
      await addCertificateSan(verifiedConnection, host);
    } catch (error) {
      await cli.warn(`Warning: cannot add ${host} to the API server's certificate: ${describeError(error)}`);
      return { address: addressWithFallbackTlsName };
    }
    for (let attempt = 0; attempt < 20; attempt++) {
      await sleep(cli.env.clock, 250);
      if ((await failureOf(address)) !== undefined) continue;
      await cli.print(`Added ${host} to the API server's certificate.`);
      return { address };
    }
    // The certificate did not change, as happens with older servers. Keep using "kubernetes" as the TLS server name.
    return { address: addressWithFallbackTlsName };
  }
  return { address: addresses.at(-1) ?? {}, failure };
}

const timeoutMs = 10_000;

function hostOf(target: string): string {
  const host = target.slice(target.lastIndexOf("@") + 1);
  if (host !== "") return host;
  throw new UsageError(`"${target}" is not a valid server: use USER@HOST`);
}
