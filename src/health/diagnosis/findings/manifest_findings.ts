import type { ManifestsReport } from "../../../wherry_api/cluster/manifests_report.ts";
import type { Finding } from "../finding.ts";

export function manifestFindings(reports: readonly ManifestsReport[]): Finding[] {
  return reports.flatMap(({ server, directory, manifests }, index) =>
    manifests.flatMap(({ path, digest, error, warning }): Finding[] => {
      const fullPath = path === "" ? directory : `${directory}/${path}`;
      const common = {
        about: `${server}/${path}`,
        command: `# on ${server}, edit ${fullPath}; a change is applied within seconds`,
        autoFixable: false,
      };
      if (error !== undefined) {
        const finding = `${path === "" ? "the manifests directory" : `the manifest ${path}`} on ${server} is not applied: ${error}`;
        return [
          { ...common, id: "ManifestFails", severity: "high", finding, risk: "its objects are missing or outdated" },
        ];
      }
      const other = reports
        .slice(0, index)
        .find((report) => report.manifests.some((one) => one.path === path && one.digest !== digest));
      if (other !== undefined) {
        const finding = `the manifest ${path} differs between ${other.server} and ${server}`;
        const risk = "each server applies its own version when it starts";
        return [{ ...common, id: "ManifestsDiffer", severity: "medium", finding, risk }];
      }
      if (warning === undefined) return [];
      const finding = `the manifest ${path} on ${server} was applied with a warning: ${warning}`;
      return [{ ...common, id: "ManifestWarning", severity: "low", finding, risk: "a setting may have no effect" }];
    }),
  );
}
