import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { addQuantities, formatQuantity, parseQuantity } from "../../../kinds/machinery/quantity.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { ceilingOf } from "../../../wherry_api/node/memory_ceiling.ts";
import { composeServiceOf } from "../../../wherry_api/storage/image_volumes.ts";
import { filesPutBackReason } from "../../../wherry_api/storage/kept_files.ts";
import { appCommand, memoryCommand, quoted, resourceArgument, serviceCommand, wherryCommand } from "../command_text.ts";
import type { Cause, Remedy } from "../diagnosis.ts";
import { ceilingKillText, noSpaceWords, terminationText } from "../exit_code.ts";
import { fullHeapWords, memorySettingOf } from "../memory_limit.ts";
import type { Observation, WorkloadView } from "../observation.ts";
import {
  containerStatusesOf,
  endsByDesign,
  eventsOf,
  hasCrashed,
  isContainerFailing,
  isPodFailing,
  isRateLimitError,
  isRejected,
  isSucceededOrDeleting,
  isWaitingToStart,
  lastTermination,
  type ReadonlyContainerStatus,
  wasInterrupted,
} from "../pod_view.ts";
import type { Terms } from "../terms.ts";
import { isSite } from "./domain_causes.ts";
import { missingObjectCause } from "./missing_object.ts";
import { probeCause } from "./probe_cause.ts";

/** Explains why containers of scheduled pods are not running. Replicas with the same cause are reported once. */
export function containerCauses(observation: Observation): Cause[] {
  const causes = new Map<string, Cause>();
  const hasVisitors = isSite(observation);
  for (const pod of observation.pods) {
    if (!isPodFailing(pod, observation.nowMs, hasVisitors) || isSucceededOrDeleting(pod) || !pod.spec.nodeName)
      continue;
    if (isWaitingToStart(pod, observation.nowMs)) continue;
    if (isRejected(pod) || pod.status.reason === "Evicted") {
      const cause = isRejected(pod) ? rejectedPodCause(observation, pod) : evictedPodCause(observation, pod);
      causes.set(cause.id, cause);
      continue;
    }
    for (const status of containerStatusesOf(pod)) {
      const cause = causeOf(observation, pod, status);
      const key = `${status.name} ${cause?.id}`;
      if (cause !== undefined && !causes.has(key)) causes.set(key, cause);
      const fresh = cause?.id === "Crash" ? putBackCause(observation, pod) : undefined;
      if (fresh !== undefined) causes.set(filesPutBackReason, fresh);
    }
  }
  return [...causes.values()];
}

/** A damaged file survives a restart. */
function putBackCause(observation: Observation, pod: Observed<Pod>): Cause | undefined {
  const service = composeServiceOf(pod);
  if (service === undefined || eventsOf(observation, "Pod", pod.metadata.name, filesPutBackReason).length === 0)
    return undefined;
  const app = { name: service.project, namespace: service.namespace };
  return {
    id: "FilesPutBack",
    summary: "the service gets back the files that it has changed outside its volumes, and one may be damaged",
    remedy: {
      text: "To start without the changed files, which stay saved",
      command: serviceCommand("restart", app, service.service, "--fresh"),
    },
  };
}

function causeOf(observation: Observation, pod: Observed<Pod>, status: ReadonlyContainerStatus): Cause | undefined {
  const waiting = status.state?.waiting;
  if (!isContainerFailing(status, observation.nowMs)) return undefined;
  switch (waiting?.reason) {
    case "ErrImagePull":
    case "ImagePullBackOff":
    case "InvalidImageName":
    case "ErrImageNeverPull":
      return imageCause(observation, pod, status, waiting.message ?? "");
  }
  return (
    missingObjectCause(observation, pod, status) ??
    memorySettingCause(observation, pod, status) ??
    memoryCause(observation, pod, status) ??
    fullDiskCause(observation, pod, status) ??
    probeCause(observation, pod, status) ??
    crashCause(observation, pod, status) ??
    startFailureCause(observation, pod, status)
  );
}

function rejectedPodCause({ workload, terms }: Observation, pod: Observed<Pod>): Cause {
  const { reason = "", message } = pod.status;
  return {
    id: "PodRejected",
    summary: `the ${terms.node} ${pod.spec.nodeName} rejected the ${terms.pod} (${reason})`,
    evidence: message,
    remedy: /^(OutOf|Evicted|NodeShutdown)/.test(reason)
      ? {
          text: `Check the ${terms.node}'s state and capacity`,
          command: wherryCommand(["describe", `node/${pod.spec.nodeName}`]),
        }
      : workload === undefined
        ? podRemedy(
            pod,
            ["describe", `pod/${pod.metadata.name}`],
            "Re-create the pod without the rejected setting. To see it",
          )
        : podRemedy(pod, ["edit", resourceArgument(workload)], "Change the rejected setting"),
  };
}

