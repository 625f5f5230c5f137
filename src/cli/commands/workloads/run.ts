import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { query, resourcePath } from "../../../client/rest/api_connection.ts";
import { anyObject } from "../../../client/rest/object.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { mergePatch } from "../../../kinds/machinery/patch/merge_patch.ts";
import { parseJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import { runFieldManager } from "../../../wherry_api/access/runs.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { collect, dryRunOption, outputOption, parseInteger } from "../../flags.ts";
import { globalOptions } from "../../global_flags.ts";
import { parseEnvVar, parseLabels } from "../../key_value_args.ts";
import { createObject } from "../../objects/create.ts";
import { podSpecOf } from "../../objects/pod_owner.ts";
import { attachWhenRunning, containerState, waitForPod } from "../../streams/attach.ts";
import type { StreamOptions } from "../../streams/container_stream.ts";
import { canUseTty } from "../../streams/tty.ts";

const appFlags = ["env", "command", "stdin", "tty", "attach", "rm"];
const missingImage = "required option '--image <image>' not specified";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Run a command in a new container of an app, which is removed afterwards, or run an image in a new pod",
    )
    .argument("<name>", "Name of the app or APP/SERVICE; with --image, name of the new pod")
    .argument("[args...]", 'After "--": arguments for the image\'s entrypoint, or the command itself with --command')
    .option("--image <image>", "Container image to run in a new pod, as kubectl does")
    .option("--port <port>", "Port that the container listens on", parseInteger)
    .option("-e, --env <name=value>", "Set an environment variable; may be repeated", collect)
    .option("-l, --labels <labels>", "Labels of the pod (default: run=NAME)")
    .option("--annotations <key=value>", "Add an annotation; may be repeated", collect)
    .option("--command", "Use the arguments after -- as the command, replacing the image's entrypoint")
    .addOption(
      new Option("--restart <policy>", "Restart policy").choices(["Always", "OnFailure", "Never"]).default("Always"),
    )
    .addOption(
      new Option("--image-pull-policy <policy>", "Image pull policy").choices(["Always", "IfNotPresent", "Never"]),
    )
    .option("--privileged", "Run the container in privileged mode")
    .option("--overrides <json>", "JSON merge patch to apply to the generated pod", parseOverrides)
    .option("--expose", "Also create a ClusterIP Service for the pod; requires --port")
    .option("-i, --stdin", "Keep standard input open and attach to the container")
    .option("-t, --tty", "Allocate a terminal (TTY)")
    .option("--attach", "Attach to the container once it is running")
    .option("--rm", "Delete the pod after its container exits; requires -i or --attach")
    .option("-q, --quiet", "Do not print progress messages")
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText(
      "after",
      "\nWithout a service, the one with the domain is used. The container has its image, variables and volumes, and gets standard input. For an app, only --env, --command, --stdin, --tty and --rm apply.\n\nExamples:\n  wherry run shop -- python manage.py shell\n  wherry run web --image=nginx --port=80\n  wherry run -it --rm shell --image=busybox -- sh",
    )
    .action(async (name, args, flags, command) => {
      if (flags.image === undefined) {
        const given = command.options.filter((one) => command.getOptionValueSource(one.attributeName()) === "cli");
        const podFlag = given.find((one) => !globalOptions.includes(one) && !appFlags.includes(one.name()));
        if (podFlag !== undefined) throw new UsageError(`${missingImage}, which ${podFlag.long} needs`);
        return (await import("../../apps/run.ts")).runInApp(cli, name, args, flags, missingImage);
      }
      const wantsAttach = flags.attach === true || flags.stdin === true;
      if (flags.rm === true && !wantsAttach) throw new UsageError("--rm should only be used for attached containers");
      if (flags.expose === true && flags.port === undefined)
        throw new UsageError("--port must be set when exposing a service");
      if (!/^\S+$/.test(flags.image))
        throw new UsageError(
          `--image "${flags.image}" is not a valid image name: use NAME, NAME:TAG or REGISTRY/NAME:TAG`,
        );
      const labels = flags.labels === undefined ? { run: name } : parseLabels(flags.labels);
      const tty = flags.tty === true;
      const container = {
        name,
        image: flags.image,
        resources: {},
        ...(flags.env === undefined ? {} : { env: flags.env.map(parseEnvVar) }),
        ...(args.length === 0 ? {} : flags.command === true ? { command: args } : { args }),
        ...(flags.port === undefined ? {} : { ports: [{ containerPort: flags.port }] }),
        ...(flags.imagePullPolicy === undefined ? {} : { imagePullPolicy: flags.imagePullPolicy }),
        ...(flags.stdin === true
          ? { stdin: true, stdinOnce: (wantsAttach && !tty) || flags.restart === "Never" || flags.rm === true }
          : {}),
        ...(tty ? { tty: true } : {}),
        ...(flags.privileged === true ? { securityContext: { privileged: true } } : {}),
      };
      const annotations = Object.assign({}, ...(flags.annotations ?? []).map(parseLabels));
      const metadata = { name, labels, ...(flags.annotations === undefined ? {} : { annotations }) };
      const spec = { containers: [container], restartPolicy: flags.restart, dnsPolicy: "ClusterFirst" };
      const pod = anyObject(mergePatch({ metadata, spec }, flags.overrides ?? {}));
      if (pod.metadata?.name !== name || pod.metadata.namespace !== undefined)
        throw new UsageError("--overrides cannot change the pod's name or namespace: use NAME and -n");
      const willAttach = wantsAttach && flags.dryRun === undefined && flags.output === undefined;
      if (flags.expose === true) {
        const ports = [{ port: flags.port, protocol: "TCP", targetPort: flags.port }];
        const service = { metadata: { name }, spec: { ports, selector: labels } };
        await createObject(cli, serviceKind, service, flags, { fieldManager: runFieldManager });
        if (flags.output === "yaml") await cli.print("---");
      }
      const { api, namespace } = await cli.session();
      if (!willAttach) {
        await createObject(cli, podKind, pod, flags, { fieldManager: runFieldManager });
        return;
      }
      await api.json({
        method: "POST",
        path: resourcePath(podKind, namespace),
        query: query({ fieldManager: runFieldManager }),
        body: { ...pod, apiVersion: "v1", kind: "Pod", metadata: { ...pod.metadata, namespace } },
      });
      let code = 1;
      try {
        code = await attach(
          cli,
          { namespace, pod: name, container: podSpecOf({ ...pod, kind: "Pod" })?.containers[0]?.name ?? name },
          {
            stdin: flags.stdin === true,
            tty: tty && (await canUseTty(cli)),
          },
        );
      } finally {
        if (flags.rm === true) {
          await api.json({
            method: "DELETE",
            path: resourcePath(podKind, namespace, name),
            body: { propagationPolicy: "Background" },
          });
          if (flags.quiet !== true) await cli.print(`pod "${name}" deleted from ${namespace} namespace`);
        }
      }
      if (code !== 0) throw new ExitError(code);
    });
}

function parseOverrides(text: string): Record<string, unknown> {
  try {
    const patch = parseJson(text);
    if (isRecord(patch)) return patch;
  } catch {
    // Fall through to the error below.
  }
  throw new InvalidArgumentError('It must be a JSON object, such as {"spec":{"nodeName":"node1"}}.');
}

/** Attaches to the container. Returns its exit code, or 0 if the container will be restarted. */
async function attach(
  cli: Cli,
  names: { readonly namespace: string; readonly pod: string; readonly container: string },
  options: StreamOptions,
): Promise<number> {
  const hasTerminated = ({ status }: Observed<Pod>) => status.phase === "Succeeded" || status.phase === "Failed";
  const target = { ...names, hasTerminated };
  await attachWhenRunning(cli, target, options);
  const finalPod = await waitForPod(cli, target, (pod) => hasTerminated(pod) || pod.spec.restartPolicy === "Always");
  return hasTerminated(finalPod) ? (containerState(finalPod, names.container)?.terminated?.exitCode ?? 0) : 0;
}
