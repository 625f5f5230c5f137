import type { Client } from "../client/client.ts";
import { Informer } from "../client/informer.ts";
import { abortedWith } from "../env/abort.ts";
import type { Clock } from "../env/clock.ts";
import type { Log } from "../env/log.ts";
import type { Random } from "../env/random.ts";
import { type Secret, secretKind } from "../kinds/core/secret.ts";
import type { Observed } from "../kinds/kind.ts";

export interface SecretOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

interface Followed {
  readonly secrets: Informer<Secret>;
  readonly ending: AbortController;
  isWanted: boolean;
}

/** Only the Secrets that somebody asks for are kept: a cluster has many more, and they are nobody's business here. */
export class NamedSecrets {
  readonly #options: SecretOptions;
  readonly #changed: () => void;
  readonly #signal: AbortSignal;
  readonly #followed = new Map<string, Followed>();

  constructor(options: SecretOptions, changed: () => void, signal: AbortSignal) {
    this.#options = options;
    this.#changed = changed;
    this.#signal = signal;
  }

  /** Undefined when there is none, and until it is known: then `changed` is called. */
  get(namespace: string, name: string): Observed<Secret> | undefined {
    const key = `${namespace}/${name}`;
    const followed = this.#followed.get(key) ?? this.#follow(key, namespace, name);
    followed.isWanted = true;
    return followed.secrets.get(namespace, name);
  }

  /** Those that nobody has asked for since the last call are followed no longer. */
  forgetOthers(): void {
    for (const [key, followed] of this.#followed) {
      if (!followed.isWanted) {
        followed.ending.abort();
        this.#followed.delete(key);
      }
      followed.isWanted = false;
    }
  }

  /** Resolves when all that were asked for are known. */
  async synced(): Promise<void> {
    await Promise.all([...this.#followed.values()].map(({ secrets }) => secrets.synced));
  }

  #follow(key: string, namespace: string, name: string): Followed {
    const select = { namespace, fieldSelector: `metadata.name=${name}` };
    const secrets = new Informer(secretKind, { ...this.#options, select });
    const changed = () => this.#changed();
    secrets.on({ add: changed, update: changed, delete: changed });
    const followed = { secrets, ending: abortedWith(this.#signal), isWanted: true };
    this.#followed.set(key, followed);
    secrets.run(followed.ending.signal).catch(() => undefined);
    return followed;
  }
}
