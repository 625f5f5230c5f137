import { walStatusesOf } from "../../../wherry_api/storage/continuous_backup.ts";
import type { DrilledNamespace } from "../../../wherry_api/storage/drills.ts";
import type { Finding } from "../finding.ts";

const stale = { severity: "high", risk: "if its server is lost, so are its recent writes" } as const;
const kinds = {
  ContinuousBackupBehind: { ...stale, command: "wherry backup schedule" },
  ContinuousBackupHasNoBase: { ...stale, command: "wherry backup schedule" },
  ContinuousBackupDamaged: {
    severity: "medium",
    risk: "some times cannot be recovered",
    command: "wherry backup verify DESTINATION",
  },
} as const;

export const walFindings = (namespaces: readonly DrilledNamespace[] | undefined): Finding[] =>
  (namespaces ?? []).flatMap(walStatusesOf).flatMap(({ namespace, service, problem }) => {
    if (problem === undefined) return [];
    const about = `${namespace}/${service}`;
    const finding = `the continuous backup of ${about} ${problem.message}`;
    return { id: problem.reason, ...kinds[problem.reason], about, finding, autoFixable: false };
  });
