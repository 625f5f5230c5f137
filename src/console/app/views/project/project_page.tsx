import type { PersistentVolumeClaim } from "../../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { formatBytes } from "../../../../lib/byte_size.ts";
import { composeProjectLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import { isFork } from "../../../../wherry_api/storage/fork.ts";
import { Card, TableHead } from "../../components.tsx";
import { linkTo, useLiveObjects } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { originOf } from "../../model/origins.ts";
import { pathOf } from "../../model/paths.ts";
import { type Project, projectsOf } from "../../model/projects.ts";
import { sourcesOf, variablesOf } from "../../model/settings/environment.ts";
import { containersOf } from "../../model/settings/workload.ts";
import { verdictOf } from "../../model/verdict.ts";
import { backupRating, usesVolume } from "../../model/volumes.ts";
import { useOrigins } from "../../origins.ts";
import { useAppUsage } from "../../pod_usage.ts";
import { strings as sharedStrings } from "../../strings.ts";
import { Empty, Notice, PageHeader } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { ProjectLogs } from "../app/logs.tsx";
import { linkToApp, reasonOf } from "../apps.tsx";
import { useBackups } from "../data/backups.tsx";
import { ListingNotices, RatingBadge, useVolumes } from "../data/volumes.tsx";
import { DeployFile } from "../deploy/deploy_file.tsx";
import { useNamespace } from "../forks/fork_banner.tsx";
import { DrillsCard, ForkCards } from "../forks/fork_cards.tsx";
import { Releases } from "../releases/releases.tsx";
import { useReleases } from "../releases/use_releases.ts";
import { useConfigObjects } from "../settings/config_objects.ts";
import { DomainsCard } from "../settings/domains_tab.tsx";
import { Commits, SourceLine, StateNotice } from "../sources/source_parts.tsx";
import { SurvivalNotice } from "../survival.tsx";
import { LoginOnRequest } from "../templates/login.tsx";
import { BackupsCard, NoBackupNotice } from "./backups.tsx";
import { ProjectHeader } from "./project_header.tsx";
import { settingsLinkOf, useLegacyFilesId, useSavedFiles } from "./saved_files.tsx";
import { AppTable } from "./service_table.tsx";
import { strings } from "./strings.ts";
import { UpdatesCard } from "./updates.tsx";

/**
 * The page #/project/NAMESPACE/NAME. The suffixes /domains and /variables edit those settings. Without a name,
 * it shows the namespace's first project.
 */
export function ProjectPage(props: ViewProps) {
  const { cluster, nowMs } = props;
  const [namespace = "", name = "", part] = props.routeParams;
  if (part === "domains" || part === "variables")
    return (
      <div class="deploy">
        <PageHeader
          title={strings.partOf[part](name)}
          back={{ title: name, href: linkTo("project", namespace, name) }}
        />
        <DeployFile key={props.routeParams.join("/")} {...props} routeParams={["file", namespace, name, part]} />
      </div>
    );
  const project = projectsOf(cluster.apps).find(
    (one) => one.namespace === namespace && (one.name === name || name === ""),
  );
  if (project !== undefined) return <ProjectView key={project.key} project={project} cluster={cluster} nowMs={nowMs} />;
  if (!cluster.loaded) return <p class="loading">{sharedStrings.loading}</p>;
  return (
    <Empty icon="search" title={strings.notFound}>
      <p>{sharedStrings.app.notFoundHint}</p>
    </Empty>
  );
}

interface ProjectProps {
  readonly project: Project;
  readonly nowMs: number;
}

function ProjectView({ project, cluster, nowMs }: ProjectProps & Pick<ViewProps, "cluster">) {
  const { namespace } = project;
  const apps = project.apps.toSorted((a, b) => a.name.localeCompare(b.name));
  const origins = useOrigins(namespace);
  const appOrigins = apps.map((app) => originOf(origins, app));
  const sources = [...new Set(appOrigins.flatMap(({ source }) => source ?? []))];
  // Each deploy stores a record of the objects that it applied. If a project's apps are grouped only by namespace or
  // label, they may belong to several records. Such a project has no single set of files to edit.
  const records = [...new Set(appOrigins.flatMap((origin) => origin.record ?? []))];
  const [record, secondRecord] = records;
  const releasesOf = useReleases(namespace);
  const hasReleases = records.some((one) => releasesOf(one.id).length > 0);
  const soleRecordId = secondRecord ? undefined : record?.id;
  const isCompose = project.origin === "compose";
  // Earlier Wherry versions stored no record, so their saved files must be looked up separately.
  const legacyFiles = useLegacyFilesId(project, origins.loaded && !isCompose && !record && sources.length === 0);
  const [newest] = releasesOf(soleRecordId);
  const savedFiles = useSavedFiles(
    isCompose ? project : (soleRecordId ?? legacyFiles.id),
    sources.length === 0,
    `${newest?.number} ${newest?.isSaved}`,
  );
  const isLoaded = origins.loaded && legacyFiles.loaded && savedFiles.loaded;
  const settingsLink = (part: "domains" | "variables") =>
    isCompose ? settingsLinkOf(project, part, sources[0]?.name, savedFiles.files) : undefined;
  const [data, backups] = [useProjectVolumes(project), useBackups(30_000)];
  const variables = sources.flatMap((source) => source.variables).concat(savedFiles.files?.variables ?? []);
  const isInFork = isFork(useNamespace(namespace));
  const forkProps = { namespace, app: soleRecordId?.name, nowMs };
  // Forks need the same permission as backups.
  const canFork = !isInFork && backups.value !== undefined;
  return (
    <>
      <ProjectHeader
        forkLink={canFork ? linkTo("fork", namespace, ...(soleRecordId ? [soleRecordId.name] : [])) : undefined}
        project={project}
        composeName={isCompose ? (soleRecordId?.name ?? project.name) : undefined}
        cronJobs={cluster.objects.cronJobs}
        sources={sources}
        savedFiles={savedFiles.files}
        isLoaded={isLoaded}
      />
      <Verdict project={project} isKnown={cluster.isHealthKnown} />
      <SurvivalNotice project={project} />
      {!isInFork && <NoBackupNotice project={project} overview={backups} volumes={data.volumes ?? []} />}
      <section class="card project">
        <div class="project-header">
          <h2>{strings.services}</h2>
        </div>
        <AppTable
          apps={apps}
          origins={origins}
          usageOf={useAppUsage(namespace)}
          nameTitle={strings.volumeColumns.service}
        />
      </section>
      <DomainsCard
        namespace={namespace}
        apps={apps}
        editLink={settingsLink("domains")}
        isLoaded={isLoaded}
        nowMs={nowMs}
      >
        {isLoaded && settingsLink("domains") === undefined && (
          <TabLinks
            title={strings.addDomain}
            apps={apps.filter(({ typeName }) => !typeName.endsWith("job"))}
            tab="domains"
          />
        )}
      </DomainsCard>
      {savedFiles.files && <LoginOnRequest request={savedFiles.files.request} namespace={namespace} />}
      <Variables apps={apps} namespace={namespace} projectVariables={variables} editLink={settingsLink("variables")} />
      <ProjectLogs apps={apps} />
      {records.map(({ id: { type, name } }) => (
        <Releases key={`${type}/${name}`} id={{ type, name, namespace }} showsName={records.length > 1} nowMs={nowMs} />
      ))}
      {!hasReleases && (
        <Card title={strings.deployments}>
          {sources.map((source) => (
            <Commits key={source.name} source={source} nowMs={nowMs} />
          ))}
          <TabLinks title={strings.revisions} apps={apps} tab="history" />
        </Card>
      )}
      {!isInFork && soleRecordId?.type === "compose" && (
        <UpdatesCard {...forkProps} app={soleRecordId.name} source={sources[0]?.name} savedFiles={savedFiles.files} />
      )}
      <Volumes {...data} nowMs={nowMs} />
      {!isInFork && (
        <>
          <BackupsCard project={project} overview={backups} />
          <DrillsCard {...forkProps} canRun={backups.value?.schedule !== undefined} />
          <ForkCards {...forkProps} source={sources[0]} />
        </>
      )}
      <Card title={strings.source}>
        {sources.map((source) => (
          <div key={source.name}>
            <SourceLine source={source} />
            <StateNotice source={source} />
          </div>
        ))}
        {sources.length === 0 && isLoaded && <p>{savedFiles.files ? strings.filesSaved : strings.filesNotSaved}</p>}
      </Card>
    </>
  );
}

function Verdict({ project: { name, apps }, isKnown }: { readonly project: Project; readonly isKnown: boolean }) {
  const verdict = verdictOf(apps);
  // A problem is shown at once, and success only after every check has finished.
  const [tone, text] = verdict === "running" && !isKnown ? strings.checking : strings.verdicts[verdict];
  return (
    <Notice tone={tone}>
      <p>
        <b>{`${name} ${text}.`}</b>
      </p>
      {apps
        .filter(({ health }) => health === "bad")
        .map((app) => (
          <p key={app.uid}>
            {app.name}: {reasonOf(app)} <a href={linkToApp(app)}>{strings.seeWhy}</a>
          </p>
        ))}
    </Notice>
  );
}

interface TabLinksProps {
  readonly title: string;
  readonly apps: readonly App[];
  readonly tab: string;
}

function TabLinks({ title, apps, tab }: TabLinksProps) {
  return (
    <p class="buttons quiet">
      {title}
      {apps.map((app) => (
        <a key={app.uid} href={linkToApp(app, tab)}>
          {app.name}
        </a>
      ))}
    </p>
  );
}

/** Returns the project's volumes and writable bind mounts, each with the services that use it. */
function useProjectVolumes({ namespace, name, apps }: Project) {
  const listing = useVolumes(namespace, name);
  const claims = useLiveObjects<Observed<PersistentVolumeClaim>>(
    pathOf("v1", "persistentvolumeclaims", namespace),
  ).items;
  // Include all PVCs with the project's label, because the volume of a removed service still holds data.
  const projectClaims = claims.filter(({ metadata }) => metadata.labels?.[composeProjectLabel] === name);
  const volumes = listing.value?.items
    .map((volume) => ({ ...volume, users: apps.filter((app) => usesVolume(app, volume, claims)) }))
    .filter(
      ({ claim, users, isBindMount }) =>
        isBindMount || users.length > 0 || projectClaims.some(({ metadata }) => metadata.name === claim),
    );
  return { listing, volumes };
}

function Volumes({ listing, volumes, nowMs }: ReturnType<typeof useProjectVolumes> & { readonly nowMs: number }) {
  const { volume, service, size, backup } = strings.volumeColumns;
  return (
    <Card title={strings.volumes} actions={<a href={linkTo("data")}>{strings.volumeDetails}</a>}>
      <ListingNotices listing={listing} />
      {volumes?.length === 0 && <p>{strings.noVolumes}</p>}
      {volumes?.[0] && (
        <table>
          <TableHead names={[volume, service, size, backup]} />
          <tbody>
            {volumes.map((one) => (
              <tr key={`${one.name} ${one.node}`}>
                <td>
                  <b>{one.claim ?? one.name}</b>
                  {one.hold && <small class="problem">{one.hold.message}</small>}
                </td>
                <td data-name={service}>{one.users.map(({ name }) => name).join(", ") || "–"}</td>
                <td data-name={size}>{one.usedBytes === undefined ? "–" : formatBytes(one.usedBytes)}</td>
                <td data-name={backup}>
                  <RatingBadge {...backupRating(one, nowMs)} />
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </Card>
  );
}

interface VariablesProps {
  readonly apps: readonly App[];
  readonly namespace: string;
  readonly projectVariables: readonly string[];
  readonly editLink: string | undefined;
}

/** Lists only the variables' names. Each service's Environment tab shows and changes the values. */
function Variables({ apps, namespace, projectVariables, editLink }: VariablesProps) {
  const containers = (app: App) => containersOf(app.template);
  const { objectOf } = useConfigObjects(namespace, apps.flatMap(containers).flatMap(sourcesOf));
  const namesOf = (app: App) => containers(app).flatMap((one) => variablesOf(one, objectOf).map(({ name }) => name));
  const renderNames = (names: readonly string[]) => (
    <dd class="mono">{[...new Set(names)].join(", ") || strings.none}</dd>
  );
  return (
    <Card
      title={strings.variables}
      actions={
        editLink && (
          <a class="button" href={editLink}>
            {strings.editVariables}
          </a>
        )
      }
    >
      <dl class="project-variables">
        {projectVariables.length > 0 && (
          <div>
            <dt>{strings.projectVariables}</dt>
            {renderNames(projectVariables)}
          </div>
        )}
        {apps.map((app) => (
          <div key={app.uid}>
            <dt>
              <a href={linkToApp(app, "environment")}>{app.name}</a>
            </dt>
            {renderNames(namesOf(app))}
          </div>
        ))}
      </dl>
    </Card>
  );
}
