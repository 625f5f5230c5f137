/** The flags that `wherry source add` and `wherry source set` share. */

import { Command, Option } from "@commander-js/extra-typings";
import { sourcePolicyOf } from "../../apps/model/settings/schema.ts";
import type { Credentials, SourceChange } from "../../apps/sources/definition/source.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { isRecord } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { collect, parseDurationMs } from "../flags.ts";
import { absolutePath } from "../path.ts";
import { readUserText } from "../read_file.ts";
import { policyChangeOf, settingsChangeOf, withSettingFlags } from "../settings/setting_flags.ts";
import { jsonOption, timeoutOption } from "./source_api.ts";

export function commandWithSettingFlags() {
  const command = withSettingFlags(new Command())
    .option("--ref <name>", "Branch or tag (default: the repository's default branch)")
    .option("--path <path>", "Compose file, Dockerfile, manifest or directory in the repository (default: its root)")
    .option("--build", "Build a service that has both image and build (the default for a new source)")
    .option("--no-build", "Run the image of such a service instead")
    .option("--interval <duration>", "How often to check the repository (default: 1m)", parseDurationMs)
    .option("--prune", "Delete objects that the source created when they are removed from Git, except volumes")
    .option("--no-prune", "Keep objects that are removed from Git (the default)")
    .option("--auto-rollback", "Roll back a commit whose pods fail (the default for a new source)")
    .option("--no-auto-rollback", "Leave a commit whose pods fail in place");
  return withCredentialFlags(command)
    .option("--allow <hazard>", "Confirm a hazard of the newest commit by its ID; can be repeated", collect)
    .addOption(timeoutOption)
    .addOption(jsonOption);
}

type SettingFlags = ReturnType<ReturnType<typeof commandWithSettingFlags>["opts"]>;

/**
 * Converts the flags to a request that changes a Git source's settings. A setting is undefined if its flag was not
 * given.
 */
export async function settingsFromFlags(cli: Cli, flags: SettingFlags): Promise<SourceChange> {
  if (flags.path === "")
    throw new UsageError('--path is empty: specify a file or directory. For the root of the repository, use "."');
  const credentials = await credentialsFromFlags(cli, flags);
  const unlessEmpty = <T extends object>(values: T) => (Object.keys(values).length === 0 ? undefined : values);
  return {
    ref: flags.ref,
    path: flags.path,
    intervalSeconds: flags.interval === undefined ? undefined : flags.interval / 1000,
    ...(await settingsChangeOf(cli, flags)),
    buildsNamedImages: flags.build,
    prune: flags.prune,
    autoRollback: flags.autoRollback,
    ...sourcePolicyOf(policyChangeOf(flags)),
    allow: flags.allow,
    credentials: unlessEmpty(credentials),
  };
}

/** Adds the flags to the command, whose type does not change (see `withSettingFlags`). */
export function withCredentialFlags<T extends { addOption(option: never): unknown }>(command: T): T {
  const options = [
    new Option("--username <name>", "User name for the token (default: git)"),
    new Option("--token-file <file>", "File with an access token or password, for https"),
    new Option("--ca-file <file>", "File with the certificate of the Git server's private CA"),
    new Option("--ssh-key-file <file>", "File with an SSH deploy key, without a passphrase"),
    new Option("--known-hosts-file <file>", "File with the Git server's SSH host key, as ssh-keyscan prints it"),
    new Option("--credentials-secret <name>", "Copy the credentials from a Secret in the current namespace"),
  ];
  // Safe cast: a command accepts any option, and `never` only keeps its type from being inferred.
  for (const option of options) command.addOption(option as never);
  return command;
}

type CredentialFlag = "username" | "tokenFile" | "caFile" | "sshKeyFile" | "knownHostsFile" | "credentialsSecret";

export async function credentialsFromFlags(cli: Cli, parsedFlags: object): Promise<Credentials> {
  const flags: Partial<Record<CredentialFlag, string>> = parsedFlags;
  const read = async (file: string) => await readUserText(cli.env.disk, absolutePath(cli.env.workingDirectory, file));
  const credentials =
    flags.credentialsSecret === undefined ? {} : await readCredentialsFromSecret(cli, flags.credentialsSecret);
  if (flags.username !== undefined) credentials.username = flags.username;
  if (flags.tokenFile !== undefined) credentials.token = await read(flags.tokenFile);
  if (flags.caFile !== undefined) credentials.ca = await read(flags.caFile);
  if (flags.sshKeyFile !== undefined) credentials.sshKey = await read(flags.sshKeyFile);
  if (flags.knownHostsFile !== undefined) credentials.knownHosts = await read(flags.knownHostsFile);
  return credentials;
}

/** Maps Secret keys to credential fields. Covers Kubernetes basic-auth and ssh-auth Secrets, and Flux's Secrets. */
const secretKeys: readonly (readonly [key: string, credential: keyof Credentials])[] = [
  ["username", "username"],
  ["password", "token"],
  ["token", "token"],
  ["ca.crt", "ca"],
  ["ssh-privatekey", "sshKey"],
  ["identity", "sshKey"],
  ["known_hosts", "knownHosts"],
];

async function readCredentialsFromSecret(cli: Cli, name: string): Promise<Credentials> {
  const { api, namespace } = await cli.session();
  const secret = await api.json({ method: "GET", path: resourcePath(secretKind, namespace, name) });
  const data = isRecord(secret) && isRecord(secret.data) ? secret.data : {};
  const credentials: Credentials = {};
  for (const [key, credential] of secretKeys) {
    const value = data[key];
    if (typeof value === "string") credentials[credential] = Buffer.from(value, "base64").toString();
  }
  if (Object.keys(credentials).length === 0)
    throw new UsageError(`the Secret ${name} has none of these keys: ${secretKeys.map(([key]) => key).join(", ")}`);
  return credentials;
}
