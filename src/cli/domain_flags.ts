/** The flags for an app's domain, which `wherry deploy` and `wherry source` share. */
import { type Command, InvalidArgumentError, Option, type OptionValues } from "@commander-js/extra-typings";
import { tlsModes } from "../additions/wherry_api/networking/tls_annotation.ts";
import { UsageError } from "./errors.ts";

export function withDomainFlags<Args extends unknown[], Flags extends OptionValues>(command: Command<Args, Flags>) {
  return command
    .option(
      "--host <domain>",
      "Serve the app at this domain with TLS; SERVICE=DOMAIN selects a Compose service",
      parseHost,
    )
    .option("--no-host", "Remove the domain")
    .addOption(new Option("--tls <mode>", "How the domain gets its certificate (default: auto)").choices(tlsModes))
    .option("--port <port>", "Port on which the app listens (default: from EXPOSE)", parsePort)
    .option("--no-port", "Use the default port again");
}

function parseHost(text: string): string {
  if (text === "") throw new UsageError("--host is empty: specify a domain, or remove it with --no-host");
  return text;
}

function parsePort(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= 65535) return Number(text);
  throw new InvalidArgumentError("It must be a number from 1 to 65535.");
}
