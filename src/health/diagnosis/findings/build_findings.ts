/** Reports that Docker's buildx plugin, which is needed to build images, is missing on this host. */
import type { Finding } from "../finding.ts";

/** `hasBuildx` is undefined if the host was not inspected. */
export function buildxFindings(hasBuildx: boolean | undefined): Finding[] {
  if (hasBuildx !== false) return [];
  return [
    {
      id: "BuildxMissing",
      severity: "low",
      finding: "Docker's buildx plugin is not installed",
      risk: "this node cannot build images",
      command: "apt-get install -y docker-buildx-plugin || apt-get install -y docker-buildx",
      autoFixable: false,
    },
  ];
}
