/** Compares and names the distributions on which images of PostgreSQL are built. Pure. */
import { isOfficialPostgres, lookUpImage } from "../../../wherry_api/deploy/database_table.ts";
import type { ServiceDescription } from "../../../wherry_api/deploy/service_description.ts";

type PostgresVersion = Pick<ServiceDescription, "major" | "distribution">;

export function changesCollations({ distribution: a }: PostgresVersion, { distribution: b }: PostgresVersion): boolean {
  if (a === undefined || b === undefined || a === b) return false;
  return a === "alpine" || b === "alpine" || (a !== "debian" && b !== "debian");
}

/** Returns the image of the same repository that stays on a version. Undefined if no such tag is known. */
export function pinnedImage(image: string, { major, distribution = "debian" }: PostgresVersion): string | undefined {
  const withTag = (tag: string) => image.replace(/(:[^/@]*)?(@.*)?$/, `:${tag}`);
  if (isOfficialPostgres(image)) return distribution === "debian" ? undefined : withTag(`${major}-${distribution}`);
  const isPgvector = lookUpImage(image).name === "pgvector" && /^(bookworm|trixie|forky)$/.test(distribution);
  return isPgvector ? withTag(`pg${major}-${distribution}`) : undefined;
}
