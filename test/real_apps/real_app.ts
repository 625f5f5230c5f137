import type { Owner } from "./owner.ts";
import type { Visitor } from "./visitor.ts";

/** What differs between the applications. The steps in steps.ts are the same for all. */
export interface RealApp {
  /** Also the name of its directory in test/fixtures/real_apps. */
  readonly name: string;
  /** By the name in the app's files: the image that images/build.sh builds. */
  readonly images: Readonly<Record<string, string>>;
  /** The service that gets the domain. */
  readonly webService: string;
  /** The port that gets the domain, if the service has several. */
  readonly webPort?: number;
  /** The client, if the app does not speak plain HTTP. */
  readonly Visitor?: typeof Visitor;
  /** The first release after `install` (default: 1). */
  readonly installedRelease?: number;
  /** Does what the app needs once, such as creating its first user. */
  install?(visitor: Visitor, owner: Owner): Promise<void>;
  /** Starts a session, if `publish` or `version` needs one. */
  logIn?(visitor: Visitor): Promise<void>;
  /** Stores `text` under `title`, in each kind of storage that the app has. Resolves to the paths that show it. */
  publish(visitor: Visitor, title: string, text: string): Promise<string[]>;
  /** Asks the site which version it runs. */
  version(visitor: Visitor): Promise<string | undefined>;
  readonly firstVersion: string;
  readonly update: { readonly version: string; edit(owner: Owner): Promise<void> };
  readonly badUpdate: {
    /** What the failed deploy must print. */
    readonly cause: RegExp;
    /** False if a migration may have run, which rules out an automatic rollback. */
    readonly isRolledBack: boolean;
    edit(owner: Owner): Promise<void>;
  };
}
