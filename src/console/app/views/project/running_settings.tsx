/** The read-only lists of the Settings tab. They are derived from what runs, so they need no saved settings. */

import { objectName } from "../../../../apps/compose/project/names.ts";
import { composeProjectLabel, scheduledForLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import { describeLive } from "../../../../wherry_api/deploy/service_description.ts";
import { Card } from "../../components.tsx";
import { shortImage } from "../../model/apps.ts";
import { scheduleWords } from "../../model/deploy/schedule_words.ts";
import { type Row, Rows } from "../app_settings/rows.tsx";
import { strings } from "../app_settings/strings.ts";
import type { ProjectTabProps } from "./use_project.ts";

type Props = Pick<ProjectTabProps, "project" | "cluster">;

function runningRows({ project, cluster }: Props) {
  const containers = project.apps
    .filter(({ kind }) => !kind.endsWith("Job"))
    .flatMap(({ metadata, replicas, template, pods }) =>
      template.containers.map((one) => ({
        ...one,
        replicas,
        template,
        engine: describeLive({ metadata }, one, pods).engine,
      })),
    );
  const services = containers.filter(({ engine }) => engine === undefined);
  const databases = containers.filter(({ engine }) => engine !== undefined);
  const volumes = containers.flatMap(({ name, volumeMounts = [], template }) =>
    volumeMounts.flatMap((mount) => {
      const claim = template.volumes?.find((one) => one.name === mount.name)?.persistentVolumeClaim?.claimName;
      const place = strings.volumes.keptIn(strings.volumes.volume(claim ?? ""), mount.readOnly === true);
      return claim ? { name: `${mount.mountPath} in ${name}`, detail: place } : [];
    }),
  );
  const schedules = cluster.objects.cronJobs.flatMap(({ metadata: { name, namespace, labels = {} }, spec }) => {
    const service = labels[scheduledForLabel];
    if (namespace !== project.namespace || labels[composeProjectLabel] !== project.name || !service) return [];
    const detail = strings.schedules.when(scheduleWords(spec.schedule, spec.timeZone ?? "UTC"), service);
    return { key: name, name: name.replace(`${service}-`, ""), detail };
  });
  return {
    services: services.map(({ name, replicas }) => ({ name, detail: strings.services.count(replicas) })),
    databases: databases.map(({ name, image = "" }) => ({ name, detail: shortImage(image) })),
    volumes,
    schedules,
  };
}

const cardOf = (title: string, rows: readonly Row[]) =>
  rows.length > 0 && (
    <Card key={title} title={title}>
      <Rows rows={rows} />
    </Card>
  );

/** For a user who cannot change the app. */
export function RunningSettings(props: Props) {
  const rows = runningRows(props);
  const lists = ["services", "databases", "volumes", "schedules"] as const;
  return <>{lists.map((list) => cardOf(strings[list].title, rows[list]))}</>;
}

/** What a Compose app has beside its settings. `scheduled` are the keys of the setting `schedules`. */
export function SetInFiles({ scheduled, ...props }: Props & { readonly scheduled: readonly string[] }) {
  const { databases, volumes, schedules } = runningRows(props);
  const own = schedules.filter(({ key }) => !scheduled.some((one) => objectName(one) === key));
  return <>{cardOf(strings.inFiles, [...databases, ...volumes, ...own])}</>;
}
