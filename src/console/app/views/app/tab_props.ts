import type { Event } from "../../../../kinds/core/event_versions.ts";
import type { PersistentVolumeClaim } from "../../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import type { Cluster } from "../../cluster.ts";
import type { App } from "../../model/apps.ts";
import type { Revision } from "../../model/revisions.ts";
import type { Permissions } from "../project/use_project.ts";

/** What every tab of an app's page receives. */
export interface AppTabProps {
  readonly app: App;
  readonly may: Permissions;
  readonly cluster: Cluster;
  readonly nowMs: number;
  /** The app's events, newest first. */
  readonly events: readonly Observed<Event>[];
  /** The app's revisions, newest first. */
  readonly revisions: readonly Revision[];
  /** All PVCs in the app's namespace. */
  readonly claims: readonly Observed<PersistentVolumeClaim>[];
}