function evictedPodCause({ terms }: Observation, { status, spec }: Observed<Pod>): Cause {
  const message = status.message ?? "";
  const isDiskPressure = /ephemeral-storage|inodes|local ephemeral/.test(message);
  return {
    id: isDiskPressure ? "DiskFull" : "OutOfMemory",
    summary: `the ${terms.node} ${spec.nodeName} ran low on ${isDiskPressure ? "disk space" : "memory"} and evicted the ${terms.pod}`,
    evidence: message,
    remedy: isDiskPressure
      ? { text: "Remove unused images", command: wherryCommand(["images", "prune"]) }
      : {
          text: "Find what uses the most memory",
          command: wherryCommand(["top", "pods", "-A", "--sort-by=memory"]),
        },
  };
}

/** A Compose project is rolled back as a whole, with its variables and files. */
function rollbackCommand(workload: WorkloadView): string {
  const project = workload.labels[composeProjectLabel];
  if (project === undefined) return wherryCommand(["rollout", "undo", resourceArgument(workload)], workload.namespace);
  return appCommand("rollback", { name: project, namespace: workload.namespace ?? "default" });
}

/** Suggests a rollback if the previous revision had a different image. */
function rollbackRemedy(
  { workload, canRollBack = true }: Observation,
  isDifferentImage: (image: string | undefined) => boolean,
  containerName: string,
) {
  const previousImage = workload?.revisions
    .at(-2)
    ?.template.containers.find((one) => one.name === containerName)?.image;
  if (!canRollBack || workload === undefined || previousImage === undefined || !isDifferentImage(previousImage))
    return undefined;
  return {
    text: `Roll back to the previous image, ${previousImage}`,
    command: rollbackCommand(workload),
  };
}

function imageCause(
  observation: Observation,
  pod: Observed<Pod>,
  { name }: ReadonlyContainerStatus,
  message: string,
): Cause {
  const image = [...(pod.spec.initContainers ?? []), ...pod.spec.containers].find((one) => one.name === name)?.image;
  const { workload, terms } = observation;
  const workloadTarget = workload ?? { typeName: "pod", name: pod.metadata.name, namespace: pod.metadata.namespace };
  const event = observation.events.find(
    ({ involvedObject, reason, message: text = "" }) =>
      involvedObject.name === pod.metadata.name && reason === "Failed" && text.startsWith("Failed to pull"),
  );
  const pullError = event?.message ?? message;
  if (/no such host|dial tcp|i\/o timeout|connection refused|network is unreachable/i.test(pullError))
    return {
      id: "RegistryAway",
      summary: `the image ${image} is not on the ${terms.node}, and its registry is unreachable`,
      evidence: pullError,
      remedy: {
        text: `Check the ${terms.node}'s outbound network access. If you have the image, you can push it from here`,
        command: wherryCommand(["push", image ?? ""]),
      },
    };
  const infrastructureCause = registryOrDiskCause(terms, pod, image ?? "", pullError);
  if (infrastructureCause !== undefined) return infrastructureCause;
  const problem = /unauthorized|denied|forbidden|authentication required|no basic auth/i.test(pullError)
    ? "does not exist, or requires registry credentials"
    : /manifest unknown|not found/i.test(pullError)
      ? "does not exist"
      : "cannot be pulled";
  return {
    id: "WrongImage",
    summary: `the image ${image} of the container ${name} ${problem}`,
    evidence: pullError,
    remedy: rollbackRemedy(observation, (before) => before !== image, name) ?? {
      text: "Set an image that exists (replace NAME:TAG)",
      command: wherryCommand(
        ["set", "image", resourceArgument(workloadTarget), `${name}=NAME:TAG`],
        workloadTarget.namespace,
      ),
    },
  };
}

/** Explains a pull that failed because of the registry or the node, for example a rate limit or a full disk. */
function registryOrDiskCause(terms: Terms, pod: Observed<Pod>, image: string, evidence: string): Cause | undefined {
  const pushRemedy = (text: string) => ({ text, command: wherryCommand(["push", image]) });
  if (isRateLimitError(evidence))
    return {
      id: "RegistryRateLimit",
      summary: `the registry is rate-limiting pulls of the image ${image}`,
      evidence,
      remedy: pushRemedy(
        `The ${terms.node} keeps retrying. Add an imagePullSecret for a higher limit, or push the image from here`,
      ),
    };
  if (/no space left on device/i.test(evidence))
    return {
      id: "DiskFull",
      summary: `the ${terms.node} ${pod.spec.nodeName} has no disk space for the image ${image}`,
      evidence,
      remedy: { text: "Remove unused images", command: wherryCommand(["images", "prune"]) },
    };
  if (/x509:|HTTP response to HTTPS client/i.test(evidence))
    return {
      id: "RegistryAway",
      summary: `Docker on the ${terms.node} ${pod.spec.nodeName} has no trusted TLS connection to the registry of ${image}`,
      evidence,
      remedy: pushRemedy(
        `Add the registry's CA to /etc/docker/certs.d on the ${terms.node}, or push the image from here`,
      ),
    };
  if (
    /(status|HTTP)[^"]{0,20}\b5\d\d\b|\b5\d\d (internal|bad gateway|service|gateway)|TLS handshake timeout|Client\.Timeout|deadline exceeded|connection reset|no route to host|\bEOF$/i.test(
      evidence,
    )
  )
    return {
      id: "RegistryAway",
      summary: `the registry of the image ${image} is failing`,
      evidence,
      remedy: pushRemedy(`The ${terms.node} keeps retrying. If you have the image, you can push it from here`),
    };
  return undefined;
}

