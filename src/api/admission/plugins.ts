import type { Clock } from "../../env/clock.ts";
import type { HttpClient } from "../../env/http.ts";
import type { Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { mutatingWebhookConfigurationKind } from "../../kinds/admissionregistration/mutating_webhook_configuration.ts";
import { validatingWebhookConfigurationKind } from "../../kinds/admissionregistration/validating_webhook_configuration.ts";
import { limitRangeKind } from "../../kinds/core/limit_range.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import type { TolerationSeconds } from "../../kinds/core/pod/admission.ts";
import type { ResourceName } from "../../kinds/meta/status_error.ts";
import { ingressClassKind } from "../../kinds/networking/ingress_class.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import { runtimeClassKind } from "../../kinds/node/runtime_class.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import { priorityClassKind } from "../../kinds/scheduling/priority_class.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import type { Authorizer } from "../authorization.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import type { WatchHub } from "../registry/watch/hub.ts";
import { WatchedObjects } from "../registry/watch/watched_objects.ts";
import { ServiceResolver } from "../service_resolver.ts";
import { WebhookClient } from "../webhook_client.ts";
import type { AdmissionPlugin } from "./admission.ts";
import { AppLimits } from "./app_limits.ts";
import { CustomResourceLifecycle } from "./custom_resource_lifecycle.ts";
import { CustomResourceRules } from "./custom_resource_rules.ts";
import { DefaultClass, defaultIngressClassConfig, defaultStorageClassConfig } from "./default_class.ts";
import { ExpressionCheck } from "./expression_check.ts";
import { ForkAdmission } from "./fork_isolation.ts";
import { LimitRanger } from "./limit_ranger.ts";
import type { MatchConditions } from "./match_conditions.ts";
import { MutatingPolicies } from "./mutating_policies.ts";
import { MutatingWebhooks } from "./mutating_webhooks.ts";
import { NamespaceLifecycle } from "./namespace_lifecycle.ts";
import { defaultTolerationSecondsPlugin, taintNewNodes } from "./node_taints.ts";
import { podResizeValidator } from "./pod_resize.ts";
import { PodSecurity } from "./pod_security/pod_security.ts";
import { practiceQuarantineAdmission } from "./practice_quarantine.ts";
import { Priority } from "./priority.ts";
import { runStarter } from "./run_starter.ts";
import { RuntimeClassAdmission } from "./runtime_class.ts";
import { ServiceAccountAdmission } from "./service_account.ts";
import { ClaimFailover, ClaimResize, storageObjectInUseProtection, syncWritesProtection } from "./storage_objects.ts";
import { traefikClientAuth } from "./traefik_client_auth.ts";
import { ValidatingPolicies } from "./validating_policies.ts";
import { ValidatingWebhooks } from "./validating_webhooks.ts";
import { WebhookSource } from "./webhook_source.ts";
import { WebhookInvoker } from "./webhooks.ts";

export interface PluginOptions {
  readonly storage: ObjectStorage;
  /** Delivers the watch events that keep the plugins' caches up to date. */
  readonly hub: WatchHub;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Used to call webhooks. */
  readonly httpClient: HttpClient;
  readonly kinds: KindRegistry;
  /** Backs the `authorizer` variable in CEL expressions. */
  readonly authorizer: Authorizer;
  /** The tolerationSeconds of the not-ready and unreachable tolerations that new pods get. Default: 300 each. */
  readonly tolerationSeconds?: TolerationSeconds | undefined;
}

/**
 * Returns the admission plugins in Kubernetes' order (see DESIGN.md). `extraPlugins` are inserted before the policies
 * and webhooks.
 */
export function standardPlugins(
  options: PluginOptions,
  extraPlugins: readonly AdmissionPlugin[] = [],
): AdmissionPlugin[] {
  const { storage, hub, authorizer } = options;
  const client = new WebhookClient({ ...options, services: new ServiceResolver(storage) });
  const webhookInvoker = new WebhookInvoker({
    ...options,
    client,
    matchConditions: lazyMatchConditions(storage, authorizer),
  });
  const watchObjects = (resource: ResourceName) => new WatchedObjects(storage, hub, resource);
  const storageClasses = watchObjects(storageClassKind);
  const namespaces = watchObjects(namespaceKind);
  return [
    new NamespaceLifecycle(storage),
    new CustomResourceLifecycle(storage),
    new CustomResourceRules(),
    new LimitRanger(watchObjects(limitRangeKind)),
    new AppLimits({ storage, authorizer, namespaces, policies: watchObjects(networkPolicyKind) }),
    runStarter,
    practiceQuarantineAdmission(storage),
    new ServiceAccountAdmission(storage, options.random),
    new PodSecurity(storage, namespaces),
    taintNewNodes,
    new Priority(watchObjects(priorityClassKind)),
    defaultTolerationSecondsPlugin(options.tolerationSeconds),
    new DefaultClass(defaultStorageClassConfig, storageClasses),
    new ForkAdmission({ storage, authorizer, namespaces, storageClasses }),
    storageObjectInUseProtection,
    new ClaimResize(storageClasses),
    new ClaimFailover(storageClasses),
    syncWritesProtection,
    new RuntimeClassAdmission(watchObjects(runtimeClassKind)),
    new DefaultClass(defaultIngressClassConfig, watchObjects(ingressClassKind)),
    podResizeValidator(storage),
    traefikClientAuth(storage),
    ...extraPlugins,
    new ExpressionCheck(options.kinds),
    new MutatingPolicies(options),
    new MutatingWebhooks(new WebhookSource(storage, hub, mutatingWebhookConfigurationKind), webhookInvoker),
    new ValidatingPolicies(options),
    new ValidatingWebhooks(new WebhookSource(storage, hub, validatingWebhookConfigurationKind), webhookInvoker),
  ];
}

/** Returns an evaluator for the matchConditions of webhooks, which loads the CEL library on first use. */
function lazyMatchConditions(storage: ObjectStorage, authorizer: Authorizer): MatchConditions {
  let evaluator: Promise<MatchConditions> | undefined;
  return {
    async matches(conditions, request) {
      evaluator ??= import("./policies/match.ts").then(
        ({ MatchConditionEvaluator }) => new MatchConditionEvaluator(storage, authorizer),
      );
      return (await evaluator).matches(conditions, request);
    },
  };
}
