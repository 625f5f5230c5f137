import type { MutatingWebhook, ValidatingWebhook } from "../../kinds/admissionregistration/webhook.ts";
import type { Kind, KubeObject } from "../../kinds/kind.ts";
import { checkObject } from "../../kinds/machinery/check.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import type { WatchHub } from "../registry/watch/hub.ts";
import { WatchedObjects } from "../registry/watch/watched_objects.ts";

/** A webhook and the name of its configuration. */
export interface ConfiguredWebhook<Webhook = MutatingWebhook | ValidatingWebhook> {
  readonly configuration: string;
  readonly webhook: Webhook;
}

/**
 * Watches either the mutating or the validating webhook configurations, and lists their webhooks. As in Kubernetes, the
 * webhooks are ordered by configuration name.
 */
export class WebhookSource<Webhook extends MutatingWebhook | ValidatingWebhook> {
  readonly #kind: Kind<KubeObject & { webhooks?: Webhook[] | undefined }>;
  readonly #configurations: WatchedObjects;
  #hooks: readonly ConfiguredWebhook<Webhook>[] = [];
  /** The watch's change counter when `#hooks` was built, or -1 before it is first built. */
  #cachedVersion = -1;

  constructor(storage: ObjectStorage, hub: WatchHub, kind: Kind<KubeObject & { webhooks?: Webhook[] | undefined }>) {
    this.#kind = kind;
    this.#configurations = new WatchedObjects(storage, hub, kind);
  }

  ensureLoaded(): Promise<void> | undefined {
    return this.#configurations.ensureLoaded();
  }

  /**
   * Returns all webhooks in call order. The result is cached until a configuration changes. Call `ensureLoaded` first.
   */
  hooks(): readonly ConfiguredWebhook<Webhook>[] {
    const { version } = this.#configurations;
    if (version === this.#cachedVersion) return this.#hooks;
    this.#cachedVersion = version;
    const configurations = [...this.#configurations.byName()].sort(([a], [b]) => (a < b ? -1 : 1));
    this.#hooks = configurations.flatMap(([configuration, object]) =>
      (checkObject(this.#kind, object).object.webhooks ?? []).map((webhook) => ({ configuration, webhook })),
    );
    return this.#hooks;
  }
}
