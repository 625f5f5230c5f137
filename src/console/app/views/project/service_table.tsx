import { formatBytes } from "../../../../lib/byte_size.ts";
import { AppStatus } from "../../components.tsx";
import type { App } from "../../model/apps.ts";
import { cpuPercentText, type Usage } from "../../model/metrics/usage.ts";
import { type OriginCandidates, originOf } from "../../model/origins.ts";
import { strings } from "../../strings.ts";
import { Badge } from "../../ui/index.ts";
import { AddressLink, linkToApp, reasonOf } from "../apps.tsx";

const { apps: texts } = strings;

interface AppTableProps {
  readonly apps: readonly App[];
  readonly origins: OriginCandidates;
  readonly usageOf: (app: App) => Usage | undefined;
  readonly nameTitle?: string;
}

export function AppTable({ apps, origins, usageOf, nameTitle = texts.name }: AppTableProps) {
  return (
    <table class="apps">
      <thead>
        <tr>
          {[nameTitle, strings.app.status, texts.address, texts.cpu, texts.memory].map((name, index) => (
            <th key={name} class={index > 2 ? "number" : undefined}>
              {name}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {apps.map((app) => (
          <Row key={app.uid} app={app} usage={usageOf(app)} isOrphan={originOf(origins, app).isOrphan} />
        ))}
      </tbody>
    </table>
  );
}

interface RowProps {
  readonly app: App;
  readonly usage: Usage | undefined;
  /** True if the app was removed from the deployed files but still exists in the cluster. */
  readonly isOrphan: boolean;
}

function Row({ app, usage, isOrphan }: RowProps) {
  return (
    <tr>
      <td>
        <a href={linkToApp(app)}>{app.name}</a> {isOrphan && <Badge tone="warning">{texts.removedFromFile}</Badge>}
        <small>{app.images.join(", ")}</small>
      </td>
      <td>
        <AppStatus app={app} /> {app.wanted > 0 && <span class="quiet">{`${app.ready}/${app.wanted}`}</span>}
        {app.status.reason && <small class="reason">{reasonOf(app)}</small>}
      </td>
      <td>
        {app.addresses.slice(0, app.addresses[1]?.isInternal ? 1 : 2).map((address) => (
          <AddressLink key={address.text} address={address} />
        ))}
      </td>
      <td class="number">{usage && cpuPercentText(usage.cpuMilli)}</td>
      <td class="number">{usage && formatBytes(usage.memoryBytes)}</td>
    </tr>
  );
}
