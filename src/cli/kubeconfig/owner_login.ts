/**
 * The two ends of the SSH command with which `wherry connect` gets a login. The server's own token stays on the server,
 * because nothing could revoke it.
 */
import { z } from "zod";
import { ConnectionFailed } from "../../client/rest/errors.ts";
import { caFingerprintOf } from "../../cluster/access/codes.ts";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { OwnerLogin, OwnerLoginRequest } from "../../wherry_api/access/owner_login.ts";
import { ownerLoginPath } from "../../wherry_api/access/routes.ts";
import type { Cli } from "../cli.ts";
import { caDataKey, type Kubeconfig, parseKubeconfig } from "../client/kubeconfig.ts";
import { openSession, readKubeconfig } from "../client/session.ts";
import { UsageError } from "../errors.ts";
import { shellQuote } from "../ssh.ts";

const LoginQuestion = OwnerLoginRequest.extend({
  /** Set if the context exists. If it belongs to another cluster, the server creates nothing. */
  caFingerprint: z.string().optional(),
});
export type LoginQuestion = z.infer<typeof LoginQuestion>;

const LoginAnswer = z.discriminatedUnion("outcome", [
  z.object({ outcome: z.literal("LoggedIn"), server: z.string(), caData: z.string(), login: OwnerLogin }),
  z.object({ outcome: z.literal("OtherCluster") }),
  z.object({ outcome: z.literal("Unavailable"), problem: z.string() }),
]);
export type LoginAnswer = z.infer<typeof LoginAnswer>;

const requestTimeoutMs = 30_000;

export const fingerprintOfCluster = ({ cluster }: Kubeconfig["clusters"][number]): string =>
  caFingerprintOf(String(cluster[caDataKey] ?? ""));

/** Runs a shell command on the server, as `runOverSsh` does, and returns its output. `action` names it in an error. */
export type RunOnServer = (line: string, action: string) => Promise<string>;

/** Runs on the laptop. `sshAddress` is the address at which the server has accepted the SSH connection. */
export async function askForLogin(
  run: RunOnServer,
  sshTarget: string,
  question: LoginQuestion,
): Promise<{ readonly answer: LoginAnswer; readonly sshAddress: string }> {
  // `runOverSsh` defines $S as the prefix that runs a command as root.
  const command = `echo "$SSH_CONNECTION"; $S wherry kubeconfig --login ${shellQuote(JSON.stringify(question))}`;
  const output = await run(command, `get a login from ${sshTarget}`).catch((error: unknown) =>
    Promise.reject(withUpgradeAdvice(error, sshTarget)),
  );
  // A login shell may print something first.
  const [connection = "", json] = output.trimEnd().split("\n").slice(-2);
  const sshAddress = connection.split(" ")[2];
  const answer = tryParseJsonAs(LoginAnswer, json);
  if (sshAddress === undefined || answer === undefined)
    throw new Error(`${sshTarget} returned no login: check that "wherry up" is running there`);
  return { answer, sshAddress };
}

function withUpgradeAdvice(error: unknown, sshTarget: string): unknown {
  if (!/unknown \w+\W+--login/.test(describeError(error))) return error;
  return new Error(
    `${sshTarget} runs a version of Wherry that cannot create a login for this computer. Run "wherry upgrade" there first`,
  );
}

/** Runs on the server, whose kubeconfig is at `path`. */
export async function answerLoginQuestion({ env }: Cli, path: string, text: string): Promise<LoginAnswer> {
  const question = tryParseJsonAs(LoginQuestion, text);
  if (question === undefined) throw new UsageError('--login is only for "wherry connect", which sets its value');
  const { caFingerprint, ...body } = question;
  const flags = { kubeconfig: path, requestTimeoutMs };
  const [entry] = parseKubeconfig(path, (await readKubeconfig(env, flags)).content).clusters;
  if (entry === undefined) throw new Error(`the kubeconfig ${path} names no cluster`);
  if (caFingerprint !== undefined && caFingerprint !== fingerprintOfCluster(entry)) return { outcome: "OtherCluster" };
  const { api } = await openSession(env, flags, () => {});
  try {
    const login = OwnerLogin.parse(await api.json({ method: "POST", path: ownerLoginPath, body }));
    return { outcome: "LoggedIn", server: entry.cluster.server, caData: String(entry.cluster[caDataKey]), login };
  } catch (error) {
    const isUnavailable = error instanceof ConnectionFailed || (error instanceof StatusError && error.code >= 500);
    if (!isUnavailable) throw error;
    return { outcome: "Unavailable", problem: describeError(error) };
  }
}
