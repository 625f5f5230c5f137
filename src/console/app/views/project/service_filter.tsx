import { strings } from "./strings.ts";
import type { ProjectDetails } from "./use_project.ts";

/** Narrows a tab to the service that its URL names. The select is omitted if the app has only one service. */
export function serviceFilter(project: ProjectDetails, tab: string, service: string | undefined) {
  const app = project.apps.find(({ name }) => name === service);
  const serviceSelect = project.apps.length > 1 && (
    <select
      aria-label={strings.service}
      value={app?.name ?? ""}
      onChange={({ currentTarget: { value } }) => location.replace(project.linkTo(tab, ...(value ? [value] : [])))}
    >
      <option value="">{strings.allServices}</option>
      {project.apps.map(({ uid, name }) => (
        <option key={uid}>{name}</option>
      ))}
    </select>
  );
  return { apps: app ? [app] : project.apps, selected: app?.name, serviceSelect };
}
