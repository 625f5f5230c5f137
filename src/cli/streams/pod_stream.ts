import { resourcePath } from "../../client/rest/api_connection.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Cli } from "../cli.ts";
import { ExitError } from "../errors.ts";
import { chooseContainer, findPod } from "../objects/pod_owner.ts";
import { channelProtocols, streamContainer, streamQuery } from "./container_stream.ts";
import { canUseTty } from "./tty.ts";

export interface StreamFlags {
  /** Overrides the session's namespace. */
  readonly namespace?: string | undefined;
  readonly container?: string | undefined;
  readonly stdin?: true | undefined;
  readonly tty?: true | undefined;
  readonly quiet?: true | undefined;
}

/**
 * Runs exec or attach, connected to `terminal`, until the process exits. Throws ExitError if the exit code is not 0.
 */
export async function streamPod(
  cli: Cli,
  verb: "exec" | "attach",
  target: string | Observed<Pod>,
  flags: StreamFlags,
  command: readonly string[],
  terminal: Parameters<typeof streamContainer>[1] = cli.env.terminal,
): Promise<void> {
  const session = await cli.session();
  const scopedSession = { ...session, namespace: flags.namespace ?? session.namespace };
  const pod = typeof target === "string" ? await findPod(cli.kinds, scopedSession, target, verb) : target;
  const { name, namespace } = pod.metadata;
  if (pod.status.phase === "Succeeded" || pod.status.phase === "Failed")
    throw new Error(
      `cannot ${verb === "exec" ? "exec into" : "attach to"} a container in a completed pod; current phase is ${pod.status.phase}`,
    );
  const container = chooseContainer(pod, flags.container);
  if (flags.container === undefined && pod.spec.containers.length > 1 && flags.quiet !== true)
    await cli.warn(`Defaulted container "${container}" out of: ${pod.spec.containers.map((c) => c.name).join(", ")}`);
  const options = {
    stdin: flags.stdin === true,
    tty: flags.tty === true && (await canUseTty(cli, flags.quiet === true)),
  };
  const path = resourcePath(podKind, namespace, name, verb);
  const connection = await session.api.webSocket(path, streamQuery(container, options, command), channelProtocols);
  // A shell has usually printed its prompt before the client attaches, and does not repeat it.
  if (verb === "attach" && options.stdin && flags.quiet !== true)
    await cli.warn("If you don't see a command prompt, try pressing enter.");
  const code = await streamContainer(connection, terminal, options);
  if (code === 0) return;
  if (flags.quiet !== true) await cli.warn(`command terminated with exit code ${code}`);
  throw new ExitError(code);
}
