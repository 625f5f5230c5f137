import { z } from "zod";
import { badRequest } from "../../../kinds/meta/status_error.ts";
import type { TrialRequest } from "../../judge/trial/conclusion.ts";
import { StoredFile } from "../../model/settings/definition.ts";
import { AppSettings, PolicySettings } from "../../model/settings/schema.ts";
import type {
  AppRequest,
  DeployRequest,
  ProjectRequest,
  ReleaseRequest,
  ReleaseRollbackRequest,
  RemoveRequest,
  StartRequest,
} from "./protocol.ts";

const ShortString = z.string().max(1024);
/** A "hazard" is a risky change that the user must confirm. */
const ConfirmedHazardIds = z.array(ShortString).max(500).optional();
const App = z.strictObject({
  namespace: z.string().regex(/^[a-z0-9-]{1,63}$/),
  name: z.string().regex(/^\w[\w.-]{0,200}$/),
});
const Request = z.strictObject({
  files: z
    .array(StoredFile)
    .min(1)
    .max(500)
    .refine((files) => new Set(files.map(({ path }) => path)).size === files.length, "two files have the same path"),
  paths: z.array(ShortString).max(500).optional(),
  ...AppSettings.shape,
  name: z.string().max(63).optional(),
  namespace: ShortString.optional(),
  // Whether to also build the Compose services that have both `image` and `build`.
  buildsNamedImages: z.boolean().optional(),
  saved: App.optional(),
  pull: z.boolean().optional(),
  noCache: z.boolean().optional(),
  ...PolicySettings.shape,
  skipRehearsal: z.boolean().optional(),
  allow: ConfirmedHazardIds,
  // The digest of the preview that the user saw.
  digest: ShortString.optional(),
  prune: z.boolean().optional(),
  recreate: z.boolean().optional(),
});
const Namespace = z.string().regex(/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/, "expected the name of a namespace");
const ProjectName = ShortString.regex(/^[a-z0-9][a-z0-9_-]*$/, "expected the name of a project");
const Project = z.strictObject({ namespace: Namespace, project: ProjectName, allow: ConfirmedHazardIds });
const Start = Project.extend({ restarts: z.boolean().optional() });
const Release = z.strictObject({
  id: z.strictObject({ type: z.enum(["compose", "manifests"]), namespace: Namespace, name: ProjectName }),
  number: z.int().positive(),
});
const Rollback = Release.extend({
  allow: ConfirmedHazardIds,
  digest: ShortString.optional(),
  prune: z.boolean().optional(),
  runJobs: z.boolean().optional(),
  // If true, uses the images that the tags point to now, instead of the exact images that the release ran.
  byTag: z.boolean().optional(),
});
const WorkloadRef = z.strictObject({
  apiVersion: ShortString,
  kind: ShortString,
  namespace: ShortString.optional(),
  name: ShortString,
});
const Trial = z.strictObject({
  id: Release.shape.id.optional(),
  release: z.int().positive().optional(),
  objects: z.array(WorkloadRef).max(1000),
  timeoutMs: z.number().positive().max(86_400_000),
  rollsBack: z.boolean(),
  waitsForVerdict: z.literal(true).optional(),
});
const Removal = z
  .strictObject({
    namespace: Namespace,
    project: ProjectName.optional(),
    workloads: z.array(WorkloadRef).max(500).optional(),
    volumes: z.boolean().optional(),
    // If true, a volume is deleted only if its data goes to the trash, from where it can be restored.
    onlyToTrash: z.boolean().optional(),
    // If true, also deletes what the cluster has stored about the project: its uploaded files, its variables and the
    // record of what was deployed. With `volumes`, this is `wherry remove --volumes`.
    forgets: z.boolean().optional(),
    allow: ConfirmedHazardIds,
    digest: ShortString.optional(),
  })
  .refine(({ project, workloads }) => project !== undefined || workloads !== undefined, "expected project or workloads")
  // Without either, the request is `wherry remove`.
  .transform((request) => ({ ...request, keepsReleases: !request.volumes && !request.forgets }));
/**
 * The maximum number of JSON values in a request. A valid request has about ten per file, and validating far more would
 * block the event loop.
 */
const maxValues = 10_000;

export const parseRequest = (body: Uint8Array): DeployRequest => parse(Request, body);
export const parseAppRequest = (body: Uint8Array): AppRequest => parse(App, body);
export const parseRemoveRequest = (body: Uint8Array): RemoveRequest => parse(Removal, body);
export const parseProjectRequest = (body: Uint8Array): ProjectRequest => parse(Project, body);
export const parseStartRequest = (body: Uint8Array): StartRequest => parse(Start, body);
export const parseTrialRequest = (body: Uint8Array): TrialRequest => parse(Trial, body);
export const parseReleaseRequest = (body: Uint8Array): ReleaseRequest => parse(Release, body);
export const parseRollbackRequest = (body: Uint8Array): ReleaseRollbackRequest => parse(Rollback, body);

/** Parses and validates a JSON body. Throws StatusError 400 if it is invalid. */
function parse<T>(schema: z.ZodType<T>, body: Uint8Array): T {
  let value: unknown;
  try {
    let values = 0;
    value = JSON.parse(new TextDecoder().decode(body), (_, inner: unknown) => {
      if (++values > maxValues) throw new RangeError();
      return inner;
    });
  } catch {
    throw badRequest(`the request body must be JSON with at most ${maxValues} values`);
  }
  const { data, error } = schema.safeParse(value);
  if (error === undefined) return data;
  const [issue] = error.issues;
  throw badRequest(`the request is invalid: ${issue?.path.join(".") || "body"}: ${issue?.message}`);
}
