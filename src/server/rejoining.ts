/**
 * Restarts a server within the same process when it must rejoin its cluster. A member whose disk was rolled back must
 * not continue under its old member ID (store/DESIGN.md). Its store therefore stops, and the next start joins the
 * cluster as a new member.
 */
import { RejoinRequiredError } from "../store/membership/members_file.ts";
import { Lifecycle } from "./lifecycle.ts";
import type { Server } from "./running_server.ts";
import type { ServerEnv } from "./server_env.ts";

/** Starts the server's components, and restarts them whenever the store has lost its membership. */
export async function startWithAutoRejoin(
  env: ServerEnv,
  startComponents: (env: ServerEnv, lifecycle: Lifecycle) => Promise<Server>,
): Promise<Server> {
  const ready = Promise.withResolvers<void>();
  ready.promise.catch(() => undefined);
  let lifecycle: Lifecycle;
  let isStopped = false;

  const start = async (): Promise<Server> => {
    const attemptLifecycle = new Lifecycle(env);
    lifecycle = attemptLifecycle;
    const membershipLost = Promise.withResolvers<void>();
    let hasLostMembership = false;
    const onFailure = (error: Error) => {
      if (!(error instanceof RejoinRequiredError)) return env.onFatalError(error);
      hasLostMembership = true;
      membershipLost.resolve();
    };
    const restart = async () => {
      await attemptLifecycle.stop();
      if (isStopped) return undefined;
      env.log.warn("restarting this server to rejoin the cluster as a new member; pods keep running");
      return start();
    };
    let server: Server;
    try {
      server = await startComponents({ ...env, onFatalError: onFailure }, attemptLifecycle);
    } catch (error) {
      const restartedServer = hasLostMembership
        ? await restart()
        : await attemptLifecycle.stop().catch(() => undefined);
      if (restartedServer === undefined) throw error;
      return restartedServer;
    }
    // If `stop` was called during startup, it stopped only the components that had started by then. Stop the remaining
    // components now.
    if (isStopped) await attemptLifecycle.stop();
    server.ready.then(ready.resolve, (error: unknown) => hasLostMembership || ready.reject(error));
    membershipLost.promise.then(restart).then(
      (restartedServer) => {
        current = restartedServer ?? current;
      },
      (error: unknown) => isStopped || env.onFatalError(error instanceof Error ? error : new Error(String(error))),
    );
    return server;
  };

  let current = await start();
  return {
    url: current.url,
    ready: ready.promise,
    get client() {
      return current.client;
    },
    stop() {
      isStopped = true;
      return lifecycle.stop();
    },
  };
}
