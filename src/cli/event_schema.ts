/**
 * What `-o json` prints for a command that changes an app: one event a line, of which the last is the result. The
 * format is public (docs/reference/json-output.md). Events, fields and codes may be added, but never change.
 */
import * as z from "zod";
import type { FailureCode } from "../apps/model/objects/failure_code.ts";

export type ErrorCode =
  | FailureCode
  | ("Usage" | "Unauthorized" | "NotFound" | "ConfirmationNeeded" | "TimedOut")
  // The failure has no finer code.
  | "Failed";

export const Failure = z.object({
  /** An `ErrorCode`. A newer server may have others. */
  code: z.string(),
  cause: z.string(),
  /** The last lines of the build, release command or service that has failed. They are the app's own output. */
  logs: z.array(z.string()),
  /** The arguments to add to the same command to override a refusal, such as ["--allow", "data:db:/data"]. */
  flags: z.array(z.string()).optional(),
});
export type Failure = z.infer<typeof Failure>;

export const BackupItem = z.object({
  name: z.string(),
  created: z.string(),
  bytes: z.number(),
  kind: z.enum(["full", "fork", "extra"]),
  running: z.boolean(),
  incomplete: z.boolean(),
});

export const VolumeItem = z.object({
  name: z.string(),
  lastGood: z.object({ created: z.string(), bytes: z.number(), destination: z.string().optional() }).optional(),
  lastAttempt: z.string().optional(),
});
export type VolumeItem = z.infer<typeof VolumeItem>;

export const ResultEvent = z.object({
  type: z.literal("result"),
  outcome: z.enum([
    "deployed",
    "unchanged",
    "configured",
    "dry-run",
    "rolled-back",
    "restarted",
    "stopped",
    "started",
    "removed",
    "imported",
    "forked",
    "listed",
    "failed",
  ]),
  app: z.string().optional(),
  namespace: z.string().optional(),
  /** The release that the command has made, also if it has failed. With "unchanged", the current one. */
  release: z.number().optional(),
  urls: z.array(z.string()).optional(),
  /** The published ports, as ADDRESS:PORT. */
  addresses: z.array(z.string()).optional(),
  /** True if the server goes on judging the release. */
  trialContinues: z.boolean().optional(),
  /** The release that a rollback has restored, whether it was automatic or not. */
  rolledBackTo: z.number().optional(),
  destination: z.string().optional(),
  items: z.array(BackupItem).optional(),
  volumes: z.array(VolumeItem).optional(),
  /** Set if, and only if, the outcome is "failed". */
  error: Failure.optional(),
});
export type ResultEvent = z.infer<typeof ResultEvent>;

export const CommandEvent = z.discriminatedUnion("type", [
  z.object({ type: z.literal("progress"), text: z.string() }),
  z.object({ type: z.literal(["note", "warning"]), code: z.string(), text: z.string() }),
  /** One line that the app's own code has printed. */
  z.object({ type: z.literal("output"), source: z.enum(["build", "release-command", "service"]), text: z.string() }),
  /** What has happened to an object, or with `dryRun`, what would. */
  z.object({
    type: z.literal("change"),
    action: z.enum(["create", "change", "replace", "unchanged", "delete", "orphan"]),
    kind: z.string(),
    name: z.string(),
    namespace: z.string().optional(),
    dryRun: z.boolean().optional(),
  }),
  /** A generated login, such as { User: "admin", Password: "…" }. No other event has one. */
  z.object({ type: z.literal("login"), url: z.string().optional(), values: z.record(z.string(), z.string()) }),
  ResultEvent,
]);
export type CommandEvent = z.infer<typeof CommandEvent>;
