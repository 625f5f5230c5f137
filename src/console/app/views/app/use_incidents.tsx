import { dayMs, incidentsOf, uptimeOf, uptimeText } from "../../../../health/diagnosis/past.ts";
import { type IncidentList, incidentDays, incidentsUrl } from "../../../../wherry_api/cluster/incidents.ts";
import { usePolled } from "../../hooks.ts";
import { type MetricsSubject, subjectOfProject } from "../../model/metrics/subject.ts";
import { strings } from "../../strings.ts";
import type { ProjectDetails } from "../project/use_project.ts";

/** Has no incidents until they are loaded, and if the user or the server cannot provide them. */
export function useIncidents(subject: MetricsSubject, nowMs: number): IncidentList {
  const sinceMs = (Math.floor(nowMs / dayMs) - incidentDays) * dayMs;
  const { value } = usePolled<IncidentList>(incidentsUrl({ ...subject, sinceMs }), 30_000);
  return value?.incidents ? { ...value, incidents: incidentsOf(value.incidents, subject.scope) } : { incidents: [] };
}

export function UptimeLine({ project, nowMs }: { readonly project: ProjectDetails; readonly nowMs: number }) {
  const uptime = uptimeOf(useIncidents(subjectOfProject(project, project.apps), nowMs), nowMs);
  // Wherry does not watch forks.
  if (uptime === undefined || project.isFork) return null;
  return (
    <p>
      <a href={project.linkTo("metrics")}>{strings.metrics.uptime}</a> {uptimeText(uptime, nowMs)}
    </p>
  );
}
