import { describeError, type Log } from "../../env/log.ts";
import { stepWitnessOnRegister, type WitnessRegister } from "../../raft/raft.ts";
import type { MemberId, Message } from "../../raft/types.ts";
import type { NewMember } from "../cluster.ts";

/**
 * Processes a Raft message on behalf of a register-backed witness, and returns the reply.
 *
 * A witness is a Raft voter that stores no data. A register-backed witness does not run anywhere. It consists only of
 * its state, which is stored in a "register": a single value in external storage that starts empty and supports
 * compare-and-swap. To send this witness a message, a member runs the witness's Raft logic itself, against the
 * register.
 */
export type WitnessMessageHandler = (message: Message) => Promise<Message | undefined>;

export function createWitnessHandler<Version>(
  registerOf: (witness: MemberId) => WitnessRegister<Version>,
): WitnessMessageHandler {
  return (message) => stepWitnessOnRegister(registerOf(message.to), message.to, message);
}

/**
 * The placeholder public key of a register-backed witness. No private key matches it, so no peer can impersonate the
 * witness.
 */
export const placeholderWitnessPublicKey = "register";

/** The `memberAdd` argument that adds a register-backed witness. */
export const registerBackedMember: NewMember = {
  name: "register",
  publicKey: placeholderWitnessPublicKey,
  peerAddresses: [],
  clientUrls: [],
  role: "witness",
};

/**
 * The maximum number of messages in flight, so that they do not pile up if the register is unresponsive. Raft resends
 * dropped messages.
 */
const maxInFlight = 16;

/**
 * The transport to a register-backed witness. It applies each message to the register and passes the reply to
 * `onReply`.
 */
export class RegisterWitnessTransport {
  readonly #handleMessage: WitnessMessageHandler;
  readonly #log: Log;
  readonly #onReply: (reply: Message) => void;
  #inFlight = 0;
  /** True unless the last access failed. */
  isReachable = true;

  constructor(options: {
    readonly handleMessage: WitnessMessageHandler;
    readonly log: Log;
    readonly onReply: (reply: Message) => void;
  }) {
    this.#handleMessage = options.handleMessage;
    this.#log = options.log;
    this.#onReply = options.onReply;
  }

  /** Returns false if the message was dropped. */
  send(message: Message): boolean {
    if (this.#inFlight >= maxInFlight) return false;
    this.#inFlight++;
    this.#handleMessage(message)
      .then(
        (reply) => {
          if (!this.isReachable) this.#log.info("the witness's register is responding again");
          this.isReachable = true;
          if (reply !== undefined) this.#onReply(reply);
        },
        (error: unknown) => {
          if (this.isReachable)
            this.#log.warn("the witness's register is not responding; retrying", {
              error: describeError(error),
            });
          this.isReachable = false;
        },
      )
      .finally(() => {
        this.#inFlight--;
      });
    return true;
  }
}
