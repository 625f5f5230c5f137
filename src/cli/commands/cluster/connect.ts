import { Command } from "@commander-js/extra-typings";
import type { ApiConnection } from "../../../client/rest/api_connection.ts";
import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { isValidSan } from "../../../wherry_api/cluster/tls_san.ts";
import type { Cli } from "../../cli.ts";
import { httpConnection } from "../../client/http_connection.ts";
import { type Kubeconfig, resolveClusterAccess } from "../../client/kubeconfig.ts";
import { saveServerAddresses } from "../../client/session.ts";
import { UsageError } from "../../errors.ts";
import { addCertificateSan } from "../../kubeconfig/certificate_name.ts";
import { ownerAccountIds, readUserKubeconfig, type UserKubeconfig, withConnection } from "../../kubeconfig/connect.ts";
import { saveKubeconfig } from "../../kubeconfig/edit.ts";
import { askForLogin, fingerprintOfCluster, type RunOnServer } from "../../kubeconfig/owner_login.ts";
import { directoryOf } from "../../path.ts";
import { readOutput, runOverSsh } from "../../ssh.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Log this computer in as the owner, over SSH, and switch your kubeconfig to that cluster")
    .argument("<server>", "SSH destination as USER@HOST. The user must be root or be allowed to use sudo")
    .option("--name <name>", "Name of the context (default: the hostname)")
    .addHelpText(
      "after",
      "\nEach computer gets its own admin account, which wherry access revoke ends. Connecting again replaces its secret.\n\nExample:\n  wherry connect root@192.0.2.7\n  wherry connect root@192.0.2.7 --server https://api.example.com:6443",
    )
    .action(async (sshTarget, { name = hostOf(sshTarget) }) => {
      await connectOverSsh(cli, sshTarget, name, (line, action) =>
        readOutput(runOverSsh(cli, sshTarget, line), action),
      );
      await cli.print("The API server is reachable. Try: wherry get nodes");
    });
}

/** Logs this computer in, and switches to the context `name`. Throws if the API server cannot be reached. */
export async function connectOverSsh(cli: Cli, sshTarget: string, name: string, run: RunOnServer): Promise<void> {
  const addresses = candidateAddresses(sshTarget, cli.flags.server);
  const { path, content } = await readUserKubeconfig(cli);
  await cli.env.disk.makeDirectory(directoryOf(path));
  const { answer, sshAddress } = await logIn(cli, run, sshTarget, name, { path, content });
  const { caData, login } = answer;
  const serverOf = ({ host = sshAddress, port }: ServerAddress) => withAddress(answer.server, host, port);
  const merge = (address: ServerAddress) =>
    withConnection(content, {
      name,
      sshTarget,
      server: serverOf(address),
      serverName: address.serverName,
      caData,
      login,
    });
  const { address, failure } = await chooseAddress(cli, addresses, (candidate) =>
    connectionTo(cli, path, merge(candidate)),
  );
  await saveKubeconfig(cli, { path, file: merge(address) }, {});
  await cli.print(
    login.isNew
      ? `Logged in as ${login.name}. If you lose this computer, run this on the server: wherry access revoke ${login.name}`
      : `Logged in as ${login.name}, with a new secret.`,
  );
  await cli.print(`Switched to context "${name}", saved in ${path}.`);
  if (failure !== undefined)
    throw new Error(
      `cannot reach ${serverOf(address)} from this host: ${failure}\nIf a firewall blocks the port, open a tunnel with "ssh -N -L 6443:127.0.0.1:6443 ${sshTarget}" and use --server https://127.0.0.1:6443`,
    );
  await saveServerAddresses(cli.env, { kubeconfig: path });
}

/** Throws, with the kubeconfig and its login unchanged, if the server gives no login. */
async function logIn(cli: Cli, run: RunOnServer, sshTarget: string, name: string, { path, content }: UserKubeconfig) {
  const existing = content.clusters.find((entry) => entry.name === name);
  const device = (await cli.env.hostName?.()) ?? "computer";
  const { answer, sshAddress } = await askForLogin(run, sshTarget, {
    name: accountNameOf(cli.env.environment, device),
    device,
    accountIds: ownerAccountIds(content, name),
    caFingerprint: existing && fingerprintOfCluster(existing),
  });
  if (answer.outcome === "LoggedIn") return { answer, sshAddress };
  if (answer.outcome === "OtherCluster")
    throw new UsageError(`${path} already has a different cluster named "${name}": choose another name with --name`);
  const kept = existing === undefined ? "" : ` The existing login in ${path} is kept.`;
  throw new Error(
    `cannot create a login on ${sshTarget}, because that needs a running server and a quorum: ${answer.problem}\nUntil then, work on the server: run "ssh ${sshTarget}", and then "wherry status" as root.${kept}`,
  );
}

/** Returns USER@HOSTNAME, in the characters that an account's name may have. */
function accountNameOf({ USER, USERNAME }: Cli["env"]["environment"], hostName: string): string {
  const plain = (text: string, maxLength: number) =>
    text
      .replace(/[^\w.-]+/g, "-")
      .replace(/^[^A-Za-z0-9]+/, "")
      .slice(0, maxLength);
  const user = plain(USER ?? USERNAME ?? "", 24) || "owner";
  return `${user}@${plain(hostName.replace(/\..*/, ""), 32) || "computer"}`;
}

interface ServerAddress {
  /** Defaults to the address at which the server accepted the SSH connection. */
  readonly host?: string | undefined;
  /** Defaults to the port in the server's kubeconfig. */
  readonly port?: string | undefined;
  readonly serverName?: string | undefined;
}

function withAddress(server: string, host: string, port: string | undefined): string {
  const url = new URL(server);
  url.hostname = host.includes(":") ? `[${host}]` : host;
  if (port) url.port = port;
  return url.href.replace(/\/$/, "");
}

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
    // The certificate did not change in time. Keep using "kubernetes" as the TLS server name.
    return { address: addressWithFallbackTlsName };
  }
  return { address: addresses.at(-1) ?? {}, failure };
}

const timeoutMs = 10_000;

export function hostOf(target: string): string {
  const host = target.slice(target.lastIndexOf("@") + 1);
  if (host !== "") return host;
  throw new UsageError(`"${target}" is not a valid server: use USER@HOST`);
}
