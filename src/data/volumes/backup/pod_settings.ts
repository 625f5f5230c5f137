/**
 * Parses the pod annotations that control how the pod's volumes are backed up. They can specify three commands: "pre"
 * runs before the backup, "post" runs after it, and "dump" prints a database dump.
 */
import { z } from "zod";
import { dumpAnnotation } from "../../../cluster/inventory/item.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { parseGoDurationMs } from "../../../kinds/meta/timestamp.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { BackupError } from "../../backup/backup_error.ts";

export const podAnnotations = {
  pre: "wherry.io/backup-pre-command",
  post: "wherry.io/backup-post-command",
  dump: dumpAnnotation,
  container: "wherry.io/backup-container",
  timeout: "wherry.io/backup-command-timeout",
  freezeLimit: "wherry.io/backup-freeze-limit",
} as const;

export const defaultFreezeLimitMs = 20_000;
const defaultTimeoutMs = 30 * 60_000;

export type CommandName = "pre" | "post" | "dump";

export interface PodSettings {
  readonly uid: string;
  /** The pod's name, as "NAMESPACE/NAME". */
  readonly name: string;
  readonly container: string;
  readonly commands: Readonly<Record<CommandName, readonly string[] | undefined>>;
  readonly timeoutMs: number;
  /** How long the pod may be paused for a backup. 0 means that it is never paused. */
  readonly freezeLimitMs: number;
}

/** Parses a shell command, or a JSON array. Returns undefined if `text` is neither. */
export function parseCommandText(text: string): string[] | undefined {
  if (text !== "" && !/^\[\s*["\]]/.test(text)) return ["/bin/sh", "-c", text];
  return tryParseJsonAs(z.array(z.string()).min(1), text);
}

export const namespacedPodName = ({ metadata }: Observed<Pod>): string => `${metadata.namespace}/${metadata.name}`;

/** Parses the pod's backup annotations. Throws BackupError if an annotation is invalid. */
export function parsePodSettings(pod: Observed<Pod>): PodSettings {
  const { uid, annotations = {} } = pod.metadata;
  const invalidAnnotationError = (key: string, advice: string) =>
    new BackupError(`the annotation ${key} of pod ${namespacedPodName(pod)} is invalid: ${advice}`);
  const parseDuration = (key: string, defaultMs: number, minMs: number) => {
    const text = annotations[key];
    const value = text === undefined ? defaultMs : text === "0" ? 0 : parseGoDurationMs(text);
    if (value !== undefined && value >= minMs && value <= 24 * 3_600_000) return value;
    throw invalidAnnotationError(key, `use a duration of up to 24h, such as "30s", not ${JSON.stringify(text)}`);
  };
  // Errors do not include the annotation's value, because a command may contain a password.
  const parseCommand = (key: string) => {
    const text = annotations[key]?.trim();
    if (text === undefined) return undefined;
    const command = parseCommandText(text);
    if (command !== undefined) return command;
    throw invalidAnnotationError(key, 'use a shell command, or a JSON array such as ["pg_dumpall", "-U", "postgres"]');
  };
  const containerNames = [...pod.spec.containers, ...(pod.spec.initContainers ?? [])].map(({ name }) => name);
  const container = annotations[podAnnotations.container] ?? containerNames[0] ?? "";
  if (!containerNames.includes(container))
    throw invalidAnnotationError(
      podAnnotations.container,
      `use one of ${containerNames.join(", ")}, not ${JSON.stringify(container)}`,
    );
  return {
    uid,
    name: namespacedPodName(pod),
    container,
    commands: {
      pre: parseCommand(podAnnotations.pre),
      post: parseCommand(podAnnotations.post),
      dump: parseCommand(podAnnotations.dump),
    },
    timeoutMs: parseDuration(podAnnotations.timeout, defaultTimeoutMs, 1),
    freezeLimitMs: parseDuration(podAnnotations.freezeLimit, defaultFreezeLimitMs, 0),
  };
}

/** Whether the pod has a dump command, is running and is not being deleted. */
export function canRunDumpCommand({ metadata, status }: Observed<Pod>): boolean {
  if (status.phase !== "Running" || metadata.deletionTimestamp !== undefined) return false;
  return metadata.annotations?.[podAnnotations.dump] !== undefined;
}
