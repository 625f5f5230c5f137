import { StatusError } from "../../kinds/meta/status_error.ts";
import { accountsPath } from "../../wherry_api/access/routes.ts";

/** The segments after `accountsPath`. A name has only ASCII characters, so any other escape can stay as it is. */
export const pathSegmentsOf = ({ url }: Request): string[] =>
  new URL(url).pathname
    .split("/")
    .slice(accountsPath.split("/").length)
    .map((segment) => segment.replace(/%[0-7][0-9a-f]/gi, (byte) => decodeURIComponent(byte)));

export const accountNotFound = (name: string): StatusError =>
  new StatusError(404, "NotFound", `nobody named ${JSON.stringify(name)} has access`, {});
