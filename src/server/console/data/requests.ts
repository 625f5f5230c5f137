/**
 * The request bodies of `/wherry/v1/data/`. Error messages never quote a value, because a user may have pasted a secret
 * into the wrong field.
 */
import { z } from "zod";
import { parseBackupName } from "../../../data/backup/names.ts";
import { RelativePath } from "../../../data/volumes/restore/operations.ts";
import { scheduleProblem } from "../../../kinds/batch/cron_schedule.ts";
import { dnsLabelProblems, dnsSubdomainProblems } from "../../../kinds/machinery/names.ts";

const validatedString = (problemOf: (text: string) => string | undefined) =>
  z.string().superRefine((text, context) => {
    const message = problemOf(text);
    if (message !== undefined) context.addIssue({ code: "custom", message });
  });

const NamespaceName = validatedString((text) => dnsLabelProblems(text)[0]);
const ObjectName = validatedString((text) => dnsSubdomainProblems(text)[0]);
const Count = z.int().min(0).max(10_000);

const Location = z
  .string()
  .trim()
  .transform((text) => text.replace(/\/+$/, ""))
  .refine(
    (text) => /^s3:\/\/[^/]/.test(text) || (text.startsWith("/") && RelativePath.safeParse(text.slice(1)).success),
    'must be s3://BUCKET/PREFIX, or an absolute path without "." or ".."',
  );

export const ScheduleRequest = z.strictObject({
  /** The cron schedule. In this request, omitting an optional field keeps its current setting. */
  schedule: validatedString(scheduleProblem).optional(),
  /** The cron schedule of the restore drills, or false to turn them off. */
  drill: z.union([z.literal(false), validatedString(scheduleProblem)]).optional(),
  // The backup destination.
  to: Location.optional(),
  createDirectory: z.boolean().default(false),
  /** Continue even if earlier backups are missing from the destination, because the user removed them on purpose. */
  acceptMissing: z.boolean().default(false),
  retention: z
    .strictObject({ last: Count.min(1), daily: Count, weekly: Count, monthly: Count })
    .partial()
    .optional(),
  volumes: z.boolean().optional(),
  bindMounts: z.boolean().optional(),
  /** The public key to encrypt with, in the format of the `age` tool. Default: the key of the current schedule. */
  recipient: z
    .string()
    .regex(/^age1[0-9a-z]+$/, "must be an age public key, which starts with age1")
    .optional(),
  s3: z
    .strictObject({
      endpoint: z.url({ protocol: /^https?$/, error: "must be an http:// or https:// URL" }),
      region: z.string().min(1),
      accessKeyId: z.string().min(1),
      /** Defaults to the stored secret key, if the endpoint and the key ID are unchanged. */
      secretAccessKey: z.string().min(1).optional(),
    })
    .optional(),
});
export type ScheduleRequest = z.infer<typeof ScheduleRequest>;

const BackupReference = z.strictObject({
  backup: z.string().refine((name) => parseBackupName(name) !== undefined, "must be the file name of a backup"),
  /** The contents of an `age` private key file, or a passphrase. Default: the schedule's passphrase. */
  key: z.string().min(1).optional(),
});
export type BackupReference = z.infer<typeof BackupReference>;

export const ContentsRequest = BackupReference.extend({ namespace: NamespaceName.optional() });
export const FilesRequest = BackupReference.extend({ volume: ObjectName, path: RelativePath.optional() });

export const RestoreRequest = BackupReference.extend({
  namespace: NamespaceName,
  /** If set, only the data of this PVC is restored. `path` narrows the restore to one path in that volume. */
  claim: ObjectName.optional(),
  path: RelativePath.optional(),
  /** The name to restore under: a PVC name if `claim` is set, and otherwise a namespace name. */
  newName: ObjectName.optional(),
  /** Databases with continuous backups are recovered to this time. Everything else comes from `backup`. */
  at: z.iso.datetime().optional(),
  /** Without `at`: recovers those databases to the end of their logs, as the command line does. */
  replaysLog: z.boolean().default(false),
  // Replace existing data.
  inPlace: z.boolean().default(false),
  // Continue even if a workload's volumes would be from different points in time.
  allowMixed: z.boolean().default(false),
  // Re-create a workload even if another workload now writes to its data.
  allowSecondWriter: z.boolean().default(false),
  // Continue even if the namespace was deleted and re-created, and other users now have access to it.
  allowNewUsers: z.boolean().default(false),
  // Allow another cluster's backup to replace existing data.
  fromOtherCluster: z.boolean().default(false),
})
  .refine(
    ({ backup, at }) => at === undefined || Date.parse(at) >= Date.parse(parseBackupName(backup)?.created ?? ""),
    "the time must not be before the backup",
  )
  .refine(({ claim, path }) => path === undefined || claim !== undefined, "a path requires a claim")
  .refine(
    ({ claim, newName }) => claim !== undefined || newName === undefined || NamespaceName.safeParse(newName).success,
    "the new name of a namespace must have at most 63 lower-case letters, digits and hyphens",
  );
export type RestoreRequest = z.infer<typeof RestoreRequest>;

export const PurgeRequest = z.strictObject({ id: z.string() });
export const UndeleteRequest = PurgeRequest.extend({
  // Replace the data of an existing PVC or path with the same name.
  replace: z.boolean().default(false),
  // Continue even if some data or objects are missing.
  partial: z.boolean().default(false),
  allowSecondWriter: z.boolean().default(false),
  allowNewUsers: z.boolean().default(false),
  allowMixed: z.boolean().default(false),
});
