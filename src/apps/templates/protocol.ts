/** The messages of the routes for templates. The web console imports this file, so it has only types and constants. */
import type { RequestFile } from "../deploy/protocol/protocol.ts";

export const templatesPath = "/wherry/v1/templates";
export const templateRepositoriesPath = "/wherry/v1/template-repositories";
export const composePath = "compose.yaml";

/** `wherry template add coolify` and the console fetch it from its makers. None of it is part of Wherry. */
export const coolifyCatalog = { name: "coolify", url: "https://github.com/coollabsio/coolify.git" } as const;
export const coolifyCredit = "Coolify (https://coolify.io) and its contributors, under the Apache License 2.0";

export interface Template {
  /** "NAME" if it is built in, and otherwise "REPOSITORY/NAME". */
  readonly name: string;
  /** The default name of an app that is deployed from it. */
  readonly appName: string;
  readonly description: string;
  readonly tags: readonly string[];
  readonly documentation?: string | undefined;
  readonly testedWith?: string | undefined;
  /** Its authors, if it is from a public catalogue. */
  readonly credit?: string | undefined;
  /** What a deploy will ask for besides a domain, such as "ports of the server". */
  readonly needs?: readonly string[] | undefined;
  /** Why it cannot be deployed. */
  readonly problem?: string | undefined;
  readonly needsDomain: boolean;
  /** The variables that the owner must set. */
  readonly required: readonly { readonly name: string; readonly hint: string }[];
  /** Only if the request has named the template. */
  readonly files?: readonly RequestFile[] | undefined;
}

export interface TemplateRepository {
  readonly name: string;
  readonly url: string;
  readonly ref?: string | undefined;
  readonly commit: string;
  /** RFC 3339. */
  readonly fetchedAt: string;
  readonly templateCount: number;
  readonly problems: readonly string[];
}

/** The response to GET `templatesPath`. With `?name=`, that template has its files. */
export interface TemplateList {
  readonly items: readonly Template[];
  /** Only for an administrator. */
  readonly repositories?: readonly TemplateRepository[] | undefined;
}
