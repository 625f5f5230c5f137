import type { Forecast } from "../../../wherry_api/metrics/forecast.ts";
import { usageText } from "../../../wherry_api/metrics/node_memory.ts";
import type { Finding } from "../finding.ts";

export function memoryWaitFindings(nodes: Forecast["nodes"]): Finding[] {
  return nodes.flatMap(({ name, memory }): Finding[] => {
    const apps = memory?.largestApps?.map((app) => `${app.name} (${usageText(app)})`);
    if (apps === undefined) return [];
    return [
      {
        id: "VisitorsWaitForMemory",
        about: name,
        severity: "medium",
        finding: `visitors keep waiting for memory on ${name}. Its largest apps are ${apps.join(", ")}`,
        risk: "pages stay slow until you stop or limit an app, or give the server more memory",
        command: "wherry stop APP   # or limit it: wherry deploy --memory SIZE",
        autoFixable: false,
      },
    ];
  });
}
