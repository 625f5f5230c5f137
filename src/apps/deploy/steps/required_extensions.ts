/** Asks the new image of an upgrade whether it has the database's extensions. See apps/apply/databases/DESIGN.md. */
import { extensionsText, lackedExtensionAdvice } from "../../../wherry_api/deploy/extensions.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { runInImage } from "../../apply/workloads/pull.ts";
import type { CheckedPlan } from "../../check/dry_run.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import { containersOf, isKind } from "../../model/objects/workloads.ts";

/** Exits with 100 plus the index of the first argument that the image lacks. */
export const lackedExtensionScript = `server=$(command -v postgres) && share=$("\${server%/*}/pg_config" --sharedir) || exit 1
code=100
for name; do
  [ -e "$share/extension/$name.control" ] || exit $code
  code=$((code + 1))
done`;

/**
 * Throws DeployError if the new image of an upgrade lacks an installed extension. If the image cannot be asked, the
 * rehearsal or the copy fails instead.
 */
export async function requireExtensions(context: DeployContext, { observed, plan }: CheckedPlan): Promise<void> {
  const manifests = plan.steps.flatMap((step) => (step.type === "apply" ? step.manifest : []));
  for (const { service, workload, extensions } of plan.upgrades ?? []) {
    const manifest = manifests.find((one) => isKind(one, "Deployment") && one.name === workload);
    const names = [...new Set(extensions.map(({ name }) => name))];
    // A mount may add an extension to the image.
    const addsFiles = containersOf(manifest?.object ?? {}).some(({ volumeMounts }) =>
      volumeMounts?.some(({ mountPath }) => isWithin(mountPath, "/usr")),
    );
    if (manifest === undefined || names.length === 0 || addsFiles) continue;
    const command = ["sh", "-c", lackedExtensionScript, "sh", ...names];
    const code = await runInImage(context, manifest, command, observed.objects);
    const lacked = extensions.filter(({ name }) => name === names[(code ?? 0) - 100]);
    if (lacked.length > 0)
      throw new DeployError(
        {
          because: `the new image of ${service} lacks ${extensionsText(lacked)}. ${lackedExtensionAdvice(lacked[0]?.name ?? "")}. Or drop the extension first, in wherry db shell`,
        },
        "UpgradeFailed",
      );
  }
}
