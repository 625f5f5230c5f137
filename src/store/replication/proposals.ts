import { InFlightMap } from "../../lib/in_flight_map.ts";
import type { Outcome } from "../mvcc/state_machine.ts";
import { StoreError } from "../store.ts";
import type { ForwardedProposal } from "./peer_message.ts";

/** A command on its way into the log, and who waits for it. */
export interface Proposal {
  readonly number: number;
  readonly data: Uint8Array;
  /** It changes the members. */
  readonly change: boolean;
  /** On the monotonic clock: nobody waits any longer than that. */
  readonly deadlineMs: number;
  /** The term for which a leader has it, 0: nobody has. */
  term: number;
  /** What it is called between this member and the leader that it was handed to: another name for each time. */
  offer?: number;
  readonly resolve: (outcome: Outcome) => void;
  readonly reject: (error: StoreError) => void;
}

/**
 * What became of the proposals of this run. A proposal is handed to the leader of one term, who may append it in that term only.
 * The log's terms never fall: once an entry of a later term is applied, a proposal that was not applied before is in no log that
 * counts, and may be handed out again. So a change of leader costs a client time, not certainty.
 */
export class Proposals {
  readonly #all = new InFlightMap<Proposal>();
  readonly #unplaced = new Set<Proposal>();
  #lowestTerm = Number.POSITIVE_INFINITY;
  #nextOffer = 1;

  get size(): number {
    return this.#all.size;
  }

  get hasUnplaced(): boolean {
    return this.#unplaced.size > 0;
  }

  add(proposal: Proposal): void {
    this.#all.add(proposal.number, proposal);
    if (proposal.term === 0) this.#unplaced.add(proposal);
    else this.#lowestTerm = Math.min(this.#lowestTerm, proposal.term);
  }

  /** Those that nobody has, oldest first; each is `place`d or given back by `returned`. */
  takeUnplaced(): Proposal[] {
    const taken = [...this.#unplaced].sort((a, b) => a.number - b.number);
    this.#unplaced.clear();
    return taken;
  }

  placed(proposal: Proposal, term: number): void {
    proposal.term = term;
    this.#lowestTerm = Math.min(this.#lowestTerm, term);
  }

  /** They are about to be handed to another member. */
  offered(proposals: readonly Proposal[]): ForwardedProposal[] {
    return proposals.map((proposal) => {
      proposal.offer = this.#nextOffer++;
      return asOffered(proposal);
    });
  }

  /** Who was to have it in `term` does not: it certainly is in no log, unless it was given to somebody else since. */
  returned(number: number, term = 0): void {
    const proposal = this.#all.get(number);
    if (proposal === undefined || proposal.term !== term) return;
    proposal.term = 0;
    this.#unplaced.add(proposal);
  }

  /** As `returned`, for good. */
  refused(number: number, error: StoreError, term = 0): void {
    if (this.#all.get(number)?.term === term) this.#take(number)?.reject(error);
  }

  /** The leader of `term` says that it has not taken this offer, and it never will. `error`: nor another one. */
  notTaken(offer: number, error: StoreError | undefined, term: number): void {
    const proposal = this.#all.list().find((one) => one.offer === offer);
    if (proposal === undefined) return;
    if (error === undefined) this.returned(proposal.number, term);
    else this.refused(proposal.number, error, term);
  }

  /** Those that the leader of `term` has, or has not got: they are sent again, as the same offers. */
  sentFor(term: number): ForwardedProposal[] {
    return this.#all
      .list()
      .filter((proposal) => proposal.term === term)
      .map(asOffered);
  }

  applied(number: number, outcome: Outcome): void {
    this.#take(number)?.resolve(outcome);
  }

  /** An entry of `term` was applied. */
  termApplied(term: number): void {
    if (term <= this.#lowestTerm) return;
    this.#lowestTerm = Number.POSITIVE_INFINITY;
    for (const proposal of this.#all.list()) {
      if (proposal.term === 0) continue;
      if (proposal.term < term) this.returned(proposal.number, proposal.term);
      else this.#lowestTerm = Math.min(this.#lowestTerm, proposal.term);
    }
  }

  /** A peer's snapshot has taken the place of entries up to `term`: what was in them is not to be told. */
  skipped(term: number): void {
    for (const { number, term: placed } of this.#all.list())
      if (placed > 0 && placed <= term)
        this.#take(number)?.reject(
          new StoreError("Unavailable", "This member fell behind: it is unknown whether the request was applied"),
        );
  }

  expire(nowMs: number): void {
    for (const { number, deadlineMs, term } of this.#all.list()) {
      if (deadlineMs > nowMs) continue;
      const error =
        term === 0
          ? new StoreError("Unavailable", "There is no leader: nothing was changed, try again")
          : new StoreError("Unavailable", "The request timed out: it is unknown whether it was applied");
      this.#take(number)?.reject(error);
    }
  }

  rejectAll(reason: StoreError): void {
    for (const { number, term } of this.#all.list())
      this.#take(number)?.reject(
        term === 0
          ? reason
          : new StoreError("Unavailable", `${reason.message} (it is unknown whether this request was applied)`, {
              cause: reason,
            }),
      );
  }

  #take(number: number): Proposal | undefined {
    const proposal = this.#all.get(number);
    if (proposal === undefined) return undefined;
    this.#all.delete(number);
    this.#unplaced.delete(proposal);
    return proposal;
  }
}

function asOffered({ offer = 0, change, data }: Proposal): ForwardedProposal {
  return { number: offer, change, data };
}

/** How many of each run's offers a leader remembers: far more than are on their way at a time. */
const rememberedOffers = 20_000;

/** Why an offer was not taken; `error` absent: it may be taken as another one. */
export interface Rejection {
  readonly error: StoreError | undefined;
}

/**
 * What this leader has made of others' offers in its term. Each is decided once: one that comes a second time, over a new connection or from a
 * network that doubles what it carries, changes nothing. So its member can rely on a refusal.
 */
export class ProposalDeduplicator {
  #term = 0;
  readonly #offers = new Map<bigint, Map<number, Rejection | "taken">>();

  /** "new": from now on it counts as taken. */
  take(session: bigint, term: number, offer: number): Rejection | "taken" | "new" {
    if (term !== this.#term) {
      this.#term = term;
      this.#offers.clear();
    }
    let offers = this.#offers.get(session);
    if (offers === undefined) {
      offers = new Map();
      this.#offers.set(session, offers);
    }
    const known = offers.get(offer);
    if (known !== undefined) return known;
    offers.set(offer, "taken");
    if (offers.size > rememberedOffers)
      for (const oldest of offers.keys()) {
        offers.delete(oldest);
        break;
      }
    return "new";
  }

  /** It was not taken after all, and is not in this term. */
  refused(session: bigint, offer: number, refusal: Rejection): void {
    this.#offers.get(session)?.set(offer, refusal);
  }
}
