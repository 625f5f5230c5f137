import { Option } from "@commander-js/extra-typings";
import { objectName } from "../../../apps/compose/project/names.ts";
import { resolvePath } from "../../../apps/compose/project/project.ts";
import { readService } from "../../../apps/compose/project/service_spec.ts";
import { parseEnvFile } from "../../../apps/compose/syntax/env_file.ts";
import { toLongSyntax } from "../../../apps/compose/syntax/short_syntax.ts";
import { nameSuffix } from "../../../env/random.ts";
import { BrokenPipe } from "../../../env/terminal.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { Cli } from "../../cli.ts";
import { builderOption } from "../../compose/builds/builder.ts";
import { serviceSpec } from "../../compose/canonical_form.ts";
import { projectFiles } from "../../compose/files.ts";
import { allowOption } from "../../compose/hazards.ts";
import { composeCommand } from "../../compose/project_flags.ts";
import { oneOffPod, oneOffPolicy } from "../../compose/run/pod.ts";
import { prepareRun } from "../../compose/run/prepare.ts";
import {
  createOneOff,
  type OneOffPod,
  removeOneOff,
  runAttached,
  StartError,
  waitUntilStarted,
} from "../../compose/run/session.ts";
import { pullOption } from "../../compose/up_images.ts";
import { findRunTarget, type RunTarget } from "../../deploy/invited_project.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { collect } from "../../flags.ts";
import { printable } from "../../output/table.ts";
import type { StreamOptions } from "../../streams/container_stream.ts";

const unsupportedFlags = {
  "--use-aliases": "a service's names lead only to its own pods. Use wherry compose up",
};
const interruptedExitCode = 130;

function createRunCommand() {
  // Store this option as "runAs", because the global --user flag already selects a kubeconfig user.
  const userOption = new Option("-u, --user <user>", "User to run as");
  userOption.attributeName = () => "runAs";
  return composeCommand(
    "Start a service's dependencies, run a command in a new container of the service, and exit with its exit code",
    unsupportedFlags,
    // In this command, -p means --publish. In other Compose commands, it means --project-name.
    { overridesShortP: true },
  )
    .passThroughOptions()
    .argument("<service>", "Service whose image, variables, volumes and networks to use")
    .argument("[command...]", "Command and its arguments (default: the service's)")
    .option("--rm", "Remove the container when it exits (default: down removes it)")
    .addOption(new Option("-d, --detach", "Exit when the container has started, and print its ID").conflicts("rm"))
    .option("--no-deps", "Do not start the dependencies")
    .option("-T, --no-tty", "Do not allocate a terminal (default: only if input and output are a terminal)")
    .option("--entrypoint <command>", "Replace the image's entrypoint")
    .option("-e, --env <name=value>", "Set an environment variable; repeatable", collect)
    .option("--env-from-file <file>", "Set the environment variables of a file; repeatable", collect)
    .option("-w, --workdir <directory>", "Directory to run the command in")
    .addOption(userOption)
    .option("-v, --volume <source:path>", "Mount a path of this node or a volume of the project; repeatable", collect)
    .option("-p, --publish <port:port>", "Publish a port on the container's node; repeatable", collect)
    .addOption(new Option("-P, --service-ports", "Publish the service's ports on that node").conflicts("publish"))
    .option("-l, --label <name=value>", "Add a label, which becomes an annotation of the pod; repeatable", collect)
    .option("--cap-add <name>", "Add a Linux capability; repeatable", collect)
    .option("--cap-drop <name>", "Drop a Linux capability; repeatable", collect)
    .option("--name <name>", "Name of the pod (default: SERVICE-run-RANDOM)")
    .option("--build", "Build the images first (default: only those that are missing)")
    .addOption(builderOption)
    .option("--quiet-build", "Print a build's log only if it fails")
    .addOption(pullOption)
    .option("--quiet-pull", "Do not print the progress of pulls")
    .option("-q, --quiet", "Do not print the container's standard output")
    .option("--remove-orphans", "Remove services that are no longer in the Compose file, but not their volumes")
    .addOption(allowOption)
    .addOption(new Option("-i, --interactive").hideHelp())
    .addOption(new Option("--no-interactive").hideHelp())
    .addOption(new Option("-t, --tty").hideHelp())
    .addOption(new Option("--no-TTY").hideHelp().implies({ tty: false }))
    .addHelpText(
      "after",
      "\nExamples:\n  wherry compose run --rm web ./manage.py migrate\n  wherry compose run --rm -T db psql -h db <shop.sql",
    );
}

export function define(cli: Cli) {
  const command = createRunCommand();
  return command.action((service, commandArgs, flags) => {
    const args = commandArgs[0] === "--" ? commandArgs.slice(1) : commandArgs;
    const user: unknown = command.getOptionValue("runAs");
    const runFlags = { ...flags, user: typeof user === "string" ? user : undefined };
    return runOneOff(cli, () => findRunTarget(cli, flags), service, args, runFlags);
  });
}

type RunFlags = ReturnType<ReturnType<typeof createRunCommand>["opts"]>;

