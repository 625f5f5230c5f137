/** Parses static pod manifests. Pure, except that the parser is loaded on first use. */
import { createHash } from "node:crypto";
import { rfc3339 } from "../../env/clock.ts";
import { qosClass } from "../../kinds/core/pod/admission.ts";
import { defaultPodLevelResources } from "../../kinds/core/pod/pod_level_defaults.ts";
import { podReferences } from "../../kinds/core/pod/references.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { checkObject } from "../../kinds/machinery/check.ts";
import { withoutRatcheted } from "../../kinds/machinery/ratchet.ts";
import { validateMetadata } from "../../kinds/meta/metadata_validation.ts";
import { yamlDocuments } from "../../lib/yaml/documents.ts";

const hashAnnotation = "kubernetes.io/config.hash";

/** No pod of the API can seem to be one: it does not choose its uid. */
export function isStaticPod({ metadata }: Observed<Pod>): boolean {
  return metadata.annotations?.[hashAnnotation] === metadata.uid;
}

export interface ReadManifest {
  readonly pods: readonly Observed<Pod>[];
  /** What is wrong with the file, or with one of its documents. */
  readonly problems: readonly string[];
}

/** As the kubelet has them: the node's name behind the pod's, and a uid that changes with the file's content. */
export async function readManifest(text: string, path: string, nodeName: string, nowMs: number): Promise<ReadManifest> {
  const pods: Observed<Pod>[] = [];
  const problems: string[] = [];
  // A file of an editor of another time or system: with a mark at its beginning, or other ends of lines.
  const plain = text.replace(/^\uFEFF/, "").replace(/\r\n?/g, "\n");
  for (const [at, document] of (await yamlDocuments(plain)).entries()) {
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

/** Throws an error that says what is wrong. `place` makes equal pods of two files differ. */
function staticPod(value: unknown, origin: string, nodeName: string, nowMs: number): Observed<Pod> {
  const { object, problems } = checkObject(podKind, value);
  const [problem] = problems;
  if (problem !== undefined) throw new Error(String(problem));
  const pod = structuredClone(object);
  podKind.defaults?.(pod);
  const { metadata = {}, spec = { containers: [] } } = pod;
  const name = `${metadata.name ?? ""}-${nodeName}`;
  const namespace = metadata.namespace || "default";
  defaultPodLevelResources(spec);
  spec.nodeName = nodeName;
  // The node's own troubles do not drive away what the node itself wants.
  spec.tolerations = [...(spec.tolerations ?? []), { operator: "Exists", effect: "NoExecute" }];
  const errors = [
    ...validateMetadata(podKind, { ...metadata, name, namespace }),
    ...(podKind.validate?.({ ...pod, spec }, { nowMs }) ?? []),
  ];
  // A newer rule must not stop a pod that ran before an upgrade.
  const [error] = withoutRatcheted(errors);
  if (error !== undefined) throw new Error(`${error.field}: ${error.message}`);
  const { secrets, configMaps, claims } = podReferences(spec, name);
  const signersAndBundles = (spec.volumes ?? [])
    .flatMap(({ projected }) => projected?.sources ?? [])
    .flatMap(
      ({ clusterTrustBundle: bundle, podCertificate }) => bundle?.name ?? (bundle ?? podCertificate)?.signerName ?? [],
    );
  const needed = [...secrets, ...configMaps, ...claims, ...signersAndBundles];
  if (needed.length > 0 || spec.serviceAccountName)
    throw new Error(
      `it refers to ${needed[0] === undefined ? "a service account" : `"${needed[0]}"`}, but static pods cannot refer to API objects`,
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
