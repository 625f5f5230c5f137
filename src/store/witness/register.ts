import { describeError, type Log } from "../../env/log.ts";
import { stepWitnessOn, type WitnessRegister } from "../../raft/raft.ts";
import type { MemberId, Message } from "../../raft/types.ts";
import type { NewMember } from "../cluster.ts";

/**
 * The place of witnesses that have no process: one register for each number that a witness had, empty until it is used first. Every
 * member with data reaches it, and takes the witness's part on it for itself.
 */
export type WitnessRegisters = (message: Message) => Promise<Message | undefined>;

export function witnessRegisters<Version>(
  registerOf: (witness: MemberId) => WitnessRegister<Version>,
): WitnessRegisters {
  return (message) => stepWitnessOn(registerOf(message.to), message.to, message);
}

/** In place of a key: nobody can hold this one, so that nobody speaks in this witness's name over a link. */
export const registerKey = "register";

/** What `memberAdd` takes for it. */
export const registerMember: NewMember = {
  name: "register",
  publicKey: registerKey,
  peerAddresses: [],
  clientUrls: [],
  role: "witness",
};

/** A register that does not answer must not gather messages: each is sent again by who needs it. */
const maxInFlight = 16;

/** A member's way to such a witness: what it is told is carried out on the register, and its answers come back here. */
export class RegisterWitness {
  readonly #registers: WitnessRegisters;
  readonly #log: Log;
  readonly #answered: (reply: Message) => void;
  #inFlight = 0;
  /** As far as is known: it counts as there until it fails. */
  isReached = true;

  constructor(options: {
    readonly registers: WitnessRegisters;
    readonly log: Log;
    readonly answered: (reply: Message) => void;
  }) {
    this.#registers = options.registers;
    this.#log = options.log;
    this.#answered = options.answered;
  }

  /** False: it was dropped. */
  send(message: Message): boolean {
    if (this.#inFlight >= maxInFlight) return false;
    this.#inFlight++;
    this.#registers(message)
      .then(
        (reply) => {
          if (!this.isReached) this.#log.info("the witness's register is responding again");
          this.isReached = true;
          if (reply !== undefined) this.#answered(reply);
        },
        (error: unknown) => {
          if (this.isReached)
            this.#log.warn("the witness's register is not responding; retrying", {
              error: describeError(error),
            });
          this.isReached = false;
        },
      )
      .finally(() => {
        this.#inFlight--;
      });
    return true;
  }
}
