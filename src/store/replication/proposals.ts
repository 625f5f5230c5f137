import { InFlightMap } from "../../lib/in_flight_map.ts";
import type { Outcome } from "../mvcc/state_machine.ts";
import { StoreError } from "../store.ts";
import type { ForwardedProposal } from "./peer_message.ts";

/** A pending command, with the callbacks of the client that waits for it. */
export interface Proposal {
  readonly number: number;
  readonly data: Uint8Array;
  readonly isMembershipChange: boolean;
  /** When the proposal times out, on the monotonic clock. */
  readonly deadlineMs: number;
  /** The term in which the proposal was submitted to a leader, or 0 if it is waiting to be submitted. */
  term: number;
  /** The number of the latest offer. An offer is one attempt to forward the proposal to a leader. */
  offerNumber?: number;
  readonly resolve: (outcome: Outcome) => void;
  readonly reject: (error: StoreError) => void;
}

/**
 * Tracks the outcome of this process's proposals.
 *
 * A proposal is submitted to the leader of one term, and that leader may append it only in that term. Terms in the log
 * never decrease. For example, once an entry of term 6 is applied, a pending proposal from term 5 can no longer commit,
 * so it is safe to submit again. A leader change therefore delays a client, but does not make the outcome uncertain.
 */
export class Proposals {
  readonly #pending = new InFlightMap<Proposal>();
  readonly #unsubmitted = new Set<Proposal>();
  #lowestSubmittedTerm = Number.POSITIVE_INFINITY;
  #nextOffer = 1;

  get size(): number {
    return this.#pending.size;
  }

  get hasUnsubmitted(): boolean {
    return this.#unsubmitted.size > 0;
  }

  add(proposal: Proposal): void {
    this.#pending.add(proposal.number, proposal);
    if (proposal.term === 0) this.#unsubmitted.add(proposal);
    else this.#lowestSubmittedTerm = Math.min(this.#lowestSubmittedTerm, proposal.term);
  }

