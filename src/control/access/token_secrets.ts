import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf, splitKey } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { type Secret, secretKind } from "../../kinds/core/secret.ts";
import { serviceAccountKind } from "../../kinds/core/service_account.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { bootstrapTokenType } from "../../wherry_api/cluster/bootstrap_token.ts";
import type { ControlContext } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";

const tokenType = "kubernetes.io/service-account-token";
/** Caps the requeue delay, because a timer of more than 24 days overflows and fires immediately. */
const maxWaitMs = 86_400_000;
const accountNameAnnotation = "kubernetes.io/service-account.name";
const accountUidAnnotation = "kubernetes.io/service-account.uid";

/** Issues a token for `account`. `secretName` names the Secret, in the same namespace, that will store the token. */
export type IssueSecretToken = (
  namespace: string,
  account: { readonly name: string; readonly uid: string },
  secretName: string,
) => Promise<string>;

export interface TokenSecretsContext extends ControlContext {
  /** If absent, token Secrets are not populated. */
  readonly issueSecretToken?: IssueSecretToken | undefined;
  readonly clusterCaPem?: string | undefined;
}

/**
 * Populates Secrets of type kubernetes.io/service-account-token, for clients that need a token that does not expire.
 * Deletes such a Secret if its ServiceAccount was deleted or re-created. Also deletes expired bootstrap tokens.
 */
export function runTokenSecretController(context: TokenSecretsContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock, issueSecretToken, clusterCaPem = "" } = context;
  const secrets = informers.of(secretKind);
  const accounts = informers.of(serviceAccountKind);
  const queue = new WorkQueue(clock);
  const enqueue = (secret: Observed<Secret>) => {
    if (secret.type === tokenType || secret.type === bootstrapTokenType) queue.add(keyOf(secret));
  };
  secrets.on({ add: enqueue, update: enqueue });
  accounts.on({ delete: () => secrets.list().forEach(enqueue) });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const { namespace = "", name } = splitKey(key);
    const secret = secrets.get(namespace, name);
    if (secret === undefined || secret.metadata.deletionTimestamp) return;
    const { annotations = {}, uid } = secret.metadata;
    if (secret.type === bootstrapTokenType) {
      const leftMs = Date.parse(atob(secret.data?.expiration ?? "")) - clock.now();
      // A token without a valid expiration is never deleted automatically.
      if (Number.isNaN(leftMs)) return;
      if (leftMs > 0) return { requeueAfterMs: Math.min(leftMs, maxWaitMs) };
      return client.delete(secretKind, { namespace, name }, { preconditions: { uid } });
    }
    if (issueSecretToken === undefined) return;
    const account = await accountOf(context, namespace, annotations[accountNameAnnotation] ?? "");
    const annotatedUid = annotations[accountUidAnnotation];
    if (account === undefined || (annotatedUid !== undefined && annotatedUid !== account.uid)) {
      await client.delete(secretKind, { namespace, name }, { preconditions: { uid } });
      return;
    }
    const data = {
      ...secret.data,
      "ca.crt": base64(clusterCaPem),
      namespace: base64(namespace),
      token: secret.data?.token || base64(await issueSecretToken(namespace, account, name)),
    };
    if (annotatedUid === account.uid && jsonEqual(data, secret.data)) return;
    const updatedSecret = mutableCopy(secret);
    updatedSecret.data = data;
    updatedSecret.metadata.annotations = { ...annotations, [accountUidAnnotation]: account.uid };
    await client.update(secretKind, updatedSecret);
  };
  const synced = [secrets.synced, accounts.synced];
  return runController({ ...context, name: "token-secrets-controller", queue, synced, reconcile }, signal);
}

/**
 * Returns the ServiceAccount's metadata. Falls back to the API on a cache miss, because an account that was created
 * together with its Secret may not be cached yet.
 */
async function accountOf({ client, informers }: ControlContext, namespace: string, name: string) {
  const cached = informers.of(serviceAccountKind).get(namespace, name);
  if (cached !== undefined) return cached.metadata;
  const { items } = await client.list(serviceAccountKind, { namespace, fieldSelector: `metadata.name=${name}` });
  return items[0]?.metadata;
}

function base64(text: string): string {
  return Buffer.from(text).toString("base64");
}
