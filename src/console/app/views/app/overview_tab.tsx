import { Card } from "../../components.tsx";
import { strings } from "../../strings.ts";
import { Addresses } from "../apps.tsx";
import { AttachedResources } from "../attached_resources.tsx";
import { Pods } from "./pods.tsx";
import type { AppTabProps } from "./tab_props.ts";

export function OverviewTab({ app, claims, nowMs }: AppTabProps) {
  return (
    <>
      {app.addresses.length > 0 && (
        <Card title={strings.app.reached}>
          <Addresses app={app} />
        </Card>
      )}
      {app.pods.length > 0 && (
        <Card title={strings.app.pods}>
          <Pods app={app} nowMs={nowMs} />
        </Card>
      )}
      <AttachedResources app={app} claims={claims} nowMs={nowMs} />
    </>
  );
}
