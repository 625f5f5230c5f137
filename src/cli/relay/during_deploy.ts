/** Changes the relay's list at the right moments of a deploy. See "A deploy" in server/relay/DESIGN.md. */
import type { DeployResult } from "../../apps/deploy/deploy_app.ts";
import type { DeployEvent } from "../../apps/model/api/context.ts";
import { type Bundle, deploymentIdOf } from "../../apps/model/bundle.ts";
import { domainsOf } from "../../apps/model/objects/exposure.ts";
import { readReleases } from "../../apps/model/releases/ledger.ts";
import { appliedReleases } from "../../apps/model/releases/release.ts";
import type { RelayPlanInput } from "../../apps/plan/facts/plan.ts";
import { entriesOwnedBy } from "../../wherry_api/networking/relay_change.ts";
import type { Cli } from "../cli.ts";
import { showNotices, warningOf } from "../output/events.ts";
import { publishAtRelay, withdrawFromRelay } from "./deploy_relay.ts";
import { changePublished, describeEntries, isEmpty } from "./relay_api.ts";
import { readLiveObjects } from "./standing.ts";

export class RelayDuringDeploy {
  readonly #cli: Cli;
  readonly #input: RelayPlanInput;
  #isApplying = false;
  /** The domains to publish that no running version serves. */
  #newDomains: string[] = [];
  #hasListedNewDomains = false;
  #hasEarlierRelease = false;

  constructor(cli: Cli, input: RelayPlanInput) {
    this.#cli = cli;
    this.#input = input;
  }

  /** True if a failed trial could bring back a release that nobody has published. Valid after `beforeApply`. */
  get needsVerdict(): boolean {
    return this.#hasEarlierRelease && !isEmpty(this.#additions());
  }

  /** What is withdrawn stays closed even if the deploy then fails. */
  async beforeApply(bundle: Bundle): Promise<void> {
    if (this.#isApplying) return;
    this.#isApplying = true;
    await withdrawFromRelay(this.#cli, this.#input);
    const id = deploymentIdOf(bundle);
    const releases = id === undefined ? [] : await readReleases((await this.#cli.session()).api, id);
    this.#hasEarlierRelease = appliedReleases(releases).length > 0;
    // The running release would answer a new domain too, until its pods are replaced and after a rollback.
    if (this.#hasEarlierRelease) return;
    const served = (await readLiveObjects(this.#cli, this.#input.change.owner)).flatMap(domainsOf);
    this.#newDomains = this.#additions().domains.filter((domain) => !served.includes(domain));
  }

  /**
   * Lists the new domains before their Ingress exists, so that the first request for a certificate uses the relay. The
   * app must exist by then, or the leader would take them off the list again.
   */
  async onEvent(event: DeployEvent): Promise<void> {
    if (event.type !== "object" || event.object.kind !== "Service" || event.action === "deleted") return;
    if (this.#hasListedNewDomains || this.#newDomains.length === 0) return;
    this.#hasListedNewDomains = true;
    const change = { owner: this.#input.change.owner, add: { domains: this.#newDomains, ports: [] } };
    // `finish` repeats this, and reports a failure.
    await changePublished(this.#cli, change).catch(() => undefined);
  }

  /** `result` is undefined if the deploy has thrown. A failed deploy publishes nothing. */
  async finish(result: DeployResult | undefined): Promise<void> {
    if (result?.isOk && result.conclusion?.outcome !== "failed") return publishAtRelay(this.#cli, this.#input);
    const additions = this.#additions();
    if (!this.#isApplying || isEmpty(additions)) return;
    if (this.#hasListedNewDomains) {
      const withdraw = { domains: this.#newDomains, ports: [] };
      await changePublished(this.#cli, { owner: this.#input.change.owner, withdraw });
    }
    await showNotices(
      this.#cli,
      warningOf`NotPublished: the relay does not pass ${describeEntries(additions)}, because the deploy has failed. Give --relay again with the next deploy`,
    );
  }

  #additions() {
    const { published, change } = this.#input;
    const listed = entriesOwnedBy(published, change.owner);
    return {
      domains: change.add.domains.filter((domain) => !listed.domains.includes(domain)),
      ports: change.add.ports.filter((port) => !listed.ports.includes(port)),
    };
  }
}
