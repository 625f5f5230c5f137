/** Builds the per-pod data that is passed to a CSI driver: pod information, service account tokens and secrets. */
import type { Client } from "../../client/client.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { CSIDriverSpec } from "../../kinds/storage/csi_driver.ts";
import type { StringMap } from "./csi_messages.ts";
import type { CsiVolume, SecretRef } from "./csi_volume.ts";

const tokensKey = "csi.storage.k8s.io/serviceAccount.tokens";
const defaultTokenSeconds = 3600;

/**
 * Reads and decodes a Secret. Returns an empty map if `secretRef` is undefined. Throws if the Secret does not exist.
 */
export async function readSecret(client: Client, secretRef: SecretRef | undefined): Promise<StringMap> {
  if (secretRef === undefined) return {};
  const { data = {} } = await client.get(secretKind, secretRef);
  return Object.fromEntries(
    Object.entries(data).map(([key, value]) => [key, Buffer.from(value, "base64").toString("utf8")]),
  );
}

/** Builds the volume context and the secrets for one pod. The CSIDriver object specifies which data the driver gets. */
export async function podVolumeContext(
  client: Client,
  pod: Observed<Pod>,
  { driver, isInline }: CsiVolume,
  spec: DeepReadonly<CSIDriverSpec> | undefined,
): Promise<{ readonly context: StringMap; readonly secrets: StringMap }> {
  const mode = isInline ? "Ephemeral" : "Persistent";
  if (isInline && spec?.volumeLifecycleModes?.includes(mode) !== true) {
    const detail = spec ? `only supports ${JSON.stringify(spec.volumeLifecycleModes ?? [])}` : "no CSIDriver object";
    const problem = `volume mode "${mode}" not supported by driver ${driver} (${detail})`;
    throw new Error(`kubernetes.io/csi: mounter.SetUpAt failed to check volume lifecycle mode: ${problem}`);
  }
  const tokens = spec?.tokenRequests?.length
    ? { [tokensKey]: await requestTokensAsJson(client, pod, spec.tokenRequests) }
    : {};
  const passTokensAsSecrets = spec?.serviceAccountTokenInSecrets === true;
  const { name, namespace = "", uid } = pod.metadata;
  const info: StringMap = spec?.podInfoOnMount
    ? {
        "csi.storage.k8s.io/pod.name": name,
        "csi.storage.k8s.io/pod.namespace": namespace,
        "csi.storage.k8s.io/pod.uid": uid,
        "csi.storage.k8s.io/serviceAccount.name": pod.spec.serviceAccountName || "default",
        "csi.storage.k8s.io/ephemeral": String(isInline),
      }
    : {};
  return { context: { ...info, ...(passTokensAsSecrets ? {} : tokens) }, secrets: passTokensAsSecrets ? tokens : {} };
}

async function requestTokensAsJson(
  client: Client,
  pod: Observed<Pod>,
  requests: NonNullable<DeepReadonly<CSIDriverSpec>["tokenRequests"]>,
): Promise<string> {
  const { name, namespace = "", uid } = pod.metadata;
  const account = { namespace, name: pod.spec.serviceAccountName || "default" };
  const boundObjectRef = { apiVersion: "v1", kind: "Pod", name, uid };
  const tokens = await Promise.all(
    requests.map(async ({ audience, expirationSeconds = defaultTokenSeconds }) => {
      const audiences = audience === "" ? [] : [audience];
      const { token, expirationTimestamp } = await client.requestToken(account, {
        audiences,
        expirationSeconds,
        boundObjectRef,
      });
      return [audience, { token, expirationTimestamp }];
    }),
  );
  return JSON.stringify(Object.fromEntries(tokens));
}