/**
 * Reports a container that the node cannot start because of a configuration or sandbox error, such as a missing
 * runtime.
 */
function startFailureCause(
  observation: Observation,
  pod: Observed<Pod>,
  status: ReadonlyContainerStatus,
): Cause | undefined {
  const { waiting } = status.state ?? {};
  const hasSandbox = pod.status.conditions?.some(
    (one) => one.type === "PodReadyToStartContainers" && one.status === "True",
  );
  const sandboxError = eventsOf(observation, "Pod", pod.metadata.name, "FailedCreatePodSandBox")[0]?.message;
  const evidence =
    waiting?.reason === "CreateContainerConfigError" ? waiting.message : hasSandbox ? undefined : sandboxError;
  if (waiting === undefined || evidence === undefined) return undefined;
  return {
    id: "CannotStart",
    summary: `the ${observation.terms.node} ${pod.spec.nodeName} cannot start the container ${status.name}`,
    evidence,
    remedy: podRemedy(pod, ["describe", `pod/${pod.metadata.name}`], "Check the pod's settings and events"),
  };
}

function memorySettingCause(
  { lastLogLines }: Observation,
  pod: Observed<Pod>,
  status: ReadonlyContainerStatus,
): Cause | undefined {
  const size = memorySettingOf(pod, status.name);
  const termination = lastTermination(status);
  if (size === undefined || termination === undefined) return undefined;
  const logs = lastLogLines.find((one) => one.pod === pod.metadata.name && one.container === status.name);
  const evidence =
    termination.reason === "OOMKilled"
      ? terminationText(termination)
      : logs?.lines.find((line) => fullHeapWords.test(line));
  if (evidence === undefined) return undefined;
  return {
    id: "OutOfMemory",
    summary: `the container ${status.name} ran out of memory at its limit of ${size}, which --memory sets`,
    evidence,
    remedy: { text: "Look for a leak, or raise the limit", command: memoryCommand(status.name) },
  };
}

function memoryCause(observation: Observation, pod: Observed<Pod>, status: ReadonlyContainerStatus): Cause | undefined {
  const termination = lastTermination(status);
  if (termination?.reason !== "OOMKilled") return undefined;
  const { workload, terms } = observation;
  const container = [...(pod.spec.initContainers ?? []), ...pod.spec.containers].find(
    (one) => one.name === status.name,
  );
  const limit = container?.resources?.limits?.memory;
  const ceiling = ceilingOf(pod, status.name, observation.ceilings ?? observation.nodes);
  if (ceiling !== undefined)
    return {
      id: "OutOfMemory",
      summary: `the container ${status.name} was killed for lack of memory: ${ceilingKillText(ceiling)}`,
      remedy: {
        text: "If wherry status shows that this service grows, look for a leak, or give it a limit of its own",
        command: memoryCommand(status.name),
      },
    };
  if (limit === undefined)
    return {
      id: "OutOfMemory",
      summary: `the ${terms.node} ${pod.spec.nodeName} ran out of memory and killed the container ${status.name}`,
      remedy: {
        text: "Find what uses the most memory",
        command: wherryCommand(["top", "pods", "-A", "--sort-by=memory"]),
      },
    };
  const kills = observation.pods
    .flatMap(containerStatusesOf)
    .filter((one) => one.name === status.name && lastTermination(one)?.reason === "OOMKilled")
    .reduce((sum, { restartCount, state }) => sum + restartCount + (state?.running ? 0 : 1), 0);
  const quantity = parseQuantity(limit);
  const doubledLimit = formatQuantity(addQuantities(quantity, quantity));
  const limitArgs = ["-c", status.name, `--limits=memory=${doubledLimit}`];
  return {
    id: "OutOfMemory",
    summary: `the container ${status.name} exceeded its memory limit of ${limit}`,
    evidence: `it was killed ${onceOrNTimes(Math.max(1, kills))} (${terminationText(termination)})`,
    remedy: {
      text: "Double the memory limit",
      command: wherryCommand(
        ["set", "resources", resourceArgument(workload ?? podSubject(pod)), ...limitArgs],
        pod.metadata.namespace,
      ),
    },
  };
}

