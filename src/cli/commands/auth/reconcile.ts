import { Command } from "@commander-js/extra-typings";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { isAlreadyExists, isForbidden } from "../../../kinds/meta/status_error.ts";
import { type Reconciliation, type RemovalFlags, reconcile } from "../../auth/reconcile.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, formatError, UsageError } from "../../errors.ts";
import { collect, dryRunOption, kustomizeOption, outputOption } from "../../flags.ts";
import { type Manifest, readManifestsAndErrors } from "../../objects/manifests.ts";
import { printChange } from "../../output/formats.ts";

/** How many times to try the write if another client changes the object between the read and the write. */
const maxAttempts = 3;

export function define(cli: Cli) {
  return new Command()
    .description("Add missing rules and subjects from manifests to RBAC roles and bindings, keeping existing ones")
    .option("-f, --filename <file>", "Manifest file, directory or URL, or - for standard input", collect)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("--remove-extra-permissions", "Remove permissions that are not in the manifests from roles")
    .option("--remove-extra-subjects", "Remove subjects that are not in the manifests from bindings")
    .addOption(kustomizeOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry auth reconcile -f roles.yaml")
    .action(async ({ filename, recursive, dryRun = "none", output, ...removals }) => {
      if (filename === undefined) throw new UsageError("must specify -f FILE (or - for standard input)");
      if (dryRun === "server") throw new UsageError("--dry-run=server for command reconcile is not supported yet");
      const { manifests, errors: manifestErrors } = await readManifestsAndErrors(cli, { filename, recursive });
      const errors = [...manifestErrors];
      let isFirst = true;
      for (const manifest of manifests) {
        if (manifest.kind.group !== "rbac.authorization.k8s.io") continue;
        try {
          const { object, operation, isAutoupdateDisabled, notes } = await reconcileObject(
            cli,
            manifest,
            removals,
            dryRun === "client",
          );
          if (output === "yaml" && !isFirst) await cli.print("---");
          isFirst = false;
          await printChange(cli, object, "reconciled", { output, dryRun });
          if (operation === "none") continue;
          const caveat = isAutoupdateDisabled
            ? ", but object opted out (rbac.authorization.kubernetes.io/autoupdate: false)"
            : "";
          for (const line of [`\treconciliation required ${operation}${caveat}`, ...notes]) await cli.warn(line);
        } catch (error) {
          errors.push(error);
        }
      }
      for (const error of errors) await cli.warn(formatError(error));
      if (errors.length > 0) throw new ExitError(1);
    });
}

async function reconcileObject(
  cli: Cli,
  { kind, namespace, name, object: desired }: Manifest,
  removals: RemovalFlags,
  isDryRun: boolean,
): Promise<Reconciliation> {
  const { api } = await cli.session();
  const path = resourcePath(kind, namespace, name);
  return retryOnConflict(async () => {
    const existing = await findObject(api, path);
    const result = reconcile(desired, existing, removals);
    if (isDryRun || result.isAutoupdateDisabled || result.operation === "none") return result;
    return { ...result, object: await write(cli, kind, namespace, name, result) };
  }, maxAttempts);
}

async function write(
  cli: Cli,
  kind: AnyKind,
  namespace: string | undefined,
  name: string,
  { object, operation }: Reconciliation,
): Promise<AnyObject> {
  const { api } = await cli.session();
  const path = resourcePath(kind, namespace, name);
  if (operation === "update") return anyObject(await api.json({ method: "PUT", path, body: object }));
  if (operation === "recreate") await api.json({ method: "DELETE", path });
  else if (namespace !== undefined) {
    const body = { apiVersion: "v1", kind: "Namespace", metadata: { name: namespace } };
    // Try to create the namespace, and ignore Forbidden. A user who may not create namespaces gets that error even if
    // the namespace exists, and may still be allowed to create objects in it.
    await api.json({ method: "POST", path: resourcePath(namespaceKind, undefined), body }).catch((error: unknown) => {
      if (!isAlreadyExists(error) && !isForbidden(error)) throw error;
    });
  }
  return anyObject(await api.json({ method: "POST", path: resourcePath(kind, namespace), body: object }));
}
