import { appliedReleases } from "../../../../apps/model/releases/release.ts";
import type { AppOrigin } from "../../../../health/diagnosis/redeploy_advice.ts";
import { imageOfApp } from "../../../../wherry_api/deploy/image_app.ts";
import { AppStatus, Card, useShowMore } from "../../components.tsx";
import { cpuPercentText } from "../../model/metrics/usage.ts";
import { originOf } from "../../model/origins.ts";
import { imageLabel, type SiteAddress, siteOf } from "../../model/site.ts";
import { useAppUsage } from "../../pod_usage.ts";
import { Badge, Icon } from "../../ui/index.ts";
import { DiagnosisCard } from "../app/diagnosis_card.tsx";
import { useEvidence } from "../app/use_evidence.ts";
import { UptimeLine } from "../app/use_incidents.tsx";
import { AddressLink, linkToApp, Memory } from "../apps.tsx";
import { ListingNotices } from "../data/volumes.tsx";
import { RelayMark, useRelayed } from "../relayed.tsx";
import { OutcomeBadge, ReleaseTitle } from "../releases/releases.tsx";
import { CertificateNotices, useDomainStatuses } from "../settings/certificates.tsx";
import { StateNotice } from "../sources/source_parts.tsx";
import { LoginOnRequest } from "../templates/login.tsx";
import { AppFindings } from "./app_findings.tsx";
import { NoBackupNotice } from "./backups.tsx";
import { useProjectData } from "./data_tab.tsx";
import { OutsideDataNotices } from "./outside_data.tsx";
import { strings } from "./strings.ts";
import type { ProjectTabProps } from "./use_project.ts";

const { overview: texts } = strings;
/** Each diagnosis reads a log. The table lists the other failing services. */
const maxDiagnoses = 3;

export function OverviewTab(props: ProjectTabProps) {
  const { project, nowMs } = props;
  const { namespace, apps, releases, sources } = project;
  const failing = apps.filter(({ health }) => health === "bad");
  const data = useProjectData(project);
  const [current] = appliedReleases(releases);
  return (
    <>
      <Site {...props} />
      <AppFindings project={project} />
      {failing.length > 0 && <Diagnoses {...props} />}
      {sources.map((source) => (
        <StateNotice key={source.name} source={source} />
      ))}
      <CertificateNotices domains={useDomainStatuses(namespace, apps, nowMs)} canRetry={project.may.operate} />
      <OutsideDataNotices project={project} />
      {!project.isFork && <NoBackupNotice project={project} overview={data.backups} volumes={data.volumes ?? []} />}
      {data.volumes?.some((one) => one.isBackupMissing) && <ListingNotices listing={data.listing} />}
      <Services project={project} />
      {current && (
        <Card title={texts.latestRelease} actions={<a href={project.linkTo("releases")}>{texts.allReleases}</a>}>
          <OutcomeBadge release={current} /> <ReleaseTitle release={current} nowMs={nowMs} />
        </Card>
      )}
      {project.saved && <LoginOnRequest request={project.saved} namespace={namespace} />}
    </>
  );
}

function Site({ project, cluster, nowMs }: ProjectTabProps) {
  const { state, addresses } = siteOf(project.apps, cluster.reachability.domainChecks, cluster.isHealthKnown);
  const relayed = useRelayed(project.namespace);
  const [shown, showMoreButton] = useShowMore(addresses, 4);
  const { tone, icon, text } = strings.states[state];
  const answers = addresses.flatMap(({ answer }) => answer ?? []);
  const isSiteUp = answers.length > 0 && answers.every((answer) => answer === "ok");
  const subject = state === "down" && isSiteUp ? `A service of ${project.name}` : project.name;
  const isStopped = state === "stopped";
  const localPorts = project.apps.flatMap((app) => app.addresses).filter(({ isLocalPort }) => isLocalPort);
  return (
    <section class={`card site tone-${tone}`}>
      <Icon name={icon} />
      <div role="status">
        <h2>{`${subject} ${text}.`}</h2>
        {shown.map((address) => (
          <p key={address.text}>
            <AddressLink address={address} /> {!isStopped && <Answer {...address} />}{" "}
            <RelayMark relayed={relayed} address={address} />
          </p>
        ))}
        {showMoreButton}
        {localPorts.length > 0 && <p>{texts.localPorts(localPorts.map((one) => one.text))}</p>}
        <UptimeLine project={project} nowMs={nowMs} />
        {isStopped && project.may.operate && <p>{texts.howToStart}</p>}
        {addresses.length === 0 && (
          <p>
            {texts.noDomain}{" "}
            {project.isEditable && !project.isFork && <a href={project.linkTo("domains")}>{texts.addDomain}</a>}
          </p>
        )}
      </div>
    </section>
  );
}

function Answer({ answer, status = 200 }: SiteAddress) {
  if (answer === undefined) return null;
  const text = answer === "none" ? texts.noAnswer : status < 400 ? texts.answers : texts.answersWith(status);
  return <span class={answer === "ok" ? undefined : "no-answer"}>{text}</span>;
}

function Diagnoses({ project, cluster, nowMs }: ProjectTabProps) {
  const { observe } = useEvidence(project.namespace, cluster, project.origins);
  const canRollBack = project.may.operate && project.releases.slice(1).some(({ outcome }) => outcome === "deployed");
  return (
    <>
      {project.apps
        .filter(({ health }) => health === "bad")
        .slice(0, maxDiagnoses)
        .map((app) => (
          <DiagnosisCard
            key={app.uid}
            app={app}
            project={project}
            observation={observe(app, nowMs)}
            namesService={project.apps.length > 1}
            filesOrigin={filesOriginOf(project)}
            logsLink={project.linkTo("logs", app.name)}
            rollbackLink={canRollBack ? project.linkTo("releases") : undefined}
          />
        ))}
    </>
  );
}

function filesOriginOf({ sources: [source], saved, releases }: ProjectTabProps["project"]): AppOrigin {
  if (source !== undefined) return { type: "git", source: source.name };
  const image = imageOfApp(saved?.files);
  if (image !== undefined) return { type: "image", image };
  return { type: saved && releases.at(-1)?.via === "console" ? "saved" : "directory" };
}

function Services({ project }: Pick<ProjectTabProps, "project">) {
  const usageOf = useAppUsage(project.namespace);
  const { service, status, cpu, memory } = texts.columns;
  return (
    <Card title={texts.services}>
      <table class="app-services">
        <thead>
          <tr>
            <th>{service}</th>
            <th>{status}</th>
            <th class="number">{cpu}</th>
            <th class="number">{memory}</th>
          </tr>
        </thead>
        <tbody>
          {project.apps.map((app) => {
            const usage = usageOf(app);
            const images = app.template.containers.map(({ image = "" }) => image);
            return (
              <tr key={app.uid}>
                <td>
                  <a href={project.origin === "compose" ? project.linkTo("logs", app.name) : linkToApp(app)}>
                    {app.name}
                  </a>{" "}
                  <span class="quiet" title={images.join(", ")}>
                    {images.flatMap((image) => imageLabel(image) ?? []).join(", ")}
                  </span>
                </td>
                <td>
                  <AppStatus app={app} />{" "}
                  {app.wanted > 1 && <span class="quiet">{texts.copies(app.ready, app.wanted)}</span>}{" "}
                  {originOf(project.origins, app).isOrphan && <Badge tone="warning">{texts.notInFiles}</Badge>}
                </td>
                <td class="number">{usage && cpuPercentText(usage.cpuMilli)}</td>
                <td class="number">{usage && <Memory {...usage} />}</td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </Card>
  );
}
