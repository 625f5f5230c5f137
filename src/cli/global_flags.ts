import { Option } from "@commander-js/extra-typings";
import type { GlobalFlags } from "./cli.ts";
import { UsageError } from "./errors.ts";
import { collect, parseDurationMs } from "./flags.ts";

/** The flags that every command accepts, unless it defines a flag of the same name. */
export const globalOptions: readonly Option[] = [
  new Option("-n, --namespace <name>", "Namespace to use (default: the context's namespace)"),
  new Option(
    "--kubeconfig <file>",
    "Kubeconfig to use (default: $KUBECONFIG, then on a server the node's, then ~/.kube/config)",
  ),
  new Option("--context <name>", "Kubeconfig context to use (default: the current context)"),
  new Option("--cluster <name>", "Kubeconfig cluster to use"),
  new Option("--user <name>", "Kubeconfig user to use"),
  new Option("-s, --server <url>", "URL of the API server"),
  new Option("--token <token>", "Bearer token for authentication; sent only over HTTPS"),
  new Option("--request-timeout <duration>", "Timeout for each request, such as 30s (default: no timeout)").argParser(
    parseDurationMs,
  ),
  new Option(
    "--insecure-skip-tls-verify",
    "Do not verify the server's certificate. Insecure: an attacker on the network can read and modify requests",
  ),
  new Option("--tls-server-name <name>", "Name to verify the server's certificate against (default: the URL's host)"),
  new Option("--as <user>", "User to impersonate"),
  new Option("--as-group <group>", "Group to impersonate; requires --as; repeatable").argParser(collect),
  new Option("--as-uid <uid>", "UID to impersonate; requires --as"),
  new Option("--as-user-extra <key=value>", "Extra user attribute to impersonate; requires --as; repeatable").argParser(
    collect,
  ),
];

const flagNames = (takesValue: boolean): readonly string[] =>
  globalOptions
    .filter(({ required }) => required === takesValue)
    .flatMap(({ long, short }) => [long, short].filter((name) => name != null));

/** The global flags that take a value, such as "--namespace" and "-n". */
export const globalValueFlags = flagNames(true);
export const globalBooleanFlags = flagNames(false);

/** Extracts the global flags from commander's parsed options. Throws UsageError for an invalid combination. */
export function readGlobalFlags(options: Readonly<Record<string, unknown>>): GlobalFlags {
  const asString = (value: unknown) => (typeof value === "string" ? value : undefined);
  const asStrings = (value: unknown) => (Array.isArray(value) ? value.map(String) : undefined);
  const user = asString(options.as);
  const groups = asStrings(options.asGroup);
  const uid = asString(options.asUid);
  const extra = asStrings(options.asUserExtra);
  if (user === undefined && (groups ?? uid ?? extra) !== undefined)
    throw new UsageError("--as-group, --as-uid and --as-user-extra require --as USER");
  return {
    namespace: asString(options.namespace) || undefined,
    hasEmptyNamespace: options.namespace === "",
    kubeconfig: asString(options.kubeconfig),
    context: asString(options.context),
    cluster: asString(options.cluster),
    user: asString(options.user),
    server: asString(options.server),
    token: asString(options.token),
    tlsServerName: asString(options.tlsServerName),
    requestTimeoutMs: typeof options.requestTimeout === "number" ? options.requestTimeout : 0,
    insecureSkipTlsVerify: options.insecureSkipTlsVerify === true,
    as: user === undefined ? undefined : { user, groups: groups ?? [], uid, extra: parseUserExtra(extra ?? []) },
  };
}

/**
 * Throws for -n "", which usually comes from an unset shell variable. An empty -n is otherwise ignored, so a command
 * would act on the default namespace or on all namespaces. Call this in commands that delete or replace data.
 */
export function rejectEmptyNamespace({ hasEmptyNamespace }: GlobalFlags): void {
  if (hasEmptyNamespace) throw new UsageError("--namespace is empty: specify a namespace, or omit the flag");
}

function parseUserExtra(pairs: readonly string[]): Readonly<Record<string, readonly string[]>> {
  const extra: Record<string, string[]> = {};
  for (const pair of pairs) {
    const equalsIndex = pair.indexOf("=");
    if (equalsIndex < 1) throw new UsageError(`--as-user-extra must be KEY=VALUE, not "${pair}"`);
    const key = pair.slice(0, equalsIndex);
    extra[key] = [...(extra[key] ?? []), pair.slice(equalsIndex + 1)];
  }
  return extra;
}
