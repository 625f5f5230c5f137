import { wherryCommand } from "../../../../health/diagnosis/command_text.ts";
import { changeEventReason } from "../../../../wherry_api/cluster/event_history.ts";
import { Card, Command } from "../../components.tsx";
import { strings } from "../../strings.ts";
import { Changes } from "./changes.tsx";
import { Events } from "./events.tsx";
import { Revisions } from "./revisions.tsx";
import type { AppTabProps } from "./tab_props.ts";

export function HistoryTab({ app, may, revisions, events, nowMs }: AppTabProps) {
  return (
    <>
      <Revisions app={app} mayRollBack={may.operate} revisions={revisions} nowMs={nowMs} />
      <Changes app={app} events={events} nowMs={nowMs} />
      <Card title={strings.app.events}>
        <Events events={events.filter(({ reason }) => reason !== changeEventReason)} nowMs={nowMs} />
        <Command line={wherryCommand(["events", "--since", "7d"], app.namespace)} />
      </Card>
    </>
  );
}
