/** The mark that makes a namespace a fork (`data/forks/DESIGN.md`). */
import * as z from "zod/mini";
import type { Namespace } from "../../kinds/core/namespace.ts";
import { tlsModes } from "../networking/tls_annotation.ts";
import { forkOfLabel, isFork, type Marked } from "./fork_label.ts";
import { copyOfAnnotation } from "./namespace_copy.ts";

export { forkOfLabel, isFork };

/** A `ForkRecord` as JSON. */
export const forkAnnotation = "wherry.io/fork";

/** A host path of the original, and where the fork has its copy. */
const ForkMount = z.object({
  path: z.string(),
  /** The Compose project, and the source of its bind mount, such as "./pgdata". */
  project: z.optional(z.string()),
  source: z.optional(z.string()),
  claim: z.string(),
  size: z.string(),
  subPath: z.string(),
  /** Whether any service can write to it. */
  isWritable: z.boolean(),
  /** The digest of configuration files when the original was last deployed. */
  digest: z.optional(z.string()),
});
export type ForkMount = z.infer<typeof ForkMount>;

export const forkRecordSchema = z.object({
  purpose: z.enum(["fork", "drill", "rehearsal", "preview"]),
  /** The app that was forked. Absent for a whole namespace. */
  app: z.optional(z.string()),
  /** The backup that the data came from. Absent for a fork without data. */
  backup: z.optional(z.string()),
  /** False until the objects and the data are complete. */
  isComplete: z.boolean(),
  /** When the leader deletes the fork, in RFC 3339. */
  expiresAt: z.optional(z.string()),
  /** The destinations that the fork may reach, as the user has given them. */
  allowEgress: z.optional(z.array(z.string())),
  /** The only domains that the fork may serve. */
  hosts: z.optional(z.array(z.string())),
  /** The fork's hostname for each domain of the original that it serves. */
  domains: z.optional(z.record(z.string(), z.string())),
  /** Whether `domains` also applies to the services' variables and commands. */
  movesAddresses: z.optional(z.boolean()),
  /** The CA for its domains (default: the original's). */
  tls: z.optional(z.enum(tlsModes)),
  mounts: z.optional(z.array(ForkMount)),
  /** Whether its domains are served without a password. */
  isPublic: z.optional(z.boolean()),
  /** The Git source and the branch of a preview. */
  preview: z.optional(z.object({ source: z.string(), branch: z.string() })),
});
export type ForkRecord = z.infer<typeof forkRecordSchema>;

export const EndedFork = z.object({ name: z.string(), original: z.string(), at: z.string(), hasExpired: z.boolean() });
export type EndedFork = z.infer<typeof EndedFork>;

/** Returns the marked Namespace. It has the Pod Security labels among `originalLabels`, so it admits no more. */
export function forkNamespace(
  name: string,
  origin: string,
  record: ForkRecord,
  originalLabels: Readonly<Record<string, string>> = {},
): Namespace {
  const kept = Object.entries(originalLabels).filter(([key]) => key.startsWith("pod-security.kubernetes.io/"));
  const labels = { ...Object.fromEntries(kept), [forkOfLabel]: origin };
  const annotations = { [forkAnnotation]: JSON.stringify(record), [copyOfAnnotation]: origin };
  return { apiVersion: "v1", kind: "Namespace", metadata: { name, labels, annotations } };
}

export interface Fork extends ForkRecord {
  /** The namespace that was forked. */
  readonly origin: string;
}

/** Returns undefined if the namespace is not a fork. A fork with an unreadable record is allowed nothing. */
export function forkOf(namespace: Marked | undefined): Fork | undefined {
  if (!isFork(namespace)) return undefined;
  const origin = String(namespace?.metadata?.labels?.[forkOfLabel]);
  try {
    return {
      ...forkRecordSchema.parse(JSON.parse(String(namespace?.metadata?.annotations?.[forkAnnotation]))),
      origin,
    };
  } catch {
    return { purpose: "fork", isComplete: true, origin };
  }
}
