import { Command, Option } from "@commander-js/extra-typings";
import { query, resourcePath } from "../../../client/rest/api_connection.ts";
import { anyObject, readObject } from "../../../client/rest/object.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { runFieldManager } from "../../../wherry_api/access/runs.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { collect } from "../../flags.ts";
import { parseEnvVar } from "../../key_value_args.ts";
import { findPod } from "../../objects/pod_owner.ts";
import { parsePodTarget } from "../../objects/resource_args.ts";
import { attachWhenRunning, containerState } from "../../streams/attach.ts";
import { canUseTty } from "../../streams/tty.ts";

const profileNames = ["legacy", "general", "baseline", "restricted", "netadmin", "sysadmin"] as const;
type Profile = (typeof profileNames)[number];
/** The profiles have the same names as those of `kubectl debug`. */
const securityContextByProfile: Readonly<Record<Profile, object | undefined>> = {
  legacy: undefined,
  general: { capabilities: { add: ["SYS_PTRACE"] } },
  baseline: undefined,
  restricted: {
    allowPrivilegeEscalation: false,
    capabilities: { drop: ["ALL"] },
    runAsNonRoot: true,
    seccompProfile: { type: "RuntimeDefault" },
  },
  netadmin: { capabilities: { add: ["NET_ADMIN", "NET_RAW"] } },
  sysadmin: { privileged: true },
};

export function define(cli: Cli) {
  return new Command()
    .description("Debug a running pod with an ephemeral container, or a node with a pod that has access to the host")
    .argument("[target]", "Pod name, TYPE/NAME such as deployment/web, or node/NAME")
    .argument("[command...]", 'Command to run in the container, after "--"')
    .option("--image <image>", "Image of the debug container, with the tools you need")
    .option("-c, --container <name>", "Name of the debug container (default: debugger)")
    .option("--target <name>", "Share the process namespace of this container in the pod")
    .option("--env <name=value>", "Set an environment variable; may be repeated", collect)
    .addOption(
      new Option("--profile <name>", "Security profile of the debug container")
        .choices(profileNames)
        .default("general" as Profile),
    )
    .option("-i, --stdin", "Keep standard input open and attach to the container")
    .option("-t, --tty", "Allocate a terminal (TTY)")
    .option("--attach", "Attach to the container once it is running")
    .option("-q, --quiet", "Do not print progress messages")
    .addHelpText(
      "after",
      "\nExample:\n  wherry debug -it web --image=busybox --target=nginx\n  wherry debug -it node/boat --image=busybox",
    )
    .action(async (target, command, { image, env, profile, ...flags }) => {
      if (target === undefined) throw new UsageError("NAME or TYPE/NAME is required for debug");
      if (image === undefined) throw new UsageError("you must specify --image");
      const report = async (line: string) => (flags.quiet === true ? undefined : cli.warn(line));
      const { kind, name } = parsePodTarget(cli.kinds, target, "debug");
      const securityContext = securityContextByProfile[profile];
      const container = {
        image,
        ...(command.length === 0 ? {} : { command }),
        ...(env === undefined ? {} : { env: env.map(parseEnvVar) }),
        ...(securityContext === undefined ? {} : { securityContext }),
        // With a TTY, stdin stays open so that you can attach again. Without one, the process gets EOF on detach.
        ...(flags.stdin === true ? { stdin: true, stdinOnce: flags.tty !== true } : {}),
        ...(flags.tty === true ? { tty: true } : {}),
      };
      const debugContainer =
        kind === nodeKind
          ? await debugNode(cli, name, { name: flags.container ?? "debugger", ...container }, report)
          : await debugPod(cli, target, flags, container, report);
      if (flags.attach !== true && flags.stdin !== true) return;
      const hasTerminated = (pod: Observed<Pod>) =>
        containerState(pod, debugContainer.container)?.terminated !== undefined;
      const tty = flags.tty === true && (await canUseTty(cli));
      await attachWhenRunning(cli, { ...debugContainer, hasTerminated }, { stdin: flags.stdin === true, tty });
    });
}

type DebugContainerRef = { readonly namespace: string; readonly pod: string; readonly container: string };
type Report = (line: string) => Promise<void>;

/**
 * Adds an ephemeral debug container to a pod. The container cannot be removed later, but it stops when the pod stops.
 */
async function debugPod(
  cli: Cli,
  target: string,
  {
    container: requestedName,
    target: targetContainer,
  }: { readonly container?: string | undefined; readonly target?: string | undefined },
  container: object,
  report: Report,
): Promise<DebugContainerRef> {
  const session = await cli.session();
  const pod = await findPod(cli.kinds, session, target, "debug");
  const { initContainers = [], containers, ephemeralContainers = [] } = pod.spec;
  const usedNames = new Set([...initContainers, ...containers, ...ephemeralContainers].map(({ name }) => name));
  if (targetContainer !== undefined && !containers.some(({ name }) => name === targetContainer))
    throw new UsageError(
      `the pod ${pod.metadata.name} has no container "${targetContainer}" for --target; it has ${containers.map(({ name }) => name).join(", ")}`,
    );
  if (requestedName !== undefined && usedNames.has(requestedName))
    throw new UsageError(
      `the pod ${pod.metadata.name} already has a container "${requestedName}": choose another name with -c`,
    );
  let name = requestedName ?? "debugger";
  for (let number = 2; requestedName === undefined && usedNames.has(name); number++) name = `debugger-${number}`;
  if (requestedName === undefined) await report(`Defaulting debug container name to ${name}.`);
  const ephemeralContainer = {
    name,
    ...container,
    ...(targetContainer === undefined ? {} : { targetContainerName: targetContainer }),
  };
  const { namespace } = session;
  const podName = pod.metadata.name;
  await session.api.json({
    method: "PATCH",
    path: resourcePath(podKind, namespace, podName, "ephemeralcontainers"),
    contentType: "application/strategic-merge-patch+json",
    body: { spec: { ephemeralContainers: [ephemeralContainer] } },
  });
  return { namespace, pod: podName, container: name };
}

/** Creates a pod in the host's namespaces, with the host's root at /host. The user must delete the pod afterwards. */
async function debugNode(
  cli: Cli,
  node: string,
  container: { readonly name: string },
  report: Report,
): Promise<DebugContainerRef> {
  const { api, namespace } = await cli.session();
  await readObject(api, nodeKind, undefined, node);
  const body = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { generateName: `node-debugger-${node}-`, namespace },
    spec: {
      nodeName: node,
      hostIPC: true,
      hostNetwork: true,
      hostPID: true,
      restartPolicy: "Never",
      tolerations: [{ operator: "Exists" }],
      volumes: [{ name: "host-root", hostPath: { path: "/" } }],
      containers: [{ ...container, volumeMounts: [{ name: "host-root", mountPath: "/host" }] }],
    },
  };
  // As a run, its output is hidden from viewers.
  const asRun = { query: query({ fieldManager: runFieldManager }), body };
  const created = anyObject(await api.json({ method: "POST", path: resourcePath(podKind, namespace), ...asRun }));
  const pod = created.metadata?.name ?? "";
  await report(`Creating debugging pod ${pod} with container ${container.name} on node ${node}.`);
  return { namespace, pod, container: container.name };
}
