import type { UpdateReport } from "../../apps/updates/report.ts";

export const updateLines = (reports: readonly UpdateReport[]): string[] =>
  reports.map(
    ({ namespace, app, schedule, summary }, at) =>
      `${at === 0 ? "Updates:" : ""}\t${app === namespace ? app : `${namespace}/${app}`} ("${schedule}"): ${summary}`,
  );
