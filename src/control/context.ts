import type { Client } from "../client/client.ts";
import type { ControllerMetrics } from "../client/controller_meters.ts";
import { EventRecorder } from "../client/events.ts";
import type { Informers } from "../client/informers.ts";
import type { Clock } from "../env/clock.ts";
import type { Log } from "../env/log.ts";
import type { Random } from "../env/random.ts";
import type { Namespace } from "../kinds/core/namespace.ts";
import type { PersistentVolumeClaim } from "../kinds/core/persistent_volume_claim.ts";
import type { AnyKind, Observed } from "../kinds/kind.ts";

/** The dependencies that every controller receives. All controllers share the informers. */
export interface ControlContext {
  readonly client: Client;
  readonly informers: Informers;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Default: "cluster.local". */
  readonly clusterDomain?: string | undefined;
  readonly controllerMetrics?: ControllerMetrics | undefined;
  readonly deletionHooks?: DeletionHooks | undefined;
}

/**
 * Hooks that save objects before they are deleted, so that `wherry undelete` can restore them. If a hook throws,
 * nothing is removed and the hook is retried.
 */
export interface DeletionHooks {
  /** Saves a namespace and its objects of the given kinds. */
  saveNamespace(namespace: Observed<Namespace>, kinds: readonly AnyKind[]): Promise<void>;
  /** Saves a PersistentVolumeClaim. */
  saveClaim(claim: Observed<PersistentVolumeClaim>): Promise<void>;
}

export function eventRecorder(context: ControlContext, component: string): EventRecorder {
  return new EventRecorder({ ...context, component });
}

/** Starts a controller. Resolves when the controller has stopped after `signal` is aborted. */
export type StartController = (context: ControlContext, signal: AbortSignal) => Promise<void>;
