/** Describes the services that a deploy is about to apply. See "Descriptions" in apps/DESIGN.md. Pure. */
import { isOfficialPostgres } from "../../../wherry_api/deploy/database_table.ts";
import { merged } from "../../../wherry_api/deploy/postgres_image.ts";
import { describeService, looksLikePostgres } from "../../../wherry_api/deploy/service_description.ts";
import { writesToVolume } from "../../compose/service/mounts.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { type Container, containersOf } from "../../model/objects/workloads.ts";
import type { RecordedService } from "../../model/record/record.ts";

const infoOf = ({ services }: Bundle, { name }: Container) => services.find((one) => one.name === name);
const exactOf = ({ exactImages }: Manifest, { image }: Container) => exactImages?.find((one) => one.image === image);

/** Whether this deploy, or the one that stored the release, has pulled or built the image. */
function isInspected(bundle: Bundle, manifest: Manifest, container: Container): boolean {
  const { imageVolumes, description } = infoOf(bundle, container) ?? {};
  return exactOf(manifest, container) !== undefined || (imageVolumes !== undefined && description !== undefined);
}

/** The containers that may be PostgreSQL, of which only a look at the image can tell, or tell the version. */
export const awaitingInspection = (bundle: Bundle, manifest: Manifest): Container[] =>
  (bundle.hasResolvedImages || bundle.copyOf || !bundle.project ? [] : containersOf(manifest.object)).filter(
    (one) =>
      (looksLikePostgres(one) || one.env?.some(({ name = "" }) => /^(PGDATA$|POSTGRES_PASSWORD)/.test(name))) &&
      !isOfficialPostgres(String(one.image)) &&
      !isInspected(bundle, manifest, one),
  );

/** `next` has what the cluster's pods show about its image. */
export function withDescription(
  bundle: Bundle,
  manifest: Manifest,
  next: RecordedService,
  before: RecordedService | undefined,
): RecordedService {
  const container = containersOf(manifest.object).find(({ name }) => name === next.name) ?? { name: next.name };
  const given = infoOf(bundle, container)?.description;
  const last = before?.description;
  const isSameImage = before?.image === next.image;
  const read = merged(
    next.description.postgresImage,
    isSameImage ? last?.postgresImage : undefined,
    given?.postgresImage,
    exactOf(manifest, container)?.postgres,
  );
  const isExpected =
    last?.engine === "postgres" && last.isServer && bundle.project && !isInspected(bundle, manifest, container);
  const postgresImage = read ?? (isExpected && !isSameImage ? { command: ["postgres"] } : undefined);
  const writes = writesToVolume(next.mounts, next.imageVolumes);
  return { ...next, description: describeService(manifest.object, container, { ...given, postgresImage }, writes) };
}