const podSubject = ({ metadata }: Observed<Pod>) => ({ typeName: "pod", name: metadata.name });
const onceOrNTimes = (count: number) => (count === 1 ? "once" : `${count} times`);

function fullDiskCause(
  observation: Observation,
  pod: Observed<Pod>,
  status: ReadonlyContainerStatus,
): Cause | undefined {
  const logs = observation.lastLogLines.find((one) => one.pod === pod.metadata.name && one.container === status.name);
  const lastWords = hasCrashed(status) ? [lastTermination(status)?.message, ...(logs?.lines ?? [])] : [];
  const line = [status.state?.waiting?.message, ...lastWords].findLast((text) => noSpaceWords.test(text ?? ""));
  if (line === undefined) return undefined;
  const volume = volumeMentionedIn(line, pod, status.name);
  return {
    id: "DiskFull",
    summary: `the container ${status.name} has no space left ${volume === undefined ? "on its disk" : `in its volume ${volume.name}`}`,
    evidence: line.trim(),
    remedy: diskSpaceRemedy(volume, pod, resourceArgument(observation.workload ?? podSubject(pod))),
  };
}

type Volume = NonNullable<Observed<Pod>["spec"]["volumes"]>[number];

/**
 * Finds the file paths in a log line, and returns the volume that holds one of them. If mounts are nested, the deepest
 * mount is used.
 */
function volumeMentionedIn(line: string, { spec }: Observed<Pod>, container: string): Volume | undefined {
  const { volumeMounts = [] } =
    [...(spec.initContainers ?? []), ...spec.containers].find(({ name }) => name === container) ?? {};
  const paths = line.match(/(?<![\w.])\/[^\s'":]*/g) ?? [];
  const [mount] = volumeMounts
    .filter(({ mountPath }) => paths.some((path) => `${path}/`.startsWith(mountPath.replace(/\/?$/, "/"))))
    .sort((a, b) => b.mountPath.length - a.mountPath.length);
  return spec.volumes?.find(({ name }) => name === mount?.name);
}

function diskSpaceRemedy(volume: Volume | undefined, pod: Observed<Pod>, workloadTarget: string): Remedy {
  const { emptyDir, persistentVolumeClaim: claim, hostPath } = volume ?? {};
  if (emptyDir?.sizeLimit !== undefined)
    return podRemedy(pod, ["edit", workloadTarget], `Raise the volume's sizeLimit (now ${emptyDir.sizeLimit})`);
  if (claim !== undefined)
    return podRemedy(
      pod,
      ["describe", "pvc", claim.claimName],
      "Find where the volume is stored, and check the free space there",
    );
  const text = `On ${pod.spec.nodeName}, check what is using the disk space`;
  return { text, command: hostPath === undefined ? "docker system df" : `df -h ${quoted(hostPath.path)}` };
}

function crashCause(observation: Observation, pod: Observed<Pod>, status: ReadonlyContainerStatus): Cause | undefined {
  const termination = lastTermination(status);
  // A container that has exited with 0 too early is a cause too, also while it runs again.
  const hasFailed =
    hasCrashed(status) ||
    (status.restartCount > 0 &&
      !endsByDesign(pod, status, isSite(observation)) &&
      pod.spec.containers.some(({ name }) => name === status.name));
  if (termination === undefined || !hasFailed || wasInterrupted(pod, status)) {
    const { reason, message } = status.state?.waiting ?? {};
    if (reason !== "CreateContainerError" && reason !== "RunContainerError") return undefined;
    return {
      id: "Crash",
      summary: `the container ${status.name} cannot be started`,
      evidence: message,
      remedy: podRemedy(pod, ["describe", `pod/${pod.metadata.name}`], "Check the pod's settings and events"),
    };
  }
  const { workload, canRollBack = true } = observation;
  const undoRemedy: Remedy | undefined =
    canRollBack && workload !== undefined && workload.revisions.length > 1
      ? {
          text: "If the last change caused this, roll back",
          command: rollbackCommand(workload),
        }
      : undefined;
  const previousFlag = status.state?.terminated === undefined ? ["--previous"] : [];
  const logsArgs = ["logs", `pod/${pod.metadata.name}`, "-c", status.name, ...previousFlag];
  return {
    id: "Crash",
    summary: `the process in the container ${status.name} exited: ${terminationText(termination)}`,
    evidence: termination.message,
    remedy: undoRemedy ?? podRemedy(pod, logsArgs, "Read the container's full log"),
  };
}

function podRemedy({ metadata }: Observed<Pod>, args: readonly string[], text: string): Remedy {
  return { text, command: wherryCommand(args, metadata.namespace) };
}
