import { Card, Command } from "../../components.tsx";
import { strings } from "../../strings.ts";
import { History } from "../history.tsx";
import { Revisions } from "../revisions.tsx";
import type { AppTabProps } from "./tab_props.ts";

export function HistoryTab({ app, revisions, events, nowMs }: AppTabProps) {
  return (
    <>
      <Revisions app={app} revisions={revisions} nowMs={nowMs} />
      <Card title={strings.app.events}>
        <History events={events} nowMs={nowMs} />
        <Command line={`wherry events -n ${app.namespace} --since 7d`} />
      </Card>
    </>
  );
}
