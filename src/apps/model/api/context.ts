import type { RestClient } from "../../../client/rest/api_connection.ts";
import type { Clock } from "../../../env/clock.ts";
import type { Note } from "../../../wherry_api/deploy/note.ts";
import { consoleTextOf, type Message } from "../../../wherry_api/deploy/wording.ts";
import type { FailureCode } from "../objects/failure_code.ts";
import type { Hazard } from "../objects/hazard.ts";
import type { ObjectRef } from "../objects/manifest.ts";

/**
 * The I/O dependencies of a deploy: API client, clock and event reporting. A deploy has only the permissions of `api`.
 */
export interface DeployContext {
  readonly api: RestClient;
  readonly clock: Clock;
  /** The field manager of applied objects (default: kubectl's). */
  readonly manager?: string;
  /** The `holderIdentity` of the Lease that serializes deploys (default: `manager`). */
  readonly holder?: string | undefined;
  report(event: DeployEvent): void | Promise<void>;
  /** Whether a path on a node is a file or a directory with entries. Undefined if the node is not this host. */
  readonly hasFiles?: ((node: string, path: string) => Promise<boolean | undefined>) | undefined;
  /** Undefined if this host is not a node, or has no such rules. */
  readonly hostFirewall?: (() => Promise<HostFirewall | undefined>) | undefined;
  /** Asks the user about hazards that nothing has confirmed, if they are the only obstacle. */
  readonly confirm?: ((hazards: readonly Hazard[]) => Promise<boolean>) | undefined;
  /** If set, a plan that changes a backup setting, or restores a replaced protection, is refused with this error. */
  readonly protectionError?: ((cause: string) => Error) | undefined;
  /** True if `confirm` can reach a person. */
  readonly isInteractive?: boolean | undefined;
  /** Runs work that lasts as long as data is large. No time limit counts it, and only a stop takes the lock from it. */
  readonly runUninterrupted?: (<T>(work: () => Promise<T>) => Promise<T>) | undefined;
  /** If Ctrl-C ends the process, waits for `finish` and shows `notes`, until the returned function is called. */
  readonly onInterrupt?: ((notes: () => readonly string[], finish?: () => Promise<unknown>) => () => void) | undefined;
  /** Set for an automatic update, whose `api` may not fork. `admit` lets `api` deploy into a fork of `forkApi`. */
  readonly unattended?: { readonly forkApi: RestClient; admit(fork: string): Promise<void> } | undefined;
  /** True in a rehearsal's fork, which is deleted before anybody could look at it. */
  readonly isTemporary?: boolean;
  /** Aborts the deploy. Objects that were already applied are not rolled back. */
  readonly signal?: AbortSignal | undefined;
}

/** The last sentence of an error. */
export const detailsHint = ({ isTemporary }: DeployContext, command: string): string =>
  isTemporary ? "" : `. For details, run: ${command}`;

export interface ErrorEvent {
  readonly type: "error";
  /** Set if the console words the error differently. */
  readonly consoleText?: string | undefined;
  readonly code: FailureCode;
  readonly text: string;
}

export type DeployEvent =
  | Note
  | ErrorEvent
  | {
      readonly type: "progress";
      readonly text: string;
      /** True for a line that a release command has printed. */
      readonly isOutput?: true;
      /** True for a crash's log or a wrong port, before any verdict. */
      readonly isEvidence?: true;
      /** True for the progress of a rehearsal. */
      readonly isRehearsal?: true;
    }
  | {
      readonly type: "object";
      readonly object: ObjectRef;
      readonly action: "created" | "configured" | "unchanged" | "deleted";
      /** True if the only change is that an exited service runs again. */
      readonly isRerun?: true;
    };

/** The input is invalid or a check failed, and nothing was changed. */
export class DeployError extends Error {
  override readonly name = "DeployError";
  readonly code: FailureCode;
  /** The message as a clause that can follow "because". */
  readonly clause: string;
  readonly consoleText: string | undefined;

  constructor(message: ErrorMessage, code: FailureCode = "Invalid") {
    super(isRefusal(message) ? refusalText(message) : `${message}`);
    this.clause = isRefusal(message) ? message.because : `${message}`;
    this.consoleText = consoleTextOf(message);
    this.code = code;
  }
}

/**
 * The plan has hazards (risky changes, such as possible data loss) that the caller has not confirmed. The message also
 * lists any other problems.
 */
export class HazardError extends DeployError {
  /** Only the unconfirmed hazards. */
  readonly hazards: readonly Hazard[];

  constructor(message: ErrorMessage, hazards: readonly Hazard[]) {
    super(message, "Hazard");
    this.hazards = hazards;
  }
}

/** A refusal before the first change. Several causes have one indented line each. */
interface Refusal {
  readonly because: string;
  readonly outcome?: string;
  readonly isList?: boolean;
}

export type ErrorMessage = Message | Refusal;

const isRefusal = (message: ErrorMessage): message is Refusal => typeof message !== "string" && "because" in message;

const refusalText = ({ because, outcome = "nothing was changed", isList }: Refusal) =>
  `${outcome}, because${isList ? ":\n  " : " "}${because}`;

/** The owner's rules in a node's chain DOCKER-USER, as `iptables-save` prints them. */
export interface HostFirewall {
  readonly rules: readonly string[];
  readonly podCidr: string | undefined;
}
