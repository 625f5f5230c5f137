import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { wherryCommand } from "../command_text.ts";
import type { Cause } from "../diagnosis.ts";
import type { Observation } from "../observation.ts";
import { eventsOf, type ReadonlyContainerStatus } from "../pod_view.ts";

interface MissingReference {
  readonly kind: "secret" | "configmap";
  readonly name: string;
  /** Undefined if the whole object is missing. */
  readonly key: string | undefined;
}

/** Reports a container that cannot start because a Secret, a ConfigMap or one of their keys is missing. */
export function missingObjectCause(
  observation: Observation,
  pod: Observed<Pod>,
  status: ReadonlyContainerStatus,
): Cause | undefined {
  const waiting = status.state?.waiting;
  if (waiting === undefined) return undefined;
  const mountError = eventsOf(observation, "Pod", pod.metadata.name, "FailedMount")[0]?.message;
  const message = waiting.reason === "CreateContainerConfigError" ? waiting.message : mountError;
  const missing = message === undefined ? undefined : parseMissingReference(message);
  if (missing === undefined) return undefined;
  const { kind, name, key } = missing;
  const kindName = kind === "secret" ? "Secret" : "ConfigMap";
  const { namespace } = pod.metadata;
  if (key !== undefined)
    return {
      id: "MissingObject",
      summary: `the ${kindName} ${name} has no key ${key}, which the container ${status.name} needs`,
      evidence: message,
      remedy: { text: "Add the key", command: wherryCommand(["edit", kind, name], namespace) },
    };
  const keys = referencedKeys(pod, missing);
  const dataFlags = keys.length > 0 ? keys.map((one) => `--from-literal=${one}=VALUE`) : ["--from-file=FILE"];
  const createArgs = kind === "secret" ? ["create", "secret", "generic", name] : ["create", "configmap", name];
  return {
    id: "MissingObject",
    summary: `the ${kindName} ${name}, which the container ${status.name} needs, does not exist`,
    evidence: message,
    remedy: {
      text: `Create the ${kindName} (replace ${keys.length > 0 ? "VALUE" : "FILE"})`,
      command: wherryCommand([...createArgs, ...dataFlags], namespace),
    },
  };
}

function parseMissingReference(text: string): MissingReference | undefined {
  const notFound = /\b(secret|configmap)s? "([^"]+)" not found/i.exec(text);
  const kindOf = (kind: string | undefined) => (kind?.toLowerCase() === "secret" ? "secret" : "configmap");
  if (notFound !== null) return { kind: kindOf(notFound[1]), name: notFound[2] ?? "", key: undefined };
  const keyNotFound = /couldn't find key (\S+) in (Secret|ConfigMap) [^/\s]+\/(\S+)/i.exec(text);
  if (keyNotFound !== null) return { kind: kindOf(keyNotFound[2]), name: keyNotFound[3] ?? "", key: keyNotFound[1] };
  return undefined;
}

function referencedKeys({ spec }: Observed<Pod>, { kind, name }: MissingReference): string[] {
  const keys = [...(spec.initContainers ?? []), ...spec.containers].flatMap(({ env = [] }) =>
    env.flatMap(({ valueFrom }) => {
      const reference = kind === "secret" ? valueFrom?.secretKeyRef : valueFrom?.configMapKeyRef;
      return reference?.name === name ? [reference.key] : [];
    }),
  );
  return [...new Set(keys)];
}
