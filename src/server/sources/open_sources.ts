/**
 * Sets up the API routes for Git sources, and the poller that runs on the leader. A Git source is a repository that
 * Wherry polls and deploys from. The route handlers and the poller are imported on first use.
 */

import { withKeptRights } from "../../api/rbac/kept_rights.ts";
import type { StatusReporters } from "../../apps/sources/commit_status/reporters.ts";
import type { SourceContext } from "../../apps/sources/definition/context.ts";
import { sourceSecretListOptions } from "../../apps/sources/definition/source_secrets.ts";
import type { Poller } from "../../apps/sources/poller.ts";
import type { WebhookReceiver } from "../../apps/sources/webhooks/receiver.ts";
import { Client } from "../../client/client.ts";
import { Informer } from "../../client/informer.ts";
import { describeError } from "../../env/log.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { CallerRoute } from "../api/caller_routes.ts";
import type { IdentityClientFactory } from "../api/identity_client.ts";
import { componentIdentity, inProcessTransport } from "../api/in_process_transport.ts";
import type { Builds } from "../builds/open_builds.ts";
import { runWhileLeader } from "../leadership.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import { readPollTimesOperation, readSourceBuildLogOperation } from "../rpc/server_operations.ts";
import type { ServerEnv } from "../server_env.ts";
import type { ReceiveWebhook } from "./webhook_handler.ts";

export interface Sources {
  readonly routes: readonly CallerRoute[];
  readonly receiveWebhook?: ReceiveWebhook;
  /** Polls the repositories whenever this server is the leader. */
  start(clientAs: IdentityClientFactory): void;
}

export function openSources(
  api: ApiServer,
  datastore: Datastore,
  rpc: Rpc,
  { expectBuild }: Builds,
  env: ServerEnv,
  lifecycle: Lifecycle,
): Sources {
  const { loadGit, clock, random, httpClient } = env;
  if (loadGit === undefined) return { routes: [], start: () => {} };
  const log = env.log.with({ area: "sources" });
  const identity = componentIdentity("system:wherry", "system:masters");
  let clientFactory: IdentityClientFactory | undefined;
  // Runs when a source is removed. Marks the source's apps as manually managed. If the source deployed plain Kubernetes
  // manifests, also deletes their release history.
  const detachApps = async (sourceName: string) => {
    const store = await import("../../apps/model/record/store.ts");
    const { deleteSourceReleases } = await import("../../apps/model/releases/content.ts");
    if (clientFactory === undefined) return;
    await deleteSourceReleases(clientFactory(identity), sourceName);
    await store.detachRecordsFromSource(clientFactory(identity), sourceName);
  };
  let sharedContext: Promise<Omit<SourceContext, "clientAs">> | undefined;
  const loadContext = () => {
    sharedContext ??= import("../../apps/sources/definition/stored_source.ts").then(async ({ deriveSigningKey }) => ({
      git: await loadGit(),
      clock,
      random,
      log,
      client: api.admin,
      signingKey: deriveSigningKey(api.ca.privateKeyPem),
      inputReader: env.readDeployInput,
      expectBuild,
      detachApps,
      isAllowed: (user, permission) => api.core.authorizer.decide({ identity: user, ...permission }).allowed,
      keepRights: (user, namespace) => withKeptRights(api.core.authorizer, clock, user, namespace),
    }));
    return sharedContext;
  };
  let poller: Poller | undefined;
  rpc.handlers.handle(readPollTimesOperation, async () => {
    if (poller === undefined) throw new StatusError(404, "NotFound", "this server does not poll Git sources");
    return poller.lastPollTimes();
  });
  rpc.handlers.handle(readSourceBuildLogOperation, async ({ uid, ...position }) => {
    if (poller === undefined) throw new StatusError(404, "NotFound", "this server does not poll Git sources");
    return poller.buildLog(uid, position);
  });

  const runPoller = async (clientAs: IdentityClientFactory, term: number, signal: AbortSignal) => {
    const client = new Client(inProcessTransport(api.core, identity, "wherry", term));
    // Each Git source is stored in a Secret.
    const secrets = new Informer(secretKind, { client, clock, random, log, select: sourceSecretListOptions });
    let reporters: StatusReporters | undefined;
    const loadPoller = async () => {
      const { StatusReporters } = await import("../../apps/sources/commit_status/reporters.ts");
      reporters = new StatusReporters({ ...(await loadContext()), client, httpClient }, signal);
      const { Poller } = await import("../../apps/sources/poller.ts");
      const asUser: SourceContext["clientAs"] = (user, stop) =>
        clientAs(user, { userAgent: "wherry-source", signal: stop });
      poller = new Poller({ ...(await loadContext()), client, clientAs: asUser }, signal);
    };
    let loading: Promise<void> | undefined;
    const onSecretsChanged = () => {
      loading ??= loadPoller().catch((error) =>
        log.error("cannot start polling Git sources", { error: describeError(error) }),
      );
      void loading.then(() => {
        poller?.update(secrets.list());
        reporters?.update(secrets.list());
      });
    };
    secrets.on({ add: onSecretsChanged, update: onSecretsChanged, delete: onSecretsChanged });
    await secrets.run(signal);
    await loading;
    await poller?.stopped();
    await reporters?.stopped();
    poller = undefined;
  };

  const handle: CallerRoute["handle"] = async (request, caller) => {
    const { serveSources } = await import("./source_routes.ts");
    const options = { ...env, api, rpc, localPoller: () => poller };
    return serveSources(
      { ...options, context: { ...(await loadContext()), clientAs: () => caller.api } },
      request,
      caller,
    );
  };
  const handleProviderSettings: CallerRoute["handle"] = async (request, caller) => {
    const { serveProviderSettings } = await import("./provider_routes.ts");
    return serveProviderSettings({ ...(await loadContext()), clientAs: () => caller.api, httpClient }, request, caller);
  };
  const handleTemplates: CallerRoute["handle"] = async (request, caller) =>
    (await import("./template_routes.ts")).serveTemplates(await loadContext(), request, caller);
  const templatePaths = [
    "/wherry/v1/templates",
    "/wherry/v1/template-repositories",
    "/wherry/v1/template-repositories/:name",
    "/wherry/v1/template-repositories/:name/refresh",
  ];
  let receiver: Promise<WebhookReceiver> | undefined;
  const receiveWebhook: ReceiveWebhook = async (request) => {
    receiver ??= import("../../apps/sources/webhooks/receiver.ts").then(
      async ({ WebhookReceiver }) => new WebhookReceiver(await loadContext()),
    );
    return (await receiver).receive(request);
  };
  const paths = [
    "/wherry/v1/sources",
    "/wherry/v1/sources/:name",
    "/wherry/v1/sources/:name/:action",
    "/wherry/v1/source-inspection",
  ];
  return {
    routes: [
      { path: "/wherry/v1/sources/:name/webhook", handle: handleProviderSettings },
      { path: "/wherry/v1/sources/:name/commit-status", handle: handleProviderSettings },
      { path: "/wherry/v1/sources/:name/previews", handle: handleProviderSettings },
      ...paths.map((path) => ({ path, handle })),
      ...templatePaths.map((path) => ({ path, handle: handleTemplates })),
    ],
    receiveWebhook,
    start: (clientAs) => {
      clientFactory = clientAs;
      lifecycle.trackTask(
        "git sources",
        runWhileLeader(datastore.store, lifecycle.stopSignal, (term, signal) => runPoller(clientAs, term, signal)),
      );
    },
  };
}
