import { useState } from "preact/hooks";
import { Card } from "../../components.tsx";
import { AddressFields } from "../deploy/domain_fields.tsx";
import { AddDomain } from "../settings/add_domain.tsx";
import { useTlsSecrets } from "../settings/certificates.tsx";
import { DomainsCard } from "../settings/domains_tab.tsx";
import { SaveBar } from "../settings/form_parts.tsx";
import { EditElsewhere } from "./edit_elsewhere.tsx";
import { strings } from "./strings.ts";
import { useEdit } from "./use_edit.tsx";
import type { ProjectTabProps } from "./use_project.ts";
import { useSettingsForm } from "./use_settings_form.ts";

const { domains: texts } = strings;

export function DomainsTab(props: ProjectTabProps) {
  const { project, nowMs } = props;
  const { namespace, apps, may } = project;
  const { settings, fieldProps, unsavedCount, discard } = useSettingsForm(project);
  const { showPreview, review, action } = useEdit(project, nowMs, discard);
  if (review) return review;
  return (
    <>
      <DomainsCard
        namespace={namespace}
        apps={apps}
        hasSettings={project.origin === "compose"}
        canEdit={may.operate === true}
        nowMs={nowMs}
      >
        <EditElsewhere
          project={project}
          tab="domains"
          apps={apps.filter(({ typeName }) => !typeName.endsWith("job"))}
        />
      </DomainsCard>
      {project.isEditable && (
        <div>
          <Card title={settings.before.host ? texts.edit : texts.add}>
            <AddressFields {...fieldProps} isExpanded={settings.before.host !== ""} />
          </Card>
          <SaveBar
            {...{ unsavedCount, action, discard }}
            saveLabel={strings.preview}
            save={() => showPreview({ settings })}
          />
        </div>
      )}
      {project.origin === "compose" && may.operate && may.readSecrets && <OwnCertificate {...props} />}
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
