/** Parses static pod manifests. Pure, except that the parser is loaded on first use. */
import { createHash } from "node:crypto";
import { rfc3339 } from "../../env/clock.ts";
import { qosClass } from "../../kinds/core/pod/admission.ts";
import { applyPodLevelResourceDefaults } from "../../kinds/core/pod/pod_level_defaults.ts";
import { podReferences } from "../../kinds/core/pod/references.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { checkObject } from "../../kinds/machinery/check.ts";
import { withoutRatcheted } from "../../kinds/machinery/ratchet.ts";
import { validateMetadata } from "../../kinds/meta/metadata_validation.ts";
import { parseYamlDocuments } from "../../lib/yaml/documents.ts";

const hashAnnotation = "kubernetes.io/config.hash";

/**
 * Recognizes a static pod by its config.hash annotation, which equals the pod's UID. A pod from the API cannot fake
 * this, because a client cannot choose the UID.
 */
export function isStaticPod({ metadata }: Observed<Pod>): boolean {
  return metadata.annotations?.[hashAnnotation] === metadata.uid;
}

export interface ParsedManifest {
  readonly pods: readonly Observed<Pod>[];
  /** Errors in the file or in any of its documents. */
  readonly problems: readonly string[];
}

/**
 * Parses a manifest file. As in the Kubernetes kubelet, each pod's name gets the node's name as a suffix, and its UID
 * changes with its content.
 */
export async function readManifest(
  text: string,
  path: string,
  nodeName: string,
  nowMs: number,
): Promise<ParsedManifest> {
  const pods: Observed<Pod>[] = [];
  const problems: string[] = [];
  // Accept Windows or classic Mac line endings.
  const normalized = text.replace(/\r\n?/g, "\n");
  for (const [at, document] of (await parseYamlDocuments(normalized)).entries()) {
    if ("problem" in document) problems.push(document.problem);
    else if (document.value !== null)
      try {
        pods.push(staticPod(document.value, `${nodeName} ${path} ${at}`, nodeName, nowMs));
      } catch (error) {
        problems.push(error instanceof Error ? error.message : String(error));
      }
  }
  if (pods.length + problems.length === 0) problems.push("the file is empty");
  return { pods, problems };
}

/**
 * Builds a static pod from one manifest document. Throws if it is invalid. `origin` is hashed into the UID, so that
 * identical pods in two files get different UIDs.
 */
function staticPod(value: unknown, origin: string, nodeName: string, nowMs: number): Observed<Pod> {
  const { object, problems } = checkObject(podKind, value);
  const [problem] = problems;
  if (problem !== undefined) throw new Error(String(problem));
  const pod = structuredClone(object);
  podKind.defaults?.(pod);
  const { metadata = {}, spec = { containers: [] } } = pod;
  const name = `${metadata.name ?? ""}-${nodeName}`;
  const namespace = metadata.namespace || "default";
  applyPodLevelResourceDefaults(spec);
  spec.nodeName = nodeName;
  // Static pods tolerate all NoExecute taints, so node problems never evict them.
  spec.tolerations = [...(spec.tolerations ?? []), { operator: "Exists", effect: "NoExecute" }];
  const errors = [
    ...validateMetadata(podKind, { ...metadata, name, namespace }),
    ...(podKind.validate?.({ ...pod, spec }, { nowMs }) ?? []),
  ];
  // Ignore the errors from "ratcheted" validation rules, which versions before 0.2.1 did not enforce. Otherwise an
  // upgrade could make an existing manifest invalid and stop its pod.
  const [error] = withoutRatcheted(errors);
  if (error !== undefined) throw new Error(`${error.field}: ${error.message}`);
  const { secrets, configMaps, claims } = podReferences(spec, name);
  const signersAndBundles = (spec.volumes ?? [])
    .flatMap(({ projected }) => projected?.sources ?? [])
    .flatMap(
      ({ clusterTrustBundle: bundle, podCertificate }) => bundle?.name ?? (bundle ?? podCertificate)?.signerName ?? [],
    );
  const referencedNames = [...secrets, ...configMaps, ...claims, ...signersAndBundles];
  if (referencedNames.length > 0 || spec.serviceAccountName)
    throw new Error(
      `it refers to ${referencedNames[0] === undefined ? "a service account" : `"${referencedNames[0]}"`}, but static pods cannot refer to API objects`,
    );
  const uid = createHash("md5")
    .update(`${origin} ${JSON.stringify([metadata, spec])}`)
    .digest("hex");
  const annotations = {
    ...metadata.annotations,
    [hashAnnotation]: uid,
    "kubernetes.io/config.seen": rfc3339(nowMs),
    "kubernetes.io/config.source": "file",
  };
  const identity = { uid, resourceVersion: "0", creationTimestamp: rfc3339(nowMs) };
  return {
    apiVersion: podKind.apiVersion,
    kind: podKind.kind,
    metadata: { ...metadata, ...identity, name, namespace, annotations },
    spec,
    status: { phase: "Pending", qosClass: qosClass(spec) },
  };
}
