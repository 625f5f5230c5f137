import { Command, useShowMore } from "../components.tsx";
import { linkTo } from "../hooks.ts";
import { type OverviewFinding as Finding, headlineOf, nextStepOf } from "../model/overview.ts";
import { strings } from "../strings.ts";
import { Icon } from "../ui/index.ts";

const { home: texts } = strings;
const tones = { high: "bad", medium: "warning", low: "info" } as const;

interface HealthBannerProps {
  /** The problems that were found, the most severe first. */
  readonly findings: readonly Finding[];
  /** Whether every check has finished. Until then, the cluster is never reported as healthy. */
  readonly isComplete: boolean;
  /** True if nothing is deployed. */
  readonly isEmpty?: boolean;
}

export function HealthBanner({ findings, isComplete, isEmpty }: HealthBannerProps) {
  const count = (wanted: Finding["severity"]) => findings.filter(({ severity }) => severity === wanted).length;
  const appsDown = findings.filter(({ id }) => id === "AppDown").length;
  const [tone, title] =
    count("high") > 0
      ? (["bad", texts.needsAttention] as const)
      : !isComplete
        ? (["neutral", texts.checkingTitle] as const)
        : count("medium") > 0
          ? (["warning", texts.hasWarnings] as const)
          : (["good", isEmpty ? texts.ready : texts.healthy] as const);
  const calmDetail = isEmpty ? texts.nothingDeployed : texts.noProblems;
  const counts = { down: appsDown, problems: count("high") - appsDown, warnings: count("medium"), notes: count("low") };
  return (
    <div class={`verdict tone-${tone}`}>
      <Icon name={tone === "neutral" ? "clock" : tone} />
      <div>
        <h1>{title}</h1>
        <p>{texts.findingCounts(counts) || (isComplete ? calmDetail : texts.checkingDetail)}</p>
      </div>
    </div>
  );
}

export function Findings({ findings }: Pick<HealthBannerProps, "findings">) {
  const [shown, showMoreButton] = useShowMore(findings, 8);
  if (findings.length === 0) return null;
  return (
    <section class="card findings">
      <ul>
        {shown.map((finding) => (
          <FindingItem key={`${finding.id}${finding.about ?? finding.finding}`} finding={finding} />
        ))}
      </ul>
      {showMoreButton}
    </section>
  );
}

function FindingItem({ finding }: { readonly finding: Finding }) {
  const tone = tones[finding.severity];
  const [headline, detail] = headlineOf(finding);
  const nextStep = nextStepOf(finding);
  return (
    <li class={`finding tone-${tone}`}>
      <Icon name={tone} />
      <div>
        <strong>{headline}</strong> {detail && <p class="detail">{detail}</p>}
        {/* If the console has no page for fixing this finding, expand the details to show the command instead. */}
        <details open={nextStep === undefined}>
          <summary>
            {texts.risk}
            {finding.risk}
          </summary>
          <Command line={finding.command} />
        </details>
      </div>
      {nextStep && (
        <a class="button" href={linkTo(...nextStep.route)}>
          {texts.nextStepLinks[nextStep.page]}
        </a>
      )}
    </li>
  );
}
