/** What each server reports about its manifests directory, in a ConfigMap of its own. */
import { z } from "zod";

export const manifestsDirectoryOf = (dataDir: string) => `${dataDir}/server/manifests`;

export const manifestsReportNamespace = "kube-system";
export const manifestsReportLabel = "wherry.io/manifests-report";
export const manifestsReportKey = "report.json";

const ManifestOutcome = z.object({
  /** Of a file or a kustomization, relative to the directory. "" is the directory itself. */
  path: z.string(),
  /** Keyed with a secret of the cluster, so that it does not help to guess a password in the file. */
  digest: z.string(),
  error: z.string().optional(),
  warning: z.string().optional(),
});
export type ManifestOutcome = z.infer<typeof ManifestOutcome>;

const ManifestsReport = z.object({ server: z.string(), directory: z.string(), manifests: z.array(ManifestOutcome) });
export type ManifestsReport = z.infer<typeof ManifestsReport>;

/** Omits the reports of servers that have left the cluster, if its `members` are known. */
export function manifestsReportsIn(
  configMaps: readonly { readonly data?: Readonly<Record<string, string>> | undefined }[],
  members: readonly { readonly name: string }[] | undefined,
): ManifestsReport[] {
  return configMaps.flatMap(({ data }) => {
    try {
      const report = ManifestsReport.parse(JSON.parse(data?.[manifestsReportKey] ?? ""));
      return members === undefined || members.some(({ name }) => name === report.server) ? [report] : [];
    } catch {
      return [];
    }
  });
}
