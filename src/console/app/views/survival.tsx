/** Says whether apps survive the loss of a server, and what is missing. A single server shows nothing. */
import {
  appTitle,
  promiseTexts,
  type SurvivalGap,
  type SurvivalReport,
  survivalPath,
  survivalSummary,
} from "../../../wherry_api/cluster/survival.ts";
import { Command } from "../components.tsx";
import { linkTo, usePolled } from "../hooks.ts";
import { Notice } from "../ui/index.ts";

interface SurvivalProps {
  /** If set, the notice is about this app. Otherwise it sums up all apps, and links to those with a gap. */
  readonly project?: { readonly namespace: string; readonly name: string };
}

export function SurvivalNotice({ project }: SurvivalProps) {
  const { value } = usePolled<SurvivalReport>(survivalPath, 30_000);
  const apps = value?.apps.filter((app) => project === undefined || appTitle(app) === appTitle(project)) ?? [];
  if (value === undefined || apps.length === 0) return null;
  const gaps = [...value.gaps, ...(project === undefined ? [] : apps.flatMap((app) => app.gaps))];
  const promise = project && apps[0]?.promise;
  const summary = survivalSummary(apps);
  return (
    <Notice tone={apps.every(({ survives }) => survives) ? "good" : "info"}>
      <p>
        <b>{apps.length === 1 ? summary : capitalized(summary)}.</b>
      </p>
      {promise !== undefined && promise !== "manual" && <p>{capitalized(promiseTexts[promise])}.</p>}
      {[...Map.groupBy(gaps, ({ remedy }) => remedy)].map(([remedy, group]) => (
        <Gaps key={remedy} gaps={group} remedy={remedy} />
      ))}
      {project === undefined &&
        apps
          .filter((app) => app.gaps.length > 0)
          .map((app) => (
            <p key={appTitle(app)}>
              <a href={linkTo("project", app.namespace, app.name)}>{appTitle(app)}</a>:{" "}
              {app.gaps.map(({ problem }) => problem).join("; ")}.
            </p>
          ))}
    </Notice>
  );
}

const capitalized = (text: string) => `${text.charAt(0).toUpperCase()}${text.slice(1)}`;

function Gaps({ gaps, remedy }: { readonly gaps: readonly SurvivalGap[]; readonly remedy: string }) {
  const problems = gaps.map(({ problem }) => problem).join("; ");
  return (
    <p>
      Cause: {problems}. {gaps[0]?.isAdvice ? `${capitalized(remedy)}.` : <Command line={remedy} />}
    </p>
  );
}
