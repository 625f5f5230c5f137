import type { PersistentVolumeClaim } from "../../../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../../../wherry_api/deploy/compose_label.ts";
import { Card } from "../../components.tsx";
import { linkTo, useLiveObjects } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import { originOf } from "../../model/origins.ts";
import { pathOf } from "../../model/paths.ts";
import { type Project, projectsOf } from "../../model/projects.ts";
import { sourcesOf, variablesOf } from "../../model/settings/environment.ts";
import { containersOf } from "../../model/settings/workload.ts";
import { usesVolume } from "../../model/volumes.ts";
import { useOrigins } from "../../origins.ts";
import { useAppUsage } from "../../pod_usage.ts";
import { strings as sharedStrings } from "../../strings.ts";
import { Empty } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { AddressLink, AppTable, linkToApp } from "../apps.tsx";
import { ListingNotices, useVolumes, VolumeTable } from "../data/volumes.tsx";
import { Releases } from "../releases/releases.tsx";
import { useReleases } from "../releases/use_releases.ts";
import { useConfigObjects } from "../settings/config_objects.ts";
import { Commits, SourceLine, StateNotice } from "../sources/source_parts.tsx";
import { ProjectHeader } from "./project_header.tsx";
import { useLegacyFilesId, useSavedFiles } from "./saved_files.tsx";
import { strings } from "./strings.ts";

/** The page #/project/NAMESPACE/NAME. */
export function ProjectPage({ cluster, nowMs, routeParams: [namespace, name] }: ViewProps) {
  const project = projectsOf(cluster.apps).find(({ key }) => key === `${namespace}/${name}`);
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
  const addresses = apps.flatMap((app) => app.addresses.filter(({ isInternal }) => !isInternal));
  const variables = sources.flatMap((source) => source.variables).concat(savedFiles.files?.variables ?? []);
  return (
    <>
      <ProjectHeader
        project={project}
        composeName={isCompose ? (soleRecordId?.name ?? project.name) : undefined}
        cronJobs={cluster.objects.cronJobs}
        sources={sources}
        savedFiles={savedFiles.files}
        isLoaded={isLoaded}
      />
      <section class="card project">
        <div class="project-header">
          <h2>{strings.services}</h2>
        </div>
        <AppTable apps={apps} origins={origins} usageOf={useAppUsage(namespace)} />
      </section>
      <Card title={strings.source}>
        {sources.map((source) => (
          <div key={source.name}>
            <SourceLine source={source} />
            <StateNotice source={source} />
          </div>
        ))}
        {sources.length === 0 && isLoaded && <p>{savedFiles.files ? strings.filesSaved : strings.filesNotSaved}</p>}
      </Card>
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
      <Card title={strings.domains}>
        <p>
          {addresses.length === 0 && strings.noDomains}
          {addresses.map((address) => (
            <AddressLink key={address.text} address={address} />
          ))}
        </p>
        <TabLinks
          title={strings.addDomain}
          apps={apps.filter(({ typeName }) => !typeName.endsWith("job"))}
          tab="domains"
        />
      </Card>
      <Volumes project={project} nowMs={nowMs} />
      <Variables apps={apps} namespace={namespace} projectVariables={variables} />
    </>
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

function Volumes({ project: { namespace, name, apps }, nowMs }: ProjectProps) {
  const listing = useVolumes(namespace);
  const claims = useLiveObjects<Observed<PersistentVolumeClaim>>(
    pathOf("v1", "persistentvolumeclaims", namespace),
  ).items;
  // Include all PVCs with the project's label, because the volume of a removed service still holds data.
  const projectClaims = claims.filter(({ metadata }) => metadata.labels?.[composeProjectLabel] === name);
  const volumes = listing.value?.items.filter(
    (volume) =>
      projectClaims.some(({ metadata }) => metadata.name === volume.claim) ||
      apps.some((app) => usesVolume(app, volume, claims)),
  );
  return (
    <Card title={strings.volumes} actions={<a href={linkTo("data", "backups")}>{strings.backups}</a>}>
      <ListingNotices listing={listing} />
      {volumes?.length === 0 && <p>{strings.noVolumes}</p>}
      {volumes?.[0] && (
        <VolumeTable
          volumes={volumes}
          appsOf={(volume) => apps.filter((app) => usesVolume(app, volume, claims))}
          emptyText={strings.noVolumes}
          nowMs={nowMs}
        />
      )}
    </Card>
  );
}

interface VariablesProps {
  readonly apps: readonly App[];
  readonly namespace: string;
  readonly projectVariables: readonly string[];
}

/** Lists only the variables' names. Each service's Environment tab shows and changes the values. */
function Variables({ apps, namespace, projectVariables }: VariablesProps) {
  const containers = (app: App) => containersOf(app.template);
  const { objectOf } = useConfigObjects(namespace, apps.flatMap(containers).flatMap(sourcesOf));
  const namesOf = (app: App) => containers(app).flatMap((one) => variablesOf(one, objectOf).map(({ name }) => name));
  const renderNames = (names: readonly string[]) => (
    <dd class="mono">{[...new Set(names)].join(", ") || strings.none}</dd>
  );
  return (
    <Card title={strings.variables}>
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