  /**
   * Removes and returns the unsubmitted proposals, oldest first. The caller must then submit, requeue or reject each
   * one.
   */
  takeUnsubmitted(): Proposal[] {
    const taken = [...this.#unsubmitted].sort((a, b) => a.number - b.number);
    this.#unsubmitted.clear();
    return taken;
  }

  markSubmitted(proposal: Proposal, term: number): void {
    proposal.term = term;
    this.#lowestSubmittedTerm = Math.min(this.#lowestSubmittedTerm, term);
  }

  /** Assigns new offer numbers to proposals that are about to be forwarded. */
  assignOffers(proposals: readonly Proposal[]): ForwardedProposal[] {
    return proposals.map((proposal) => {
      proposal.offerNumber = this.#nextOffer++;
      return toForwardedProposal(proposal);
    });
  }

  /**
   * Requeues a proposal that was submitted in `term` but did not commit. Omit `term` for a proposal that has not been
   * submitted. Does nothing if the proposal has since been submitted in another term.
   */
  requeue(number: number, term = 0): void {
    const proposal = this.#pending.get(number);
    if (proposal === undefined || proposal.term !== term) return;
    proposal.term = 0;
    this.#unsubmitted.add(proposal);
  }

  /**
   * Rejects a proposal with `error`. `term` is the term in which the proposal was submitted. Does nothing if the
   * proposal has since been submitted in another term.
   */
  reject(number: number, error: StoreError, term = 0): void {
    if (this.#pending.get(number)?.term === term) this.#take(number)?.reject(error);
  }

  /**
   * Handles the rejection of an offer by the leader of `term`. The proposal fails if there is an `error`, and is
   * requeued otherwise.
   */
  onOfferRejected(offer: number, error: StoreError | undefined, term: number): void {
    const proposal = this.#pending.list().find((candidate) => candidate.offerNumber === offer);
    if (proposal === undefined) return;
    if (error === undefined) this.requeue(proposal.number, term);
    else this.reject(proposal.number, error, term);
  }

  /**
   * Returns the pending proposals that were offered to the leader of `term`, so that they can be resent with the same
   * offer numbers.
   */
  pendingOffers(term: number): ForwardedProposal[] {
    return this.#pending
      .list()
      .filter((proposal) => proposal.term === term)
      .map(toForwardedProposal);
  }

  onApplied(number: number, outcome: Outcome): void {
    this.#take(number)?.resolve(outcome);
  }

  /** Called when an entry of `term` is applied. Requeues the pending proposals of earlier terms. */
  onTermApplied(term: number): void {
    if (term <= this.#lowestSubmittedTerm) return;
    this.#lowestSubmittedTerm = Number.POSITIVE_INFINITY;
    for (const proposal of this.#pending.list()) {
      if (proposal.term === 0) continue;
      if (proposal.term < term) this.requeue(proposal.number, proposal.term);
      else this.#lowestSubmittedTerm = Math.min(this.#lowestSubmittedTerm, proposal.term);
    }
  }

  /**
   * Fails the pending proposals submitted in `term` or earlier. Called after a peer's snapshot was installed. This
   * member never sees the entries that the snapshot covers, so it cannot tell whether these proposals committed.
   */
  failThroughTerm(term: number): void {
    for (const { number, term: submittedTerm } of this.#pending.list())
      if (submittedTerm > 0 && submittedTerm <= term)
        this.#take(number)?.reject(
          new StoreError("Unavailable", "This member fell behind: it is unknown whether the request was applied"),
        );
  }

  expire(nowMs: number): void {
    for (const { number, deadlineMs, term } of this.#pending.list()) {
      if (deadlineMs > nowMs) continue;
      const error =
        term === 0
          ? new StoreError("Unavailable", "There is no leader: nothing was changed, try again")
          : new StoreError("Unavailable", "The request timed out: it is unknown whether it was applied");
      this.#take(number)?.reject(error);
    }
  }

  rejectAll(reason: StoreError): void {
    for (const { number, term } of this.#pending.list())
      this.#take(number)?.reject(
        term === 0
          ? reason
          : new StoreError("Unavailable", `${reason.message} (it is unknown whether this request was applied)`, {
              cause: reason,
            }),
      );
  }

  #take(number: number): Proposal | undefined {
    const proposal = this.#pending.get(number);
    if (proposal === undefined) return undefined;
    this.#pending.delete(number);
    this.#unsubmitted.delete(proposal);
    return proposal;
  }
}

function toForwardedProposal({ offerNumber = 0, isMembershipChange, data }: Proposal): ForwardedProposal {
  return { number: offerNumber, isMembershipChange, data };
}

/**
 * The number of offers that a leader remembers per session, which is far more than can be in flight. A session lasts
 * until the sending member's process restarts.
 */
const maxRememberedOffers = 20_000;

/** The rejection of an offer. Without an `error`, the proposal may be offered again under a new number. */
export interface Rejection {
  readonly error: StoreError | undefined;
}

/**
 * Remembers the leader's decision on each forwarded offer in the current term. A resent or duplicated offer gets the
 * same decision, so the sender can be sure that a rejected offer will never be appended.
 */
export class ProposalDeduplicator {
  #term = 0;
  readonly #offers = new Map<bigint, Map<number, Rejection | "alreadyAccepted">>();

  /**
   * Returns the earlier decision on this offer. If there is none, records the offer as accepted and returns "new".
   */
  recordOffer(session: bigint, term: number, offer: number): Rejection | "alreadyAccepted" | "new" {
    if (term !== this.#term) {
      this.#term = term;
      this.#offers.clear();
    }
    let offers = this.#offers.get(session);
    if (offers === undefined) {
      offers = new Map();
      this.#offers.set(session, offers);
    }
    const decision = offers.get(offer);
    if (decision !== undefined) return decision;
    offers.set(offer, "alreadyAccepted");
    if (offers.size > maxRememberedOffers)
      for (const oldest of offers.keys()) {
        offers.delete(oldest);
        break;
      }
    return "new";
  }

  /** Changes the decision on an offer to a rejection, which is final for this term. */
  reject(session: bigint, offer: number, rejection: Rejection): void {
    this.#offers.get(session)?.set(offer, rejection);
  }
}
