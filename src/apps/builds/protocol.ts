/** The requests, events and limits of the build routes. */

import { z } from "zod";
import { PostgresImage } from "../../wherry_api/deploy/postgres_image.ts";

export const buildsPath = "/wherry/v1/builds";

/**
 * The maximum size of the uploaded archive, which contains the main build context and any additional build contexts.
 */
export const maxContextBytes = 1_000_000_000;
export const maxContextEntries = 200_000;
/**
 * The size of one upload piece before compression. The build context is uploaded in pieces, and each piece must get
 * through a slow link within the API's 60-second deadline.
 */
export const pieceBytes = 512 * 1024;
/** The maximum size of a request to a build route. */
export const maxRequestBytes = 1_000_000;

/**
 * The maximum total number of lines in all secrets. The limit bounds the cost of masking, because the node searches the
 * build log for every line of every secret.
 */
const maxSecretLines = 5000;

const lineCount = (secrets: Readonly<Record<string, string>>) =>
  Object.values(secrets).flatMap((value) => Buffer.from(value, "base64").toString().split("\n")).length;
const stringWithoutNul = (maxLength: number) =>
  z
    .string()
    .max(maxLength)
    .regex(/^[^\0]*$/, "must not contain a NUL character");
const identifier = z.string().regex(/^\w[\w.-]{0,127}$/, "must consist of letters, digits, '_', '.' and '-'");
const labelName = z.string().regex(/^[^=\0]{1,512}$/, "must have 1 to 512 characters, and no '='");
const imageReference = z.string().regex(/^\w[\w.:/@-]{0,510}$/, "must be an image name");

export const BuildSpec = z.strictObject({
  /** The last part of the image's repository, such as "web". */
  name: z
    .string()
    .max(128)
    .regex(/^[a-z0-9]+([._-][a-z0-9]+)*$/, "must be lower-case letters and digits, separated by '-', '_' or '.'"),
  /** A concurrency key. A new build cancels any unfinished build with the same key in the same namespace. */
  key: z.string().min(1).max(256).optional(),
  /** The text of the Dockerfile. */
  dockerfile: z.string().max(256 * 1024),
  args: z.record(identifier, stringWithoutNul(32 * 1024)).default({}),
  target: identifier.optional(),
  labels: z.record(labelName, stringWithoutNul(32 * 1024)).optional(),
  /** Runs every step, even if its result is cached. */
  noCache: z.boolean().optional(),
  /** Resolves every base image in its registry, even if the node or the cache has it. */
  pull: z.boolean().optional(),
  /** The values for `RUN --mount=type=secret` in base64, by ID. */
  secrets: z
    .record(identifier, z.base64())
    .refine((secrets) => lineCount(secrets) <= maxSecretLines, {
      error: `must have at most ${maxSecretLines} lines together`,
    })
    .default({}),
  /** The additional contexts. If a context has no `image`, its files are in the upload, under `contextDirectory`. */
  contexts: z
    .array(z.strictObject({ name: imageReference, image: imageReference.optional() }))
    .max(32)
    .default([]),
});
export type BuildSpec = z.infer<typeof BuildSpec>;

/** The top-level directory of a context in the uploaded archive. `index` is undefined for the main context. */
export const contextDirectory = (index?: number): string => (index === undefined ? "context" : `context-${index}`);

/** A part of the context's tar archive. */
export const ContextPiece = z.object({
  /** The position of the piece in the archive. */
  offset: z.int().min(0),
  /**
   * The bytes, compressed with gzip and encoded in base64. The encoding is not validated here, because that would copy
   * the piece at each hop. The gzip checksum detects damage.
   */
  data: z.string(),
  isLast: z.boolean(),
});
export type ContextPiece = z.infer<typeof ContextPiece>;

export const BuiltImage = z.object({
  /** The immutable name to use in a pod. */
  image: z.string(),
  architecture: z.string(),
  sizeBytes: z.number(),
  /** The ports of EXPOSE, in ascending order. */
  ports: z.array(z.object({ port: z.int(), protocol: z.enum(["TCP", "UDP", "SCTP"]) })),
  /** The paths of VOLUME, sorted. */
  volumes: z.array(z.string()),
  postgres: z.optional(PostgresImage),
});
export type BuiltImage = z.infer<typeof BuiltImage>;

/** Asks for the image that was built from the same inputs. `running` lists the images to prefer. */
export const ImageQuery = z.object({
  name: BuildSpec.shape.name,
  inputs: z.string().regex(/^[0-9a-f]{64}$/, "must be a SHA-256 digest"),
  running: z.array(imageReference).max(1000).default([]),
});
export type ImageQuery = z.infer<typeof ImageQuery>;
export const ImageQueryResult = z.object({ built: BuiltImage.optional() });

/** Asks which files of its context an image has, for an image whose build was not recorded. */
export const CopiedFilesQuery = z.object({ image: imageReference });
export const maxCopiedFiles = 5000;
export const CopiedFiles = z.object({ paths: z.array(z.string()).max(maxCopiedFiles) });
export const CopiedFilesResult = z.union([CopiedFiles, z.object({ problem: z.string() })]);
export type CopiedFilesResult = z.infer<typeof CopiedFilesResult>;
/** A node reads the entire image. */
export const copiedFilesTimeoutMs = 5 * 60_000;

export type FailureReason =
  | "InvalidContext"
  | "ContextTooLarge"
  | "InvalidDockerfile"
  | "BaseImageUnavailable"
  | "StepFailed"
  | "OutOfMemory"
  | "DiskFull"
  | "TimedOut"
  | "Superseded"
  | "NoNode"
  | "NodeLost"
  | "BuilderFailed";

/**
 * Why a build failed. `reason` is normally a `FailureReason`, but a newer Wherry version may send other values. `line`
 * is a line number in the Dockerfile.
 */
export const Failure = z.object({ reason: z.string(), message: z.string(), line: z.int().optional() });
export type Failure = z.infer<typeof Failure>;

export const BuildOutcome = z.union([z.object({ built: BuiltImage }), z.object({ failure: Failure })]);
export type BuildOutcome = z.infer<typeof BuildOutcome>;

/** One line of the response. Clients ignore empty lines and unknown types. */
export const BuildEvent = z.discriminatedUnion("type", [
  /** The build was assigned to `node`. `ahead` is the number of builds before it in that node's queue. */
  z.object({ type: z.literal("placed"), node: z.string(), ahead: z.int() }),
  /** The client must now upload the context. */
  z.object({ type: z.literal("upload"), node: z.string(), id: z.string() }),
  /**
   * Build output, as complete lines without control characters. The text is untrusted, because the user's code produces
   * it.
   */
  z.object({ type: z.literal("log"), text: z.string() }),
  z.object({ type: z.literal("warning"), message: z.string() }),
  z.object({ type: z.literal("done"), outcome: BuildOutcome }),
]);
export type BuildEvent = z.infer<typeof BuildEvent>;

export class BuildFailed extends Error {
  override readonly name = "BuildFailed";
  readonly failure: Failure;

  constructor(failure: Failure) {
    super(failure.message);
    this.failure = failure;
  }
}

export const buildFailedError = (reason: FailureReason, message: string): BuildFailed =>
  new BuildFailed({ reason, message });
