import { useState } from "preact/hooks";
import { domainsOf } from "../../model/settings/domains.ts";
import { AccessCard } from "../app_settings/access.tsx";
import { DomainOptions } from "../app_settings/options.tsx";
import { ForkLogin } from "../forks/fork_login.tsx";
import { AddDomain } from "../settings/add_domain.tsx";
import { routesOf, useTlsSecrets } from "../settings/certificates.tsx";
import { DomainsCard } from "../settings/domains_tab.tsx";
import { SaveBar } from "../settings/form_parts.tsx";
import { EditElsewhere } from "./edit_elsewhere.tsx";
import { strings } from "./strings.ts";
import { DriftNotice, UndeployedNotice } from "./undeployed_notice.tsx";
import type { ProjectTabProps } from "./use_project.ts";
import { isDomainSetting, useSettingsForm } from "./use_settings_form.ts";

export function DomainsTab(props: ProjectTabProps) {
  const { project, nowMs } = props;
  const { namespace, apps, may } = project;
  const { editor, undeployed, review, saveBar } = useSettingsForm(project, nowMs);
  if (review) return review;
  // A fork's saved settings have the original's domains and passwords.
  if (project.isFork)
    return (
      <DomainsCard namespace={namespace} apps={apps} hasSettings={false} canEdit={false} nowMs={nowMs}>
        <ForkLogin namespace={namespace} mayRead={may.readSecrets} />
      </DomainsCard>
    );
  return (
    <>
      {undeployed.some(isDomainSetting) && <UndeployedNotice project={project} />}
      <DriftNotice text={project.routeDrift} />
      <DomainsCard
        namespace={namespace}
        apps={apps}
        hasSettings={project.origin === "compose"}
        canEdit={may.operate === true}
        editor={project.isEditable ? editor : undefined}
        nowMs={nowMs}
      >
        <EditElsewhere
          project={project}
          tab="domains"
          apps={apps.filter(({ typeName }) => !typeName.endsWith("job"))}
        />
      </DomainsCard>
      {project.isEditable && (
        <>
          <AccessCard editor={editor} served={domainsOf(routesOf(apps)).map(({ host }) => host)} />
          <DomainOptions editor={editor} />
        </>
      )}
      {project.origin === "compose" && may.operate && may.readSecrets && <OwnCertificate {...props} />}
      <SaveBar {...saveBar} save={() => saveBar.save()} />
    </>
  );
}

/** The settings cannot hold a certificate, so such a domain is a route of its own, which deploys leave alone. */
function OwnCertificate({ project, cluster }: ProjectTabProps) {
  const secrets = useTlsSecrets(project.namespace);
  const services = project.apps.filter(({ typeName }) => !typeName.endsWith("job"));
  const [name, setName] = useState((services.find(({ ingresses }) => ingresses.length > 0) ?? services[0])?.name);
  const app = services.find((one) => one.name === name);
  if (app === undefined) return null;
  return (
    <AddDomain
      isOnlyForOwnCertificate
      app={app}
      cluster={cluster}
      secretNames={secrets.items.map(({ metadata }) => metadata.name ?? "")}
    >
      <label class="bar">
        {strings.service}
        <select value={name} onChange={({ currentTarget }) => setName(currentTarget.value)}>
          {services.map((one) => (
            <option key={one.uid}>{one.name}</option>
          ))}
        </select>
      </label>
    </AddDomain>
  );
}
