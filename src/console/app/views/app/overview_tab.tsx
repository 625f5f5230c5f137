import { podSummary } from "../../../../kinds/core/pod/summary.ts";
import { Age, Card, Stat } from "../../components.tsx";
import { cpuPercentText } from "../../model/metrics/usage.ts";
import { useAppUsage } from "../../pod_usage.ts";
import { strings } from "../../strings.ts";
import { AddressLink, linkToApp, Memory } from "../apps.tsx";
import { RelayMark, useRelayed } from "../relayed.tsx";
import { AttachedResources } from "./attached_resources.tsx";
import { Pods } from "./pods.tsx";
import type { AppTabProps } from "./tab_props.ts";

const { app: texts } = strings;

export function OverviewTab({ app, may, claims, revisions: [latestRevision], nowMs }: AppTabProps) {
  const usage = useAppUsage(app.namespace)(app);
  const relayed = useRelayed(app.namespace);
  const restarts = app.pods.reduce((sum, pod) => sum + (Number.parseInt(`${podSummary(pod).restarts}`, 10) || 0), 0);
  const showsAddDomainLink = may.addDomain && app.ingresses.length === 0 && !app.typeName.endsWith("job");
  return (
    <>
      <dl class="facts">
        <Stat name={texts.podsReady} tone={app.health === "bad" && app.ready < app.wanted ? "bad" : undefined}>
          {app.ready}/{app.wanted}
        </Stat>
        <Stat name={texts.restarts}>{restarts}</Stat>
        {usage && <Stat name={strings.apps.cpu}>{cpuPercentText(usage.cpuMilli)}</Stat>}
        {usage && (
          <Stat name={strings.apps.memory}>
            <Memory {...usage} />
          </Stat>
        )}
        <Stat name={latestRevision ? texts.revision(latestRevision.number) : texts.created}>
          <Age since={latestRevision?.createdAt ?? app.createdAt} nowMs={nowMs} /> {strings.ago}
        </Stat>
      </dl>
      {(app.addresses.length > 0 || showsAddDomainLink) && (
        <Card
          title={texts.addresses}
          actions={showsAddDomainLink && <a href={linkToApp(app, "domains")}>{texts.addDomain}</a>}
        >
          <ul class="addresses">
            {app.addresses.slice(0, 20).map((address) => (
              <li key={address.text}>
                <AddressLink address={address} />
                <RelayMark relayed={relayed} address={address} />
                {address.isInternal && <small>{texts.internalOnly}</small>}
              </li>
            ))}
          </ul>
        </Card>
      )}
      <Pods app={app} nowMs={nowMs} />
      <AttachedResources app={app} claims={claims} />
    </>
  );
}
