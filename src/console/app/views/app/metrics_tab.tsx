import { plotMarkersOf } from "../../model/plot_markers.ts";
import { LoadCard } from "../load.tsx";
import type { AppTabProps } from "./tab_props.ts";

export function MetricsTab({ app, revisions, events, nowMs }: AppTabProps) {
  return <LoadCard app={app} marks={plotMarkersOf(revisions, events)} nowMs={nowMs} />;
}