/** Runs `args` in a new container of the service. The flags are checked before `findTarget` is called. */
export async function runOneOff(
  cli: Cli,
  findTarget: () => Promise<RunTarget>,
  service: string,
  args: readonly string[],
  flags: { readonly [Name in keyof RunFlags]?: RunFlags[Name] | undefined },
): Promise<void> {
  const { terminal, environment, workingDirectory, random } = cli.env;
  const resolve = (path: string) => resolvePath(workingDirectory, path, environment.HOME);
  const { entrypoint, env, label: labels, volume: volumes, publish: ports } = flags;
  const serviceTree = toLongSyntax({ entrypoint, environment: env, labels, volumes, ports }, "run", resolve);
  const serviceFlags = readService(service, serviceTree, () => undefined);
  const target = await findTarget();
  const project = await target.definition.enabledProject([service]);
  const spec = serviceSpec(project, service);
  const variables: Record<string, string> = {};
  for (const path of flags.envFromFile ?? []) {
    const text = await projectFiles(cli).readText(resolve(path));
    if (text === undefined) throw new UsageError(`the environment file ${path} does not exist`);
    Object.assign(variables, parseEnvFile(text, path, project.environment));
  }
  // For `-e NAME` without a value, take the value from the user's environment.
  for (const [name, flagValue] of Object.entries(serviceFlags.environment ?? {})) {
    const value = flagValue ?? project.environment[name] ?? environment[name];
    if (value !== undefined) variables[name] = value;
  }
  if (serviceFlags.ports?.some(({ published }) => !published))
    throw new UsageError("--publish needs the port on the node too, as in 8080:80, because Wherry does not choose one");
  const { workload, policy, ...placement } = await prepareRun(target.job?.deployer ?? cli, target, project, {
    service,
    build: flags.build,
    pull: flags.pull,
    quietPull: flags.quietPull,
    allow: flags.allow,
    builder: flags.builder,
    quietBuild: flags.quietBuild,
    startsDependencies: flags.deps !== false,
    runsDefaultCommand: args.length === 0 && entrypoint === undefined,
    volumes: serviceFlags.volumes ?? [],
    ports: ((flags.servicePorts ? spec.ports : serviceFlags.ports) ?? []).filter(({ published }) => published),
    prunes: flags.removeOrphans,
    guardsMountedFiles: target.job !== undefined,
  });
  for (const note of target.job?.notes() ?? []) await cli.warn(printable(`note: ${note}`));
  const container = objectName(service);
  const name = objectName(flags.name ?? `${container.slice(0, 46)}-run-${nameSuffix(random, 12)}`);
  const stdin = flags.interactive !== false;
  const tty = flags.tty !== false && stdin && terminal.inputIsTerminal && terminal.outputIsTerminal;
  const overrides = {
    name,
    variables,
    ...placement,
    command: args,
    workdir: flags.workdir,
    entrypoint: serviceFlags.entrypoint ?? undefined,
    hasNoEntrypoint: spec.entrypoint?.join("") === "",
    labels: Object.fromEntries(Object.entries(serviceFlags.labels ?? {}).map(([key, value]) => [key, value ?? ""])),
    user: flags.user,
    capAdd: flags.capAdd ?? [],
    capDrop: flags.capDrop ?? [],
    attach: flags.detach ? undefined : { stdin, tty },
  };
  const { namespace } = target;
  const pod = oneOffPod(workload, container, overrides);
  await createOneOff(cli, namespace, pod, policy && oneOffPolicy(policy, overrides));
  const outputCli = flags.quiet
    ? { ...cli, env: { ...cli.env, terminal: { ...terminal, write: async () => {} } } }
    : cli;
  await supervise(outputCli, { kind: podKind, namespace, name, container }, overrides.attach, flags.rm === true);
}

/** Runs the one-off pod. The pod is deleted if a signal arrives or if its container cannot start. */
async function supervise(
  cli: Cli,
  oneOff: OneOffPod,
  attach: StreamOptions | undefined,
  removeAfterExit: boolean,
): Promise<void> {
  const interrupt = new AbortController();
  // Remove the handler on the first signal, so that a second Ctrl-C exits immediately.
  const stopListening = cli.env.onSignal?.(["SIGINT", "SIGTERM"], () => {
    stopListening?.();
    interrupt.abort();
  });
  let code = 0;
  try {
    if (attach === undefined) await cli.print((await waitUntilStarted(cli, oneOff, interrupt.signal)).id);
    else code = await runAttached(cli, oneOff, attach, interrupt.signal);
  } catch (error) {
    if (interrupt.signal.aborted || error instanceof StartError || error instanceof BrokenPipe)
      await removeOneOff(cli, oneOff);
    // After any other error, leave the pod running: a lost connection must not interrupt a task such as a migration.
    else
      await cli.warn(
        `note: ${oneOff.name} may still run. To see its output, run: wherry logs -f ${oneOff.name} -n ${oneOff.namespace}`,
      );
    throw interrupt.signal.aborted ? new ExitError(interruptedExitCode) : error;
  } finally {
    stopListening?.();
  }
  if (removeAfterExit) await removeOneOff(cli, oneOff);
  if (code !== 0) throw new ExitError(code);
}
