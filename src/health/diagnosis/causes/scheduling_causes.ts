import { addQuantities, formatQuantity, tryParseQuantity } from "../../../kinds/machinery/quantity.ts";
import { wherryCommand } from "../command_text.ts";
import type { Cause } from "../diagnosis.ts";
import type { Observation } from "../observation.ts";
import { eventsOf, isReady, isSucceededOrDeleting } from "../pod_view.ts";

/** Explains why a workload's pods are not created. */
export function podCreationCauses(observation: Observation): Cause[] {
  const { workload, pods, terms } = observation;
  if (workload === undefined) return [];
  const activePodCount = pods.filter((pod) => !isSucceededOrDeleting(pod)).length;
  if (activePodCount >= (workload.replicas ?? 1)) return [];
  const rejection = workload.dependentNames
    .concat(workload.name)
    .flatMap((name) => observation.events.filter((event) => event.involvedObject.name === name))
    .find(({ reason }) => reason === "FailedCreate");
  if (rejection === undefined) return [];
  const message = rejection.message ?? "";
  const quotaErrorMatch = /exceeded quota: ([\w.-]+), requested: (.+), used: (.+), limited: (.+)$/.exec(message);
  if (quotaErrorMatch !== null) {
    const [, name = "", requested = "", used = "", limited = ""] = quotaErrorMatch;
    const quotaPatch = JSON.stringify({ spec: { hard: addAmounts(parseAmounts(requested), parseAmounts(used)) } });
    return [
      {
        id: "Quota",
        summary: `the quota ${name} is exhausted: it allows ${limited}`,
        evidence: `in use: ${used}; one more pod requests ${requested}`,
        remedy: {
          text: "Raise the quota to fit one more pod",
          command: wherryCommand(["patch", "quota", name, "--type=merge", "-p", quotaPatch], workload.namespace),
        },
      },
    ];
  }
  return [
    {
      id: "NotAdmitted",
      summary: `the API server rejects its ${terms.pod}s`,
      evidence: message,
      remedy: {
        text: "Fix the rejected settings in the pod template",
        command: wherryCommand(["edit", `${workload.typeName}/${workload.name}`], workload.namespace),
      },
    },
  ];
}

/** Parses a list of quota amounts, such as "requests.cpu=1,pods=1". */
function parseAmounts(text: string): Readonly<Record<string, string>> {
  return Object.fromEntries(text.split(",").map((pair) => pair.split("=") as [string, string]));
}

function addAmounts(a: Readonly<Record<string, string>>, b: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(a).map(([name, text]) => {
      const extra = tryParseQuantity(text);
      const used = tryParseQuantity(b[name] ?? "0");
      return [name, extra === undefined || used === undefined ? text : formatQuantity(addQuantities(used, extra))];
    }),
  );
}

/** Explains why pods are not scheduled. */
export function schedulingCauses(observation: Observation): Cause[] {
  const pod = observation.pods.find((one) => !one.spec.nodeName && !isSucceededOrDeleting(one) && !isReady(one));
  if (pod === undefined) return [];
  const unboundClaimCauses = claimCauses(observation);
  if (unboundClaimCauses.length > 0) return unboundClaimCauses;
  const scheduledCondition = pod.status.conditions?.find(({ type }) => type === "PodScheduled");
  if (scheduledCondition?.status !== "False") return [];
  const message = scheduledCondition.message ?? "";
  const { workload, subject, nodes, terms } = observation;
  const cordonedNode = nodes.find(({ spec }) => spec.unschedulable === true)?.metadata.name;
  const insufficientResource = /Insufficient (cpu|memory)/.exec(message)?.[1];
  const editTarget = workload ?? subject;
  const remedy =
    cordonedNode !== undefined && /unschedulable/.test(message)
      ? { text: `Allow scheduling on ${cordonedNode} again`, command: wherryCommand(["uncordon", cordonedNode]) }
      : insufficientResource !== undefined
        ? {
            text: `Check the ${terms.node}s' free capacity, and lower the ${terms.pod}s' ${terms.requests}`,
            command: wherryCommand(["describe", "nodes"]),
          }
        : {
            text: "Change the pods' scheduling constraints",
            command: wherryCommand(["edit", `${editTarget.typeName}/${editTarget.name}`], editTarget.namespace),
          };
  const summary =
    insufficientResource === undefined
      ? `its ${terms.pod}s cannot be scheduled on any ${terms.node}`
      : `no ${terms.node} has enough ${insufficientResource} left for its ${terms.pod}s`;
  return [{ id: "Unschedulable", summary, evidence: message, remedy }];
}

function claimCauses(observation: Observation): Cause[] {
  const { pods, claims, storageClasses, subject, terms } = observation;
  const classNames = storageClasses.map(({ metadata }) => metadata.name);
  const claimNames = new Set(
    pods
      .filter((pod) => !pod.spec.nodeName && !isSucceededOrDeleting(pod))
      .flatMap(({ spec }) => (spec.volumes ?? []).flatMap((volume) => volume.persistentVolumeClaim?.claimName ?? [])),
  );
  return [...claimNames].flatMap((name): Cause[] => {
    const claim = claims.find(({ metadata }) => metadata.name === name);
    if (claim === undefined)
      return [
        {
          id: "UnboundClaim",
          summary: `the ${terms.claim} ${name} does not exist`,
          remedy: {
            text: "Apply the manifest that defines the PersistentVolumeClaim, or list the existing PVCs",
            command: wherryCommand(["get", "pvc"], subject.namespace),
          },
        },
      ];
    if (claim.status.phase === "Bound") return [];
    const problem = eventsOf(observation, "PersistentVolumeClaim", name, "ProvisioningFailed", "FailedBinding")[0];
    const className = claim.spec.storageClassName;
    const isClassMissing = className !== undefined && className !== "" && !classNames.includes(className);
    const bindingMode = storageClasses.find(({ metadata }) => metadata.name === className)?.volumeBindingMode;
    // Do not report a WaitForFirstConsumer PVC. It is bound only after its pod is scheduled, so it is not what blocks
    // the pod.
    if (problem === undefined && !isClassMissing && bindingMode === "WaitForFirstConsumer") return [];
    return [
      {
        id: "UnboundClaim",
        summary: isClassMissing
          ? `the ${terms.claim} ${name} requests the StorageClass ${className}, which does not exist`
          : `the ${terms.claim} ${name} is not bound to a volume`,
        evidence: problem?.message,
        remedy: {
          text: `Available StorageClasses: ${classNames.join(", ") || "none"}. The ${terms.claim} holds no data: delete it, then re-create it with an available class`,
          command: wherryCommand(["delete", "pvc", name], subject.namespace),
        },
      },
    ];
  });
}
