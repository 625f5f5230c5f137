import { z } from "zod";
import type { ClientTls } from "../../env/http.ts";
import { UsageError } from "../errors.ts";

/** The address, CA and credentials for a cluster. */
export interface ClusterAccess {
  /** The URL, without a trailing slash. */
  readonly server: string;
  readonly tls: ClientTls;
  readonly token: string | undefined;
  readonly namespace: string | undefined;
}

const namedListSchema = <Shape extends z.core.$ZodLooseShape>(shape: Shape) =>
  z
    .array(z.looseObject({ name: z.string(), ...shape }))
    .nullish()
    .transform((items) => items ?? []);

/** The kubeconfig schema. Unknown fields are preserved, so that rewriting the file does not lose them. */
const KubeconfigFile = z.looseObject({
  "current-context": z.string().default(""),
  contexts: namedListSchema({
    context: z.looseObject({
      cluster: z.string().default(""),
      user: z.string().default(""),
      namespace: z.string().optional(),
    }),
  }),
  clusters: namedListSchema({
    cluster: z.looseObject({
      server: z.string(),
      "certificate-authority-data": z.string().optional(),
      "certificate-authority": z.string().optional(),
      "insecure-skip-tls-verify": z.boolean().optional(),
      "tls-server-name": z.string().optional(),
    }),
  }),
  users: namedListSchema({
    user: z
      .looseObject({
        token: z.string().optional(),
        tokenFile: z.string().optional(),
        "client-certificate-data": z.string().optional(),
        "client-certificate": z.string().optional(),
        "client-key-data": z.string().optional(),
        "client-key": z.string().optional(),
      })
      .nullish(),
  }),
});
export const caDataKey = "certificate-authority-data";

export type Kubeconfig = z.infer<typeof KubeconfigFile>;

/** Validates parsed YAML. Throws a UsageError that names the file and the problem. */
export function parseKubeconfig(path: string, content: unknown): Kubeconfig {
  const parsed = KubeconfigFile.safeParse(content ?? {});
  if (parsed.success) return parsed.data;
  throw new UsageError(`the kubeconfig ${path} cannot be read: ${z.prettifyError(parsed.error)}`);
}

/** Overrides from flags: names of kubeconfig entries, or a server URL and a token. */
export interface KubeconfigOverrides {
  readonly context?: string | undefined;
  readonly cluster?: string | undefined;
  readonly user?: string | undefined;
  readonly server?: string | undefined;
  readonly token?: string | undefined;
  readonly tlsServerName?: string | undefined;
}

export interface KubeconfigSource {
  readonly path: string;
  /** Parsed YAML. */
  readonly content: unknown;
  /** Flags that take precedence over the file. */
  readonly overrides: KubeconfigOverrides;
  /** Reads a file that the kubeconfig refers to. `path` is relative to the kubeconfig. */
  readText(path: string): Promise<string>;
}

/** Resolves one context. Throws a UsageError that names the file and the problem. */
export async function resolveClusterAccess({
  path,
  content,
  overrides,
  readText,
}: KubeconfigSource): Promise<ClusterAccess> {
  const file = parseKubeconfig(path, content);
  const contextName = overrides.context ?? file["current-context"];
  const selectedContext = file.contexts.find(({ name }) => name === contextName)?.context;
  if (selectedContext === undefined && contextName === "")
    throw new UsageError(
      `the kubeconfig ${path} has no current-context; choose one with --context (available: ${formatNames(file.contexts)})`,
    );
  if (selectedContext === undefined)
    throw new UsageError(
      `the kubeconfig ${path} has no context "${contextName}"; choose one with --context (available: ${formatNames(file.contexts)})`,
    );
  const entryNames = {
    cluster: overrides.cluster ?? selectedContext.cluster,
    user: overrides.user ?? selectedContext.user,
  };
  const cluster = file.clusters.find(({ name }) => name === entryNames.cluster)?.cluster;
  if (cluster === undefined && overrides.cluster !== undefined)
    throw new UsageError(
      `the kubeconfig ${path} has no cluster "${overrides.cluster}" (available: ${formatNames(file.clusters)})`,
    );
  if (cluster === undefined)
    throw new UsageError(
      `the context "${contextName}" of ${path} refers to the cluster "${selectedContext.cluster}", which that file does not define`,
    );
  const userEntry = file.users.find(({ name }) => name === entryNames.user);
  if (userEntry === undefined && overrides.user !== undefined)
    throw new UsageError(
      `the kubeconfig ${path} has no user "${overrides.user}" (available: ${formatNames(file.users)})`,
    );
  // --token replaces all of the user's credentials, including a client certificate.
  const user = overrides.token === undefined ? (userEntry?.user ?? undefined) : { token: overrides.token };
  const readPem = async (field: string, data: string | undefined, file: string | undefined, pattern: RegExp) => {
    const text = data ? decodeBase64(data) : file ? await readText(file) : undefined;
    if (text === undefined || pattern.test(text)) return text;
    const source = !data ? `the file ${file} of its ${field}` : `its ${field}-data`;
    throw new UsageError(
      `the kubeconfig ${path} cannot be used for context "${contextName}": ${source} contains no PEM data`,
    );
  };
  const certificatePattern = /-----BEGIN CERTIFICATE-----/;
  const privateKeyPattern = /-----BEGIN (?:[A-Z]+ )*PRIVATE KEY-----/;
  const caPem = await readPem(
    "certificate-authority",
    cluster["certificate-authority-data"],
    cluster["certificate-authority"],
    certificatePattern,
  );
  const certificatePem = await readPem(
    "client-certificate",
    user?.["client-certificate-data"],
    user?.["client-certificate"],
    certificatePattern,
  );
  const privateKeyPem = await readPem("client-key", user?.["client-key-data"], user?.["client-key"], privateKeyPattern);
  const token = user?.token ?? (user?.tokenFile === undefined ? undefined : (await readText(user.tokenFile)).trim());
  const server = (overrides.server ?? cluster.server).replace(/\/+$/, "");
  // As in kubectl, the token is not sent over plain HTTP, where it could be intercepted. A local HTTP endpoint such as
  // `wherry proxy` still works, because it adds its own credentials.
  const isPlainHttp = /^http:/i.test(server);
  // As in kubectl, ignore the file's tls-server-name if --server is given, because that name was meant for the server
  // in the file.
  const serverName = overrides.tlsServerName || (overrides.server === undefined ? cluster["tls-server-name"] : "");
  return {
    server,
    tls: {
      ...(serverName ? { serverName } : {}),
      ...(caPem === undefined ? {} : { caPem }),
      ...(cluster["insecure-skip-tls-verify"] === true ? { insecureSkipVerify: true } : {}),
      ...(certificatePem === undefined ? {} : { certificatePem }),
      ...(privateKeyPem === undefined ? {} : { privateKeyPem }),
    },
    token: isPlainHttp ? undefined : token,
    namespace: selectedContext.namespace,
  };
}

/** Returns "" for invalid base64, which the caller then rejects as not being PEM. */
function decodeBase64(text: string): string {
  try {
    return new TextDecoder().decode(Uint8Array.from(atob(text), (char) => char.charCodeAt(0)));
  } catch {
    return "";
  }
}

function formatNames(entries: readonly { readonly name: string }[]): string {
  return entries.length === 0 ? "none" : entries.map(({ name }) => `"${name}"`).join(", ");
}
