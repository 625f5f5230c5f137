import { withLastApplied } from "../../apps/model/patch/last_applied.ts";
import { query, resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, anyObject } from "../../client/rest/object.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import type { Cli } from "../cli.ts";
import type { DryRun } from "../flags.ts";
import { printChange } from "../output/formats.ts";

export interface CreateFlags {
  readonly output?: string | undefined;
  readonly dryRun?: DryRun | undefined;
  readonly saveConfig?: boolean | undefined;
}

/** Empty fields that kubectl's typed objects always have, added so that --dry-run=client -o yaml matches kubectl. */
const emptyFields: Readonly<Record<string, AnyObject>> = {
  Pod: { status: {} },
  Deployment: { status: {} },
  Job: { status: {} },
  CronJob: { status: {} },
  Namespace: { spec: {}, status: {} },
  Service: { status: { loadBalancer: {} } },
  Ingress: { status: { loadBalancer: {} } },
  ResourceQuota: { status: {} },
  HorizontalPodAutoscaler: { status: { currentMetrics: null, desiredReplicas: 0 } },
};

/** Creates an object, or only prints it with --dry-run=client. `operation` is the printed verb, such as "exposed". */
export async function createObject(
  cli: Cli,
  kind: AnyKind,
  object: AnyObject,
  { output, dryRun = "none", saveConfig }: CreateFlags,
  { operation = "created", fieldManager = "kubectl-create", fieldValidation = "Strict", fromFile = false } = {},
): Promise<AnyObject> {
  const annotate = saveConfig ? withLastApplied : (unchanged: AnyObject) => unchanged;
  const buildObject = (namespace: string | undefined): AnyObject =>
    annotate({
      ...object,
      apiVersion: kind.apiVersion,
      kind: kind.kind,
      metadata: { ...object.metadata, ...(kind.namespaced && namespace !== undefined ? { namespace } : {}) },
    });
  if (dryRun === "client") {
    // The server is not contacted, so the object gets a namespace only from its manifest or from -n.
    const built = buildObject(object.metadata?.namespace ?? cli.flags.namespace);
    const shown = fromFile ? built : { ...emptyFields[kind.kind], ...built };
    await printChange(cli, shown, operation, { output, dryRun });
    return shown;
  }
  const { api, namespace } = await cli.session();
  const targetNamespace = object.metadata?.namespace ?? namespace;
  const created = anyObject(
    await api.json({
      method: "POST",
      path: resourcePath(kind, targetNamespace),
      query: query({ fieldManager, fieldValidation, dryRun: dryRun === "server" ? "All" : undefined }),
      body: buildObject(targetNamespace),
    }),
  );
  await printChange(cli, created, operation, { output, dryRun });
  return created;
}
