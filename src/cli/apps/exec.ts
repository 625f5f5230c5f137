/** `wherry exec APP`. As in Compose, the command gets standard input, and a terminal if the user has one. */

import { serviceCommand } from "../../health/diagnosis/command_text.ts";
import type { Cli } from "../cli.ts";
import { listContainers } from "../compose/containers.ts";
import { type StreamFlags, streamPod } from "../streams/pod_stream.ts";
import { mainService, projectOf, type Selection, serviceNamed } from "./selection.ts";

export async function execInApp(cli: Cli, selection: Selection, flags: StreamFlags, command: readonly string[]) {
  const { id } = selection;
  const { inputIsTerminal, outputIsTerminal } = cli.env.terminal;
  // In a Compose project, a container has its service's name.
  const named = id.type === "compose" && flags.container ? serviceNamed(selection, flags.container) : undefined;
  const { name, namespace, workload } = named ?? (await mainService(cli, selection));
  const tty = flags.tty || (inputIsTerminal && outputIsTerminal) || undefined;
  const streams = { ...flags, namespace, stdin: true, tty, quiet: true } as const;
  if (id.type === "manifests")
    return streamPod(cli, "exec", `${workload.kind.toLowerCase()}/${name}`, streams, command);
  const containers = await listContainers(cli, projectOf(selection));
  const running = containers.find((one) => one.name === name && one.state === "running");
  if (running === undefined)
    throw new Error(
      `${name} is not running. Use "wherry run" for a new container. To see why, run: ${serviceCommand("why", id, name)}`,
    );
  await streamPod(cli, "exec", running.pod.metadata.name, { ...streams, container: name }, command);
}
