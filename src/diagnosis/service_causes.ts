import type { Service } from "../kinds/core/service.ts";
import type { Observed } from "../kinds/kind.ts";
import { command } from "./command_text.ts";
import type { Cause } from "./diagnosis.ts";
import type { Observation } from "./observation.ts";
import { isDone, isReady } from "./pod_view.ts";

/** Explains why running pods cannot be reached through their Service. */
export function serviceCauses(observation: Observation): Cause[] {
  return observation.services.flatMap((service) => [
    ...selection(observation, service),
    ...ports(observation, service),
  ]);
}

const matches = (selector: Readonly<Record<string, string>>, labels: Readonly<Record<string, string>> = {}) =>
  Object.entries(selector).every(([key, value]) => labels[key] === value);

const pairs = (labels: Readonly<Record<string, string>>) =>
  Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .join(",");

function selection({ pods, workload }: Observation, service: Observed<Service>): Cause[] {
  const { selector } = service.spec;
  if (selector === undefined || Object.keys(selector).length === 0) return [];
  const { name, namespace } = service.metadata;
  if (pods.some(({ metadata }) => matches(selector, metadata.labels))) return [];
  const wanted = workload?.labels;
  if (wanted !== undefined && matches(selector, wanted)) return [];
  const dropped = Object.fromEntries(Object.keys(selector).map((key) => [key, null]));
  return [
    {
      id: "NoEndpoints",
      summary: `the Service ${name} has no endpoints: no pod matches its selector ${pairs(selector)}`,
      evidence: wanted === undefined ? undefined : `the pods of ${workload?.name} have the labels ${pairs(wanted)}`,
      remedy:
        wanted === undefined
          ? { text: "List the pods' labels", command: command(["get", "pods", "--show-labels"], namespace) }
          : {
              text: `Change the selector to match the pods of ${workload?.name}`,
              command: command(
                ["patch", "service", name, "-p", JSON.stringify({ spec: { selector: { ...dropped, ...wanted } } })],
                namespace,
              ),
            },
    },
  ];
}

function ports({ pods, closedPorts }: Observation, service: Observed<Service>): Cause[] {
  const { selector = {}, ports: own = [] } = service.spec;
  const { name, namespace } = service.metadata;
  const behind = pods.filter((pod) => matches(selector, pod.metadata.labels) && isReady(pod) && !isDone(pod));
  const [pod] = behind;
  if (pod === undefined) return [];
  const declared = pod.spec.containers.flatMap(({ ports: list = [] }) => list);
  return own.flatMap((port, at): Cause[] => {
    const to = port.targetPort ?? port.port;
    const wrong =
      typeof to === "string"
        ? !declared.some((one) => one.name === to)
        : closedPorts.some(
            (closed) => closed.port === to && behind.some(({ metadata }) => metadata.name === closed.pod),
          );
    if (!wrong) return [];
    const better = declared.find(
      ({ containerPort }) => containerPort !== to && !closedPorts.some((closed) => closed.port === containerPort),
    );
    const patch = [{ op: "add", path: `/spec/ports/${at}/targetPort`, value: better?.containerPort }];
    return [
      {
        id: "WrongPort",
        summary:
          typeof to === "string"
            ? `the Service ${name} targets the port named ${to}, but its pods have no port with that name`
            : `the Service ${name} targets port ${to}, but its pods do not listen on that port`,
        remedy:
          better === undefined
            ? {
                text: "Set targetPort to the port that the app listens on",
                command: command(["edit", "service", name], namespace),
              }
            : {
                text: `The pods listen on ${better.containerPort}. Set targetPort to ${better.containerPort}`,
                command: command(["patch", "service", name, "--type=json", "-p", JSON.stringify(patch)], namespace),
              },
      },
    ];
  });
}
