import { Option } from "@commander-js/extra-typings";
import type { Cli } from "../../cli.ts";
import { runningContainers } from "../../compose/containers.ts";
import { isInLocalDocker } from "../../compose/node_images.ts";
import { composeCommand, parseCount } from "../../compose/project_flags.ts";
import { findTarget } from "../../compose/target.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { collect } from "../../flags.ts";
import { localDockerFlags } from "../../images/docker_hosts.ts";
import { shellQuote } from "../../ssh.ts";
import { streamPod } from "../../streams/pod_stream.ts";

export function define(cli: Cli) {
  // Store this option as "runAs", because the global --user flag already selects a kubeconfig user.
  const userOption = new Option(
    "-u, --user <user>",
    "User to run as; needs access to the Docker daemon of the pod's node",
  );
  userOption.attributeName = () => "runAs";
  const command = composeCommand("Run a command in a service's container, and exit with its exit code")
    .passThroughOptions()
    .argument("<service>", "Service whose container to use")
    .argument("<command...>", "Command and its arguments")
    .option("-T, --no-tty", "Do not allocate a terminal (default: only if input and output are a terminal)")
    .option("-e, --env <name=value>", "Set an environment variable; repeatable", collect)
    .option("-w, --workdir <directory>", "Directory to run the command in")
    .addOption(userOption)
    .option("-d, --detach", "Run the command in the background; needs access to Docker, as --user does")
    .option("--privileged", "Give the command all capabilities; needs access to Docker, as --user does")
    .option("--index <number>", "Replica to use, counted from 1 (default: the first that runs)", parseCount)
    .addOption(new Option("-i, --interactive").hideHelp())
    .addOption(new Option("--no-interactive").hideHelp())
    .addOption(new Option("-t, --tty").hideHelp())
    .addOption(new Option("--no-TTY").hideHelp().implies({ tty: false }))
    .addHelpText(
      "after",
      "\nExamples:\n  wherry compose exec db psql -U shop\n  wherry compose exec -T db pg_dump shop >shop.sql",
    );
  return command.action(async (service, commandArguments, flags) => {
    const { terminal, environment, hostInspector } = cli.env;
    const args = commandArguments[0] === "--" ? commandArguments.slice(1) : commandArguments;
    if (args.length === 0) throw new UsageError("specify the command to run after the service's name");
    const target = await findTarget(cli, flags);
    const [container] = await runningContainers(cli, target, service, flags.index);
    const user: unknown = command.getOptionValue("runAs");
    const stdin = flags.interactive !== false && !flags.detach;
    const tty = flags.tty !== false && stdin && terminal.inputIsTerminal && terminal.outputIsTerminal;
    // For `-e NAME` without a value, take the value from the user's environment.
    const variables = (flags.env ?? []).flatMap((entry) =>
      entry.includes("=") ? [entry] : environment[entry] === undefined ? [] : [`${entry}=${environment[entry]}`],
    );
    const dockerFlags = [
      ...(typeof user === "string" ? [`--user=${user}`] : []),
      ...(flags.detach ? ["--detach"] : []),
      ...(flags.privileged ? ["--privileged"] : []),
    ];
    // The Kubernetes exec API cannot set variables or the working directory. Use Docker directly if the container is on
    // this host, and otherwise wrap the command in `sh` and `env`.
    const prefersDocker = dockerFlags.length > 0 || variables.length > 0 || flags.workdir !== undefined;
    if (prefersDocker && (await isInLocalDocker(cli, container))) {
      const line = [
        ...["docker", ...(await localDockerFlags(cli))],
        ...["exec", ...dockerFlags, ...(stdin ? ["--interactive"] : []), ...(tty ? ["--tty"] : [])],
        ...(flags.env ?? []).map((entry) => `--env=${entry}`),
        ...(flags.workdir === undefined ? [] : [`--workdir=${flags.workdir}`]),
        ...[container.id, ...args],
      ];
      throw new ExitError(await hostInspector.run(line.map(shellQuote).join(" ")));
    }
    if (dockerFlags[0] !== undefined)
      throw new Error(
        `${dockerFlags[0].split("=")[0]} needs Docker, because the Kubernetes API has no such option. Run the command as root on the node ${container.pod.spec.nodeName}`,
      );
    const wrappedCommand = [
      ...(flags.workdir === undefined ? [] : ["sh", "-c", 'cd -- "$0" && exec "$@"', flags.workdir]),
      ...(variables.length === 0 ? [] : ["env", "--", ...variables]),
      ...args,
    ];
    const containerFlags = { namespace: target.namespace, container: container.name, quiet: true } as const;
    const streams = { stdin: stdin || undefined, tty: tty || undefined };
    await streamPod(cli, "exec", container.pod.metadata.name, { ...containerFlags, ...streams }, wrappedCommand);
  });
}
