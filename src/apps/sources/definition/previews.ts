/** The settings and the state of a source's previews, shared by the server and the CLI. */

import { z } from "zod";
import { urlOfHost } from "../../../wherry_api/networking/apps_domain.ts";
import { hostnameProblem } from "../../../wherry_api/networking/host_ingress.ts";

const minuteMs = 60_000;
const dayMs = 24 * 60 * minuteMs;

const settings = {
  /** Patterns of branch names, in which `*` matches any text. */
  branches: z
    .array(z.string().regex(/^[\p{L}\p{N}_./+@#=*-]{1,200}$/u, "must be a branch name, in which * matches any text"))
    .min(1)
    .max(20),
  /** Each preview gets a subdomain of it. */
  domain: z
    .string()
    .toLowerCase()
    .max(180)
    .refine((domain) => hostnameProblem(domain) === undefined, "must be a DNS name, such as preview.example.com"),
  limit: z.number().refine((limit) => Number.isInteger(limit) && limit >= 1 && limit <= 50, "must be 1 to 50"),
  /** How long a preview lasts after its last push. */
  ttlMs: z.number().refine((ms) => ms >= 1000 && ms <= 365 * dayMs, "must be 1 second to 365 days"),
  /** Lines of htpasswd. Absent if the previews have the password of the app's main domain, or a generated one. */
  password: z.string().max(10_000).optional(),
  /** True if the owner has turned the generated password off. */
  isPublic: z.boolean().optional(),
  allowEgress: z.array(z.string().max(300)).max(100),
};

export const defaultPreviewSettings = { limit: 5, ttlMs: 7 * dayMs, allowEgress: [], variables: {} };

export const PreviewSettings = z.object({
  /** A random ID that changes whenever the settings are written. */
  id: z.string(),
  /** The repository that an administrator has enabled previews for. */
  sourceUrl: z.string(),
  ...settings,
  variables: z.record(z.string(), z.string()),
});
export type PreviewSettings = z.infer<typeof PreviewSettings>;

/**
 * The body of PATCH NAME/previews. Absent fields are kept. Null removes the password or a variable. A change of
 * the password also sets `isPublic`, unless the body has that: true for null, and otherwise false.
 */
export const PreviewChange = z
  .strictObject({
    ...settings,
    password: settings.password.nullable(),
    variables: z.record(z.string().regex(/^[A-Za-z_][\w.-]*$/, "is not a variable name"), z.string().nullable()),
  })
  .partial();
export type PreviewChange = z.infer<typeof PreviewChange>;

export const PreviewBranch = z.object({
  branch: z.string(),
  /** The name of the fork, of the source that deploys into it, and of its subdomain. */
  name: z.string(),
  commit: z.string(),
  /** When the leader first saw the commit. */
  pushedAtMs: z.number(),
  /** Only an active branch has a preview. The others get one again with their next push. */
  state: z.enum(["active", "expired", "deleted", "over the limit"]),
});
export type PreviewBranch = z.infer<typeof PreviewBranch>;

/** Written by the leader. */
export const PreviewState = z.object({
  settingsId: z.string(),
  branches: z.array(PreviewBranch),
  error: z.string().optional(),
});
export type PreviewState = z.infer<typeof PreviewState>;

/** What a reader of the source sees. It has the names of the variables, but not their values. */
export const PreviewSummary = z.object({
  branches: z.array(z.string()),
  domain: z.string(),
  limit: z.number(),
  ttlMs: z.number(),
  allowEgress: z.array(z.string()),
  variables: z.array(z.string()),
  /** The generated login. Only a reader of the app's Secrets gets it. */
  login: z.object({ user: z.string(), password: z.string() }).optional(),
  /** False until the leader has acted on these settings. */
  isCurrent: z.boolean(),
  error: z.string().optional(),
  items: z.array(z.object({ branch: z.string(), name: z.string(), state: z.string(), url: z.string().optional() })),
});
export type PreviewSummary = z.infer<typeof PreviewSummary>;

export const previewHost = ({ domain }: PreviewSettings, name: string): string => `${name}.${domain}`;

/** A preview with a password has HTTPS under an address domain too. */
export const previewUrl = (settings: PreviewSettings, name: string): string =>
  urlOfHost(previewHost(settings, name), settings.isPublic ? undefined : "internal");

export function previewSummary(previews: PreviewSettings, stored: PreviewState | undefined): PreviewSummary {
  const { branches, domain, limit, ttlMs, allowEgress, variables } = previews;
  return {
    branches,
    domain,
    limit,
    ttlMs,
    allowEgress,
    variables: Object.keys(variables).sort(),
    isCurrent: stored?.settingsId === previews.id,
    error: stored?.error,
    items: (stored?.branches ?? []).map(({ branch, name, state }) => ({
      branch,
      name,
      state,
      url: state === "active" ? previewUrl(previews, name) : undefined,
    })),
  };
}

/** Takes linear time for each part of the pattern, unlike a regular expression with several `.*`. */
function matchesPattern(branch: string, pattern: string): boolean {
  const [first = "", ...rest] = pattern.split("*");
  const last = rest.pop();
  if (last === undefined) return branch === first;
  let offset = first.length;
  for (const part of rest) {
    const index = branch.indexOf(part, offset);
    if (index < 0) return false;
    offset = index + part.length;
  }
  return branch.startsWith(first) && branch.endsWith(last) && offset <= branch.length - last.length;
}

export const matchesBranch = (patterns: readonly string[], branch: string): boolean =>
  patterns.some((pattern) => matchesPattern(branch, pattern));
